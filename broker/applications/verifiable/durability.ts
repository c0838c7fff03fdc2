// A loglet that acknowledges writes before they are on disk may forget a tree that was signed. The next checkpoint
// would then contradict the earlier one, which auditors cannot tell from fraud. So trees grow and are signed only on
// loglets that sync.

import { LogletSpecError } from '../../../loglets/contract.ts'
import { describeDurability, unsyncedMsOf } from '../../../loglets/durability.ts'
import { leafKindOf } from '../../../loglets/spec.ts'
import { LogloomError } from '../../../wire/errors.ts'
import type { BrokerCore } from '../../core/api.ts'

export const durableHint =
  'switch the log to a loglet that syncs before it acknowledges, such as file or native'

/** False for a malformed spec, which the switch itself rejects. */
export function mayForget(spec: string): boolean {
  try {
    return ['memory', 'kafka'].includes(leafKindOf(spec)) || unsyncedMsOf(spec) !== undefined
  } catch (error) {
    if (error instanceof LogletSpecError) return false
    throw error
  }
}

/** Why the log cannot hold verifiable topics now; undefined if it can. */
export function durabilityProblem(broker: BrokerCore): string | undefined {
  const { segments } = broker.describeLog()
  // A sealed segment is synced, unless it is still in memory.
  const found = segments.findLast(({ spec, state, volatile }) =>
    state === 'open' ? mayForget(spec) : state === 'sealed' && volatile,
  )
  return (
    found &&
    `segment ${found.index} of the log is on ${found.spec}, where ${describeDurability(found.spec)}`
  )
}

/** @throws INVALID_CONFIG */
export function requireDurableLog(broker: BrokerCore): void {
  const problem = durabilityProblem(broker)
  if (problem === undefined) return
  const message = `verifiable topics need a durable log, but ${problem}`
  throw new LogloomError('INVALID_CONFIG', message, {}, { hint: durableHint })
}
