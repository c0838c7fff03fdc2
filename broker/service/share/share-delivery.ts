// Reads the records that a share group member has acquired into one size-limited response.
//
// Guarantees: size limits never lose a record. Records that do not fit, are too large for the format or cannot be read
// are released without counting as a delivery.

import { forEachConcurrent } from '../../../wire/async/map-concurrent.ts'
import { yieldIfNeeded } from '../../../wire/async/time-slice.ts'
import { LogloomError } from '../../../wire/errors.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import type { Delivered } from '../../../wire/responses/groups.ts'
import { replayedTopicName } from '../../../wire/topic-name.ts'
import { readPage } from '../../core/engine/read/read-range.ts'
import type { ReadResult } from '../../core/engine/read/read-result.ts'
import { logUnexpected, unavailableCodes } from '../../core/host/background-proposals.ts'
import type { AcquiredRun } from '../../core/state/share/acquire-records.ts'
import type { Acquired } from '../../core/state/share/acquisition.ts'
import type { OffsetRun } from '../../core/state/share/commands.ts'
import { topicPartitionKey } from '../../core/state/share/share-group.ts'
import type { Call } from '../caller.ts'
import type { ReadContext, ShareContext } from '../context.ts'
import { batchBytesOf, formatItems, type ReadFormat, RecordBudget } from '../read/items.ts'
import { overlap, sentTraffic } from '../read/sent-traffic.ts'
import { forTopic } from '../write/record-limits.ts'

/** The size limit of one read of a run. */
const readBytesMax = 1 << 20

/** The runs of one partition, in offset order. */
export type PartitionRuns = readonly [AcquiredRun, ...AcquiredRun[]]

export function byPartition(acquired: readonly AcquiredRun[]): readonly PartitionRuns[] {
  const partitions = new Map<string, [AcquiredRun, ...AcquiredRun[]]>()
  for (const run of acquired) {
    const key = topicPartitionKey(run[0], run[1])
    const runs = partitions.get(key)
    if (runs === undefined) partitions.set(key, [run])
    else runs.push(run)
  }
  return [...partitions.values()]
}

interface Member {
  readonly group: string
  readonly memberId: string
}

interface Reply {
  readonly format: ReadFormat
  readonly call: Call
  readonly budget: RecordBudget
  /** Acquired records that are not in the response. */
  readonly undelivered: OffsetRun[]
  /** The error for a record that the format cannot represent. */
  tooLarge?: LogloomError
}

/** @throws MESSAGE_TOO_LARGE if there are only records that the format cannot represent */
export async function deliver(
  context: ReadContext & ShareContext,
  member: Member,
  acquiredRuns: readonly AcquiredRun[],
  format: ReadFormat,
  call: Call,
): Promise<readonly Delivered[]> {
  const reply: Reply = { format, call, budget: new RecordBudget(), undelivered: [] }
  try {
    const partitions = byPartition(acquiredRuns)
    const rows: (Delivered | undefined)[] = []
    // Reads that start together are joined. The `records` format fills one budget, in order.
    const concurrency = format.records ? 1 : partitions.length
    await forEachConcurrent(partitions, concurrency, async (runs, i) => {
      const [[topicId, partition]] = runs
      const topic = context.broker.deliveredTopic(topicId)
      if (topic === undefined) return
      const { acquired, bytes, items } = await itemsOf(context, reply, runs)
      if (acquired.length === 0) return
      rows[i] = { topic: topic.name, topicId, partition, acquired, items }
      context.stats.fetched(replayedTopicName(topic.name), countDelivered(acquired, items), bytes)
    })
    const records = rows.filter(row => row !== undefined)
    if (reply.undelivered.length > 0) await releaseUndelivered(context, member, reply.undelivered)
    if (records.length === 0 && reply.tooLarge !== undefined) throw reply.tooLarge
    return records
  } catch (error) {
    if (error !== reply.tooLarge)
      await releaseUndelivered(
        context,
        member,
        acquiredRuns.map(([topicId, partition, first, count]) => [
          topicId,
          partition,
          first,
          count,
        ]),
      )
    throw error
  }
}

