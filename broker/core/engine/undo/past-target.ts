// Turns the moment that an operator has named into the target of a replay, and explains one that is out of reach.

import { LogloomError } from '../../../../wire/errors.ts'
import type { HistoryWindow } from '../../../../wire/responses/history.ts'
import type { AsOf } from '../../../../wire/text/as-of.ts'
import { formatOldest } from '../../../../wire/text/history.ts'
import { formatIsoSeconds } from '../../../../wire/text/iso-time.ts'
import type { StateMachine } from '../../state/state-machine.ts'
import type { ReadOnlyMode } from '../read-only.ts'
import { unavailable } from './past-log.ts'
import { describeTarget, type PastTarget } from './rebuild-past.ts'

/** A client's clock may be ahead by this much. */
const clockLeadMsMax = 5000

/** `machine` is today's state. @throws INVALID_REQUEST, HISTORY_UNAVAILABLE */
export function resolveTarget(
  { time, position = 0, event }: AsOf,
  machine: StateMachine,
  now: number,
): PastTarget {
  if (event !== undefined) {
    const found = machine.undo.events.all.find(({ id }) => id === event)
    if (found !== undefined) return { position: found.position, index: found.index }
    throw unavailable(`the history has no event ${event}`, '`logloom history` lists the events')
  }
  const target = time === undefined ? { position, index: 0 } : { time }
  if (time === undefined ? position <= machine.applied : time <= now + clockLeadMsMax) return target
  throw new LogloomError(
    'INVALID_REQUEST',
    `${describeTarget(target)} is in the future: the log is at position ${machine.applied}, ` +
      `and the time is ${formatIsoSeconds(now)}`,
    { field: 'asOf' },
    { hint: 'choose an earlier moment, and check the time zone' },
  )
}

/** A read-only broker lacks what was written after its fork. @throws HISTORY_UNAVAILABLE */
export function checkWithinFork(target: PastTarget, { moment, end }: ReadOnlyMode): void {
  const { position, time } = moment ?? end
  if ('time' in target ? target.time <= time : target.position <= position) return
  throw unavailable(
    `${describeTarget(target)} is after the end of this read-only broker's log, ` +
      `at position ${position} (${formatIsoSeconds(time)})`,
    'choose an earlier moment, or start the broker again for a later one',
  )
}

/** A clause for an error's message. */
export function describeOldest(oldest: HistoryWindow['oldest']): string {
  if (oldest === undefined) return 'it has no restore point'
  return `the oldest restorable time is ${formatOldest(oldest)}`
}
