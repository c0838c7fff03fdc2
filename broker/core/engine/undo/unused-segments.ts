// Finds the segments that a new restore point does not need, so that tiering can delete them while it is kept.

import type { StateMachine } from '../../state/state-machine.ts'
import type { PositionRange } from '../../state/undo/commands.ts'
import type { BrokerSettings, EngineOptions } from '../broker-options.ts'
import type { LiveBatches } from '../read/live-batches.ts'

export interface UnusedSearch extends Pick<EngineOptions, 'log'> {
  readonly settings: Pick<BrokerSettings, 'tierTo'>
  readonly machine: StateMachine
  readonly liveBatches: LiveBatches
  readonly signal: AbortSignal
}

/** The sealed segments above `floor` without live batches, which only tiering deletes out of order. */
export async function findUnused(
  { log, machine, liveBatches, settings, signal }: UnusedSearch,
  floor: number,
): Promise<readonly PositionRange[]> {
  const ranges: [from: number, to: number][] = []
  const complete = machine.locationsCompleteBelow
  for (const { start, end = Infinity, isTrimmed } of log.chain.segments) {
    if (end <= floor || end > complete || (settings.tierTo === '' && !isTrimmed)) continue
    const isUsed = !isTrimmed && (await liveBatches.first({ lsn: start, start: 0 }, end, signal))
    if (isUsed) continue
    const last = ranges.at(-1)
    if (last?.[1] === start) last[1] = end
    else ranges.push([start, end])
  }
  return ranges
}
