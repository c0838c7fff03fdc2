// The committed log of one partition of the fake Kafka cluster, with the rules for idempotent producers.

import { codeOf } from '../../../../loglets/kafka/errors.ts'
import { viewOf } from '../../../../wire/bytes/view.ts'
import { at, i64 } from '../../../../wire/kafka/kafka-batch.ts'

export interface FakeBatch {
  readonly offset: number
  readonly count: number
  readonly timestamp: number
  readonly producerId: number
  readonly sequence: number
  readonly bytes: Buffer
}

export class FakePartition {
  leaderId: number
  leaderEpoch = 0
  /** The log start offset. */
  start = 0
  batches: FakeBatch[] = []
  readonly replicaNodes: readonly number[]

  constructor(replicaNodes: readonly number[]) {
    this.replicaNodes = replicaNodes
    this.leaderId = replicaNodes[0] as number
  }

  get end(): number {
    const { offset = 0, count = 0 } = this.batches.at(-1) ?? {}
    return offset + count
  }

  /** `appendTime` replaces the batch's timestamp in the time index. */
  append(bytes: Buffer, appendTime?: number): { errorCode: number; baseOffset: number } {
    const view = viewOf(bytes)
    const [producerId, sequence] = [i64(view, at.producerId), view.getInt32(at.baseSequence)]
    const own = producerId < 0 ? [] : this.batches.filter(each => each.producerId === producerId)
    const duplicate = own.slice(-5).find(each => each.sequence === sequence)
    if (duplicate !== undefined) return { errorCode: 0, baseOffset: duplicate.offset }
    const last = own.at(-1)
    if (last !== undefined && sequence !== last.sequence + last.count)
      return { errorCode: codeOf('OUT_OF_ORDER_SEQUENCE_NUMBER'), baseOffset: -1 }
    const offset = this.end
    view.setBigInt64(at.baseOffset, BigInt(offset))
    const timestamp = appendTime ?? i64(view, at.maxTimestamp)
    const count = view.getInt32(at.count)
    this.batches.push({ offset, count, timestamp, producerId, sequence, bytes })
    return { errorCode: 0, baseOffset: offset }
  }

  offsetAt(timestamp: number): number {
    if (timestamp < 0) return timestamp === -1 ? this.end : this.start
    return this.from(this.start).find(batch => batch.timestamp >= timestamp)?.offset ?? -1
  }

  /** The first batch is whole; the last may be cut at `maxBytes`. */
  read(offset: number, maxBytes: number): Buffer {
    const parts = this.from(offset).map(({ bytes }) => bytes)
    const total = parts.reduce((sum, { length }) => sum + length, 0)
    return Buffer.concat(parts, Math.min(total, Math.max(maxBytes, parts[0]?.length ?? 0)))
  }

  clone(): FakePartition {
    const { leaderId, leaderEpoch, start } = this
    const copy = new FakePartition(this.replicaNodes)
    return Object.assign(copy, { leaderId, leaderEpoch, start, batches: [...this.batches] })
  }

  private from(offset: number): readonly FakeBatch[] {
    return this.batches.filter(batch => batch.offset + batch.count > offset)
  }
}
