// Plain and idempotent producers continue, unless they retry a batch of a sealed segment that is lost. An idempotent
// one's records are stored once, in order.

import assert from 'node:assert/strict'
import { isKnownToBroker } from '../oracle/checks.ts'
import type { RecoveryClient } from '../types.ts'
import { readValues } from './checks.ts'
import { Driver, type DriverResponse, type Library } from './driver.ts'

export function producerClient(library: Library, mode: 'plain' | 'idempotent'): RecoveryClient {
  return {
    name: `${library}-${mode}`,
    kind: 'Kafka',
    appliesTo: event => mode === 'plain' || isKnownToBroker(event),
    start: async context => {
      const { event, name } = context
      const driver = Driver.shared(library, context)
      const send = (value: string): Promise<void> => driver.run(`send ${name} ${name} ${value}`)
      await driver.run(`open ${name} ${mode}`)
      await send('before')
      let inFlight: Promise<DriverResponse> | undefined
      return {
        advance: () => send('at-risk'),
        interrupt: () => {
          inFlight = driver.attemptConnected(`send ${name} ${name} in-flight`)
        },
        resume: async () => {
          const { status, message } = (await inFlight) ?? assert.fail()
          if (status !== 'ok') {
            const isSealedLoss = event.loses === 'records' && event.offsets === 'continue'
            assert(mode === 'idempotent' && isSealedLoss, message)
            context.observe('new producer')
            await driver.run(`open ${name} ${mode}`)
            await send('in-flight')
          }
          await send('after')
          const stored = await readValues(context, name)
          const kept = { nothing: 2, tail: 1, records: 1, everything: 0 }[event.loses]
          const expected = [...['before', 'at-risk'].slice(0, kept), 'in-flight', 'after']
          assert.deepEqual(mode === 'plain' ? [...new Set(stored)] : stored, expected)
        },
      }
    },
  }
}
