// Tracks the producer lanes of one connection that had a batch shed. The batches pipelined after it would fail with
// OUT_OF_ORDER_SEQUENCE anyway, so the gateway rejects them before they reach the log (architecture.md 5.3).

import { readBatchHeader } from '../../../wire/batches/batch.ts'

/** Maximum number of lanes tracked. Batches on other lanes are rejected when they are applied. */
const lanesMax = 1000
const sequenceModulus = 2 ** 31

/** The batch in a write request. Only produce requests have one. */
export interface LaneBatch {
  readonly topic?: string
  readonly partition?: number
  readonly batch?: Uint8Array
}

interface LaneSequence {
  readonly lane: string
  readonly sequence: number
}

export class ShedLanes {
  /** The first rejected sequence number of each lane. */
  private readonly rejected = new Map<string, number>()

  /** Records a rejected write. */
  add(write: LaneBatch): void {
    const position = laneSequenceOf(write)
    if (position === undefined || this.rejected.has(position.lane)) return
    if (this.rejected.size < lanesMax) this.rejected.set(position.lane, position.sequence)
  }

  /** If this write follows a rejected one, the sequence number that must be resent first. */
  missingSequence(write: LaneBatch): number | undefined {
    if (this.rejected.size === 0) return undefined
    const position = laneSequenceOf(write)
    const first = position === undefined ? undefined : this.rejected.get(position.lane)
    if (position === undefined || first === undefined) return undefined
    const ahead = (position.sequence - first + sequenceModulus) % sequenceModulus
    if (ahead > 0 && ahead < sequenceModulus / 2) return first
    if (ahead === 0) this.rejected.delete(position.lane)
    return undefined
  }
}

/** The lane and sequence number of an idempotent produce request. */
function laneSequenceOf({ topic, partition, batch }: LaneBatch): LaneSequence | undefined {
  if (batch === undefined) return undefined
  try {
    const { producerId, producerEpoch, baseSequence } = readBatchHeader(batch)
    if (producerId === 0) return undefined
    const lane = `${producerId}/${producerEpoch}/${topic}/${partition}`
    return { lane, sequence: baseSequence }
  } catch {
    // Validation rejects an invalid batch later.
    return undefined
  }
}
