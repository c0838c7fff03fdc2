// Scripts of clients that fetch records and look up offsets.

import { fetch, listOffsets } from '../../../../../wire/kafka/messages/records.ts'
import type { Position } from '../operations/reads.ts'
import type { Choices, Script } from './choices.ts'

const unlimited = 1 << 20

function positionsOf(random: Choices): readonly Position[] {
  return random
    .partitions(3)
    .map(at => ({ at, percent: random.pick([0, 0, 0, 0, 30, 50, 80, 100, 110]) }))
}

export function* reader(random: Choices): Script {
  const limit = (): number => (random.oneIn(3) ? random.pick([1, 100, 200, 400]) : unlimited)
  for (;;) {
    const isolationLevel = random.below(2)
    const limits = { maxBytes: limit(), partitionMaxBytes: limit() }
    const positions = positionsOf(random)
    yield { op: 'fetch', version: random.version(fetch), isolationLevel, positions, ...limits }
    const time = random.oneIn(2) ? random.below(110) : random.pick([-1, -1, -2, -3, -3, -4])
    const version = random.version(listOffsets)
    yield { op: 'listOffsets', version, isolationLevel, at: random.partition(), time }
  }
}

export function* sessionConsumer(random: Choices, consumer: number): Script {
  const version = random.version(fetch, 18, 7)
  for (;;) {
    const isolationLevel = random.below(2)
    yield { op: 'openSession', consumer, version, isolationLevel, positions: positionsOf(random) }
    do {
      const positions = random.oneIn(4) ? positionsOf(random) : []
      const forgotten = random.oneIn(6) ? random.partitions(1) : []
      yield { op: 'pollSession', consumer, positions, forgotten }
      if (random.oneIn(12)) yield { op: 'pollWithWrongEpoch', consumer }
    } while (!random.oneIn(8))
    if (random.oneIn(2)) yield { op: 'closeSession', consumer }
  }
}
