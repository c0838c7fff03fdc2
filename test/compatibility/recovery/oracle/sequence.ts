// The oracle for operations that depend on each other, such as creating, altering and deleting a topic. A sequence runs
// once for each of its steps, with that step in flight during the event, and once more afterwards.

import assert from 'node:assert/strict'
import type { LogloomError } from '../../../../client/index.ts'
import type { ClientContext, RecoveryClient } from '../types.ts'
import { checkError, settle } from './checks.ts'

/** Resolves with false if the result is wrong. Each run has its own `name`. */
export type Step<C> = (client: C, name: string) => PromiseLike<unknown>

export interface Sequence<C> extends Pick<RecoveryClient, 'name' | 'kind'> {
  readonly connect: (context: ClientContext) => C | Promise<C>
  /** In order, by the operations that they cover. */
  readonly steps: Readonly<Record<string, Step<C>>>
}

/** The SDK sends these once, so any lost response fails them with `OUTCOME_UNKNOWN`. */
const notRetried = ['Admin.deleteGroup', 'Admin.deleteOffsets']

export function sequenceClient<C>({ name, kind, connect, steps }: Sequence<C>): RecoveryClient {
  const entries = Object.entries(steps)
  return {
    name,
    kind,
    covers: Object.keys(steps),
    start: async context => {
      const client = await connect(context)
      const run = async (index: number, from: number, to: number): Promise<void> => {
        const dependsOnLost = from > 0 && context.event.loses === 'everything'
        for (const [operation, step] of entries.slice(from, to)) {
          const result = await step(client, `${name}-${index}`)
          assert(
            result !== false || dependsOnLost,
            `${operation} returned a wrong result in run ${index}`,
          )
        }
      }
      await Promise.all(entries.map((_, i) => run(i, 0, i)))
      let inFlight: readonly Promise<readonly [LogloomError | undefined, boolean]>[] = []
      return {
        advance: async () => {},
        interrupt: () => {
          inFlight = entries.map(
            async (_, i) => [await settle(run(i, i, i + 1)), context.isRecovered()] as const,
          )
        },
        resume: async () => {
          const finishing = inFlight.map(async (step, i) => {
            const [failure, wasRecovered] = await step
            // A step that was acknowledged before the event may be lost.
            if (failure === undefined && !wasRecovered && context.event.loses !== 'nothing') return
            if (failure?.code === 'OUTCOME_UNKNOWN' && notRetried.includes(entries[i]?.[0] ?? ''))
              return
            const error = failure ?? (await settle(run(i, i + 1, entries.length)))
            if (error !== undefined) checkError(context, error)
          })
          await Promise.all([...finishing, run(entries.length, 0, entries.length)])
        },
      }
    },
  }
}
