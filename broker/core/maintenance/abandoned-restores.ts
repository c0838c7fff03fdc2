// Reports the restores and imports whose clients have stopped, and drops them if erasure has a deadline. Their hidden
// topics are live data, which neither retention nor compaction deletes.

import { pluralize } from '../../../wire/text/plural.ts'
import { shellCommand } from '../../../wire/text/shell-quote.ts'
import { formatDuration } from '../../../wire/text/units.ts'
import { abandonedAfterMs, erasureGraceMs } from '../config/erasure-times.ts'
import { type Finding, finding } from '../host/health.ts'
import { undoInPlaceLevel } from '../state/feature-level.ts'
import { activeAtOf } from '../state/restore/activity.ts'
import type { StateMachine } from '../state/state-machine.ts'
import type { Steps } from '../state/steps.ts'
import { type RoleRules, roleOf, rulesOf } from '../state/topics/topic-roles.ts'
import type { TopicState } from '../state/topics/topics.ts'
import { effectiveRetention, type GroupSweepOptions } from './sweeps.ts'

const shownMax = 10
const proposalsPerSweepMax = 100

/** The hidden topics with matching rules, by the id of their restore. */
function unfinishedRestores(
  { topics }: StateMachine,
  matches: (rules: RoleRules) => boolean,
): ReadonlyMap<string, readonly TopicState[]> {
  const hidden = topics.hidden.values().filter(topic => matches(rulesOf(topic)))
  return Map.groupBy(hidden, ({ restore }) => restore?.id ?? '')
}

export function* findAbandoned(
  machine: StateMachine,
  eraseIntervalMs: number,
  now: () => number,
): Steps<readonly Finding[]> {
  const [afterMs, graceMs] = [abandonedAfterMs(eraseIntervalMs), erasureGraceMs(eraseIntervalMs)]
  const fate =
    graceMs === Infinity
      ? 'keeps its records, which no retention or compaction deletes'
      : `is dropped after ${formatDuration(graceMs)}`
  const texts: string[] = []
  const restores = unfinishedRestores(machine, ({ reportedIn }) => reportedIn === 'health')
  for (const [id, hidden] of restores) {
    yield
    const activeAt = activeAtOf(machine.topics, hidden)
    if (activeAt === -Infinity || now() - activeAt < afterMs) continue
    const first = hidden[0] as TopicState
    const what = roleOf(first) === 'importing' ? 'import' : 'snapshot restore'
    const others = hidden.length === 1 ? '' : ` and ${pluralize(hidden.length - 1, 'more topic')}`
    const command = shellCommand(['logloom', 'snapshot', 'unfinished', '--drop', id])
    texts.push(
      `repeat the ${what} of ${first.name}${others}, or run \`${command}\`: it has been idle for more than ` +
        `${formatDuration(afterMs)}, and ${fate}`,
    )
  }
  const rest = texts.splice(shownMax).length
  if (rest > 0)
    texts.push(`run \`logloom snapshot unfinished\`: the same holds for ${rest} more of them`)
  return texts.map(text => finding('RESTORE_ABANDONED', text))
}

/** @returns the number of proposals */
export async function sweepRestoresOnce(
  options: GroupSweepOptions,
  eraseIntervalMs: number,
): Promise<number> {
  const { isLeader, machine, now, propose } = options
  if (!isLeader() || machine.level < undoInPlaceLevel) return 0
  const retentionMs = erasureGraceMs(eraseIntervalMs)
  let proposals = 0
  const restores = unfinishedRestores(machine, ({ erasedBy }) => erasedBy === 'abandonment')
  for (const [restore, hidden] of restores) {
    const activeAt = activeAtOf(machine.topics, hidden)
    const idleMs = effectiveRetention({ ...options, retentionMs }, now())
    // The idle time of a restore from an earlier release starts now.
    if (activeAt === -Infinity) await propose({ type: 'restoreState', restore })
    else if (now() - activeAt >= idleMs) await propose({ type: 'dropRestore', restore, idleMs })
    else continue
    if (++proposals === proposalsPerSweepMax) break
  }
  return proposals
}
