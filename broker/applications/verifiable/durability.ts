// A loglet that acknowledges writes before they are on disk may forget a tree that was signed. The next checkpoint
// would then contradict the earlier one, which auditors cannot tell from fraud. So trees grow and are signed only on
// loglets that sync.

import { type SpecProperties } from '../../../loglets/durability.ts'
import { LogloomError } from '../../../wire/errors.ts'
import type { BrokerCore } from '../../core/api.ts'

export const durableHint =
  'switch the log to a loglet that syncs before it acknowledges, such as file or native'

export const mayForget = (loglet: SpecProperties): boolean =>
  loglet.volatile || loglet.unsyncedMs > 0

/** Why the log cannot hold verifiable topics now; undefined if it can. */
export function durabilityProblem(broker: BrokerCore): string | undefined {
  const { segments } = broker.describeLog()
  // A sealed segment is synced, unless it is still in memory.
  const found = segments.findLast(({ spec, state, volatile }) =>
    state === 'open' ? mayForget(broker.describeLoglet(spec)) : state === 'sealed' && volatile,
  )
  if (found === undefined) return undefined
  const { durability } = broker.describeLoglet(found.spec)
  return `segment ${found.index} of the log is on ${found.spec}, where ${durability}`
}

/** @throws INVALID_CONFIG */
export function requireDurableLog(broker: BrokerCore): void {
  const problem = durabilityProblem(broker)
  if (problem === undefined) return
  const message = `verifiable topics need a durable log, but ${problem}`
  throw new LogloomError('INVALID_CONFIG', message, {}, { hint: durableHint })
}
