// Plain and idempotent producers continue without an error. An idempotent one's records are stored once, in order.

import assert from 'node:assert/strict'
import { isKnownToBroker } from '../oracle/checks.ts'
import type { RecoveryClient } from '../types.ts'
import { readValues } from './checks.ts'
import { Driver, type Library } from './driver.ts'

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
      let inFlight: Promise<void> | undefined
      return {
        advance: () => send('at-risk'),
        interrupt: () => {
          inFlight = send('in-flight')
        },
        resume: async () => {
          await inFlight
          await send('after')
          const stored = await readValues(context, name)
          const kept = { nothing: 2, tail: 1, records: 1, everything: 0 }[event.loses]
          // In a graceful event, it was acked before its segment was lost.
          const isLost =
            event.isGraceful === true && event.loses === 'records' && !stored.includes('in-flight')
          const expected = [
            ...['before', 'at-risk'].slice(0, kept),
            ...(isLost ? [] : ['in-flight']),
            'after',
          ]
          assert.deepEqual(mode === 'plain' ? [...new Set(stored)] : stored, expected)
        },
      }
    },
  }
}
