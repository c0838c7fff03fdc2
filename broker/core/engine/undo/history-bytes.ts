// Estimates the bytes below a position that the log has trimmed, and its mirror still has. The log meter has dropped
// its marks there, so the restore points take their place.

import type { LogMeter } from '../../state/index/log-meter.ts'
import type { RestorePoint } from '../../state/undo/commands.ts'

type Mark = readonly [position: number, bytes: number]

/** Like `LogMeter.estimateBelow`, for any position. */
export function estimateHistoryBytes(
  meter: LogMeter,
  points: readonly RestorePoint[],
  position: number,
): number {
  if (position >= meter.trimPoint) return meter.estimateBelow(position)
  const marks = points.flatMap(({ floor, stored: [, end], measures }): Mark[] =>
    measures === undefined
      ? []
      : [
          [floor, measures.floorBytes],
          [end, measures.endBytes],
        ],
  )
  let [before, after]: [Mark, Mark] = [
    [0, 0],
    [meter.trimPoint, meter.estimateBelow(meter.trimPoint)],
  ]
  for (const mark of marks) {
    const [at] = mark
    if (at <= position && at > before[0]) before = mark
    else if (at > position && at < after[0]) after = mark
  }
  const [[from, fromBytes], [to, toBytes]] = [before, after]
  return Math.round(fromBytes + ((position - from) / (to - from)) * (toBytes - fromBytes))
}
