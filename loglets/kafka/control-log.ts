// The last partition of a loglet's topic holds JSON records about the others:
//
//   offset 0   { format, topicId, stripes, creator }    the header
//   later      { stripe, trimPoint }                    written before Kafka is asked to delete records
//
// A loglet exists once it has a header, and the process whose header is first has created it. A topic that was created
// again has none, or one with another topic id. Records that are missing above the trim point are lost, not trimmed.

import { CoalescedTask } from '../block/coalesced-task.ts'
import { LogletLostError } from '../contract.ts'
import { hasErrorName, KafkaError, permanentError } from './errors.ts'
import { Partition } from './partition.ts'
import { encodeBatch, type Records, sealTimestamp } from './record-batch.ts'
import type { Topic } from './topic.ts'

interface Header {
  readonly format: number
  readonly topicId: string
  readonly stripes: number
  /** A random id. */
  readonly creator: string
}

interface Trim {
  readonly stripe: number
  readonly trimPoint: number
}

const format = 1
/** In the future, so that retention by time never deletes a control record. */
const timestamp = sealTimestamp - 1
const fetchBytes = 1 << 20

export class ControlLog {
  readonly header: Header
  private readonly partition: Partition
  private readonly trimPoints = new Map<number, number>()
  private nextOffset = 1
  private readonly refreshing = new CoalescedTask(() => this.readTrims())

  private constructor(partition: Partition, header: Header) {
    this.partition = partition
    this.header = header
  }

  /** Undefined if the topic has no header. */
  static async open(topic: Topic): Promise<ControlLog | undefined> {
    // Someone may have added partitions after it.
    for (let index = topic.partitions.length - 1; index > 0; index--) {
      const partition = new Partition(topic, index)
      const records = await partition.retry(() => readFrom(partition, 0, 1))
      const header = parse<Header>(records?.values[0])
      if (header?.topicId !== topic.id || header.stripes !== index) continue
      if (header.format === format) return new ControlLog(partition, header as Header)
      throw permanentError(`${partition.name} has format ${header.format}: upgrade this broker`)
    }
    return undefined
  }

  /** Appends a header, which counts only if it is the first. */
  static async writeHeader(topic: Topic, creator: string): Promise<void> {
    const stripes = topic.partitions.length - 1
    await write(new Partition(topic, stripes), { format, topicId: topic.id, stripes, creator })
  }

  /** As of the last `refresh` or `recordTrim`. */
  trimPointOf(stripe: number): number {
    return this.trimPoints.get(stripe) ?? 0
  }

  /** Learns every trim that was recorded before the call. */
  refresh(): Promise<void> {
    return this.refreshing.run()
  }

  async recordTrim(trim: Trim): Promise<void> {
    await write(this.partition, trim)
    this.apply(trim)
  }

  private apply({ stripe, trimPoint }: Partial<Trim>): void {
    if (stripe !== undefined && trimPoint !== undefined)
      this.trimPoints.set(stripe, Math.max(trimPoint, this.trimPointOf(stripe)))
  }

  private async readTrims(): Promise<void> {
    const { partition } = this
    const { end } = await partition.retry(() => partition.offsets())
    while (this.nextOffset < end) {
      const records = await partition.retry(() => readFrom(partition, this.nextOffset, fetchBytes))
      if (records === undefined)
        throw new LogletLostError(`records of ${partition.name} were deleted`, 'unknown')
      for (const value of records.values) this.apply(parse<Trim>(value) ?? {})
      this.nextOffset = records.from + records.values.length
    }
  }
}

/** A retry may store the record twice, which is harmless. */
async function write(partition: Partition, record: Header | Trim): Promise<void> {
  const batch = encodeBatch([[Buffer.from(JSON.stringify(record))]], timestamp)
  await partition.retry(() => partition.produce('control', batch))
}

/** Undefined if the partition has no record at the offset. */
async function readFrom(
  partition: Partition,
  offset: number,
  maxBytes: number,
): Promise<Records | undefined> {
  const records = await partition.fetch(offset, { channel: 'control', maxBytes }).catch(error => {
    if (!hasErrorName(error, 'OFFSET_OUT_OF_RANGE')) throw error
  })
  if (records?.values.length === 0)
    throw permanentError(`offset ${offset} of ${partition.name} is corrupt: elect another leader`)
  if (records) return records
  const [start, { end }] = await Promise.all([partition.startOffset(), partition.offsets()])
  if (offset < start || offset >= end) return undefined
  throw new KafkaError(`the leader of ${partition.name} does not have offset ${offset} yet`)
}

/** Undefined for a record that another application wrote. */
function parse<T>(value: Uint8Array | null | undefined): Partial<T> | undefined {
  try {
    return (JSON.parse(Buffer.from(value ?? []).toString()) as Partial<T> | null) ?? undefined
  } catch {
    return undefined
  }
}
