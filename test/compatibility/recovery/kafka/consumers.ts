// Consumers receive each record that is written after the event, although the partition passes their old position
// before they reconnect.

import assert from 'node:assert/strict'
import { until } from '../../../support/until.ts'
import { isKnownToBroker } from '../oracle/checks.ts'
import type { RecoveryClient } from '../types.ts'
import { Driver, type Library } from './driver.ts'

export type ConsumerMode = 'classic' | 'consumer' | 'share' | 'assign'

const hangMs = 120_000

export function consumerClient(library: Library, mode: ConsumerMode): RecoveryClient {
  return {
    name: `${library}-${mode}`,
    kind: 'Kafka',
    start: async context => {
      const { event, inspector, name, observe } = context
      const driver = Driver.shared(library, context)
      const received = driver.received(name)
      let failure: string | undefined
      const write = async (...values: string[]): Promise<unknown> =>
        (await inspector()).producer().sendBatch(values.map(value => ({ topic: name, value })))
      const hasReceived = (value: string): boolean => {
        assert.equal(failure, undefined)
        return received.includes(value)
      }
      const receive = (...values: string[]): Promise<unknown> =>
        until(() => values.every(hasReceived), hangMs).catch((cause: unknown) => {
          throw new Error(failure ?? `expected ${values.join()}, but received ${received.join()}`, {
            cause,
          })
        })
      /** A new share group starts at the end of the partition, at its first fetch. */
      const untilFetching = (): Promise<unknown> =>
        until(async () => {
          assert.equal(failure, undefined)
          const admin = (await inspector()).admin()
          const exists = (await admin.listGroups()).some(({ group }) => group === name)
          return exists && (await admin.describeShareGroup(name)).partitions.length > 0
        }, hangMs)
      await (await inspector()).admin().createTopic(name)
      void driver.attempt(`consume ${name} ${mode}`).then(({ message }) => {
        failure = message
      })
      if (mode === 'share') await untilFetching()
      await write('before')
      await receive('before')
      const overtaking = ['new-1', 'new-2', 'new-3']
      return {
        advance: () => write('at-risk').then(() => receive('at-risk')),
        overtake: () => write(...overtaking),
        resume: async () => {
          if (mode === 'share') await untilFetching()
          await write('after')
          await receive('after')
          const keepsPosition = mode === 'assign' || !isKnownToBroker(event)
          const maySkip =
            mode === 'share'
              ? event.loses === 'everything'
              : keepsPosition && event.offsets === 'reused'
          if (!maySkip) await receive(...overtaking)
          else if (!overtaking.every(hasReceived)) observe('skips records')
          const written = ['before', 'at-risk', ...overtaking, 'after']
          assert.deepEqual(
            received.filter(value => !written.includes(value)),
            [],
          )
        },
      }
    },
  }
}
