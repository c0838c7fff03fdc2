// Reads a producer's lane as releases before 0.5.0 wrote it, a msgpack map:
//
//   { e: epoch, n: next, d: [[sequence, count, the decision as JSON] …] }

import type { Frame } from '../../../../wire/frames/frame.ts'
import type { Decision } from '../commands.ts'
import type { Lane } from '../producers/lane.ts'

export function loadLaneMap(lane: Lane, row: Frame): void {
  lane.epoch = row.e as number
  lane.next = row.n as number
  for (const [sequence, count, json] of row.d as [number, number, string][])
    lane.record(sequence, count, JSON.parse(json) as Decision)
}