/** The batches that contain the runs (each once), or the records themselves. Deleted records become gaps. */
async function itemsOf(
  context: ReadContext & ShareContext,
  reply: Reply,
  runs: PartitionRuns,
): Promise<{
  readonly items: readonly Frame[]
  readonly acquired: readonly Acquired[]
  readonly bytes: number
}> {
  const [[topicId, partition]] = runs
  const { broker, converter, slicer } = context
  const source = slicer.sourceFor(runs)
  const { call, undelivered, budget } = reply
  const format = forTopic(context, broker.deliveredTopic(topicId), reply.format)
  const items: Frame[] = []
  const acquired: Acquired[] = []
  let bytes = 0
  let covered = 0
  for (const [, , first, count, deliveryCount] of runs) {
    const end = first + count
    /** Start of the current run of records in the reply. */
    let begin = first
    const skip = (at: number, next: number): void => {
      if (at > begin) acquired.push([begin, at - begin, deliveryCount])
      if (next > at) undelivered.push([topicId, partition, at, next - at])
      begin = next
    }
    for (let from = Math.max(first, covered); from < end; from = covered) {
      if (format.records && budget.isFull) {
        skip(from, end)
        break
      }
      await yieldIfNeeded()
      const recordsMax = Math.min(end - from, format.records ? budget.recordsLeft : end)
      const range = { topicId, partition, from, bytesMax: readBytesMax, recordsMax }
      const read = before(await readPage(source, range), end)
      const result = format.records
        ? read
        : await converter.asNative(topicId, partition, read, from, format)
      call.readBytes += result.bytes
      try {
        budget.until = end
        const formatted = await formatItems(result, from, format, budget)
        items.push(...formatted.items)
        bytes += sentTraffic(result, from, formatted, format).bytes
        if (formatted.next <= from && !budget.isFull) break
        covered = formatted.next
      } catch (error) {
        if (!(error instanceof LogloomError) || error.code !== 'MESSAGE_TOO_LARGE') throw error
        reply.tooLarge ??= error
        const { offset = from } = error.details as { readonly offset?: number }
        skip(offset, offset + 1)
        covered = offset + 1
      }
    }
    skip(end, end)
  }
  return { items, acquired, bytes }
}

/** The acquired offsets, except for those in gaps. */
function countDelivered(acquired: readonly Acquired[], items: readonly Frame[]): number {
  const gaps = items.filter(({ gap }) => gap !== undefined)
  let records = 0
  for (const [first, count] of acquired) {
    records += count
    for (const { offset, next } of gaps)
      records -= overlap(first, first + count, Number(offset), Number(next))
  }
  return records
}

/** Drops the items from offset `end` on, which a read returns if compaction has removed records before them. */
function before(read: ReadResult, end: number): ReadResult {
  const at = read.items.findIndex(({ offset }) => offset >= end)
  const next = read.items[at]?.offset
  if (next === undefined) return read
  const items = read.items.slice(0, at)
  return { ...read, items, next, bytes: batchBytesOf(items) }
}

/**
 * Releases records without counting a delivery. The command can only list what the member keeps, so this computes the
 * complement of `runs`.
 */
async function releaseUndelivered(
  { broker, logger }: ReadContext & ShareContext,
  { group: name, memberId }: Member,
  runs: readonly OffsetRun[],
): Promise<void> {
  const released = new Set<string>()
  for (const [topicId, partition, first, count] of runs)
    for (let offset = first; offset < first + count; offset++)
      released.add(`${topicPartitionKey(topicId, partition)}/${offset}`)
  const except: [topicId: number, partition: number, first: number, count: number][] = []
  for (const partition of broker.shareGroup(name)?.partitions.values() ?? []) {
    const key = topicPartitionKey(partition.topicId, partition.partition)
    for (const offset of partition.heldBy(memberId)) {
      if (released.has(`${key}/${offset}`)) continue
      const last = except.at(-1)
      const isNext =
        last?.[0] === partition.topicId &&
        last[1] === partition.partition &&
        last[2] + last[3] === offset
      if (isNext) last[3]++
      else except.push([partition.topicId, partition.partition, offset, 1])
    }
  }
  // If this fails, the records are redelivered when their locks expire.
  await broker
    .propose({ type: 'releaseRecords', group: name, memberId, except })
    .catch(logUnexpected(logger, 'release queue records', unavailableCodes))
}
