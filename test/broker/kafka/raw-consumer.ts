// A raw consumer of several topics, which checks that it gets each partition's batches in order and without a gap.

import { fetch } from '../../../wire/kafka/messages/records.ts'
import { describeBatches } from '../../support/kafka/batches.ts'
import type { Side } from '../../support/kafka/side.ts'

export interface Position {
  readonly topic: string
  readonly index: number
  readonly end: number
  next: number
}

export interface ConsumerOptions {
  /** Without a session, the requests list the partitions in a fixed order, or start one further each time. */
  readonly order: 'session' | 'fixed' | 'rotating'
  readonly maxBytes: number
  readonly partitionBytes: number
  readonly isolationLevel: number
}

export class RawConsumer {
  private readonly side: Side
  private readonly positions: readonly Position[]
  private readonly options: ConsumerOptions
  /** The positions that the broker's session does not have yet. */
  private changed: readonly Position[]
  private sessionId = 0
  private fetches = 0

  /** The consumer advances `positions`. */
  constructor(side: Side, positions: readonly Position[], options: ConsumerOptions) {
    this.side = side
    this.positions = positions
    this.options = options
    this.changed = positions
  }

  get backlogs(): readonly Position[] {
    return this.positions.filter(({ end, next }) => next < end)
  }

  /** @returns the bytes of each partition that got any */
  async fetch(): Promise<ReadonlyMap<Position, number>> {
    const response = await this.side.prepare(fetch, this.nextRequest(), 12)
    this.sessionId = response.sessionId
    const served = new Map<Position, number>()
    for (const { name, partitions } of response.topics) {
      for (const { errorCode, index, records } of partitions) {
        const position = this.positions.find(each => each.topic === name && each.index === index)
        if (position === undefined || errorCode !== 0) throw new Error(`error ${errorCode}`)
        const bytes = records as unknown as Uint8Array
        advance(position, bytes)
        if (bytes.length > 0) served.set(position, bytes.length)
      }
    }
    this.changed = [...served.keys()]
    return served
  }

  private nextRequest() {
    const { positions, sessionId } = this
    const { isolationLevel, maxBytes, order, partitionBytes } = this.options
    const epoch = this.fetches++
    const first = order === 'rotating' ? epoch % positions.length : 0
    const listed =
      order === 'session' ? this.changed : [...positions.slice(first), ...positions.slice(0, first)]
    const byTopic = new Map<string, { index: number; fetchOffset: number; maxBytes: number }[]>()
    for (const { index, next, topic } of listed) {
      const partition = { index, fetchOffset: next, maxBytes: partitionBytes }
      byTopic.getOrInsertComputed(topic, () => []).push(partition)
    }
    const topics = [...byTopic].map(([name, partitions]) => ({ name, partitions }))
    const session = { sessionId, sessionEpoch: order === 'session' ? epoch : -1 }
    return { maxWaitMs: 60_000, minBytes: 1, maxBytes, isolationLevel, topics, ...session }
  }
}

function advance(position: Position, records: Uint8Array): void {
  for (const { baseOffset, isCrcRight, lastOffsetDelta } of describeBatches(records)) {
    if (isCrcRight !== true || baseOffset !== position.next) {
      throw new Error(`bad batch at ${String(baseOffset)} for ${JSON.stringify(position)}`)
    }
    position.next += Number(lastOffsetDelta) + 1
  }
}
