// Runs one call of calls.ts under one condition, which starts at a random moment. All timeouts are the defaults.
//
//   progress   no call fails, and the workload finishes after the condition without help from the application
//   close      each call settles, and fails only with CONNECTION_CLOSED or OUTCOME_UNKNOWN
//   safety     the row counts each acknowledged step once; only OUTCOME_UNKNOWN leaves one step in doubt

import { expect } from 'vitest'
import { hasCode } from '../../../../wire/errors.ts'
import { simulate } from '../simulation.ts'
import { otherCalls, steps, writingCalls } from './calls.ts'
import { type Condition, conditions, settingsFor } from './conditions.ts'

const calls = { ...writingCalls, ...otherCalls }
/** A queue's record may have to wait for its lock to expire. */
const recoveryMs = 60_000

export type CallName = keyof typeof calls
export const callNames = Object.keys(calls) as readonly CallName[]

export function runCallModel(name: CallName, condition: Condition, seed: number): Promise<void> {
  return simulate(
    seed * 100 + callNames.indexOf(name),
    settingsFor(condition),
    async simulation => {
      const { rng } = simulation
      const peer = await simulation.spawn().connect()
      await peer.admin().createTable('t')
      await peer.stream('s').create()
      for (let n = 0; n < steps; n++) await peer.producer().send('in', { value: '' })
      const process = simulation.spawn()
      process.network.latencyMs = rng.pick([1, 40, 100])
      const client = await process.connect()
      const isClosing = condition.startsWith('close')
      let acknowledged = 0
      let isSettled = false
      let isInDoubt = false
      void calls[name]({
        client,
        peer,
        table: client.table<number>('t', { as: 'json' }),
        pause: () => process.sleep(rng.int(500)),
        step: () => ++acknowledged === steps,
      })
        .catch((error: unknown) => {
          if (!isClosing || !hasCode(error, ['CONNECTION_CLOSED', 'OUTCOME_UNKNOWN'])) throw error
          isInDoubt = error.code === 'OUTCOME_UNKNOWN'
        })
        .then(() => (isSettled = true))
      await simulation.sleep(rng.int(1000 + 20 * process.network.latencyMs))
      await conditions[condition]({ client, process, simulation })
      await simulation.until('the call settles', isClosing ? 1100 : recoveryMs, () => isSettled)
      if (!isClosing) expect(acknowledged, 'acknowledged steps').toBe(steps)
      if (!(name in writingCalls)) return
      const stored = Number((await peer.table('t').get('n'))?.value ?? 0)
      // A closed consumer or queue does not report its handler's error.
      isInDoubt ||= isClosing && name.endsWith('.run')
      expect(isInDoubt ? [0, 1] : [0], 'unacknowledged steps').toContain(stored - acknowledged)
    },
  )
}
