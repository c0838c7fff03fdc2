// Compares hidden topics with their sources, to find what offsets and leader epochs cannot show.

import { createHash } from 'node:crypto'
import { forEachConcurrentDrained } from '../../../wire/async/map-concurrent.ts'
import type { BatchRecord } from '../../../wire/batches/batch.ts'
import { wrapperBytes } from '../../../wire/kafka/kafka-batch.ts'
import { walkStored, wrapInPlace } from '../../core/batches/stored-batch.ts'
import type { RestoredBatch } from '../../core/state/restore/commands.ts'
import type { HiddenTopic } from './hidden-topic.ts'
import { sourceChanged } from './import-error.ts'
import {
  nameOf,
  type ReadRange,
  readRanges,
  type SourceCluster,
  type SourcePartition,
} from './kafka-source.ts'
import type { SourceBatch } from './source-batches.ts'

export interface ComparedRange extends ReadRange {
  readonly partition: SourcePartition
  readonly target: HiddenTopic
  /** Only the source's first batch in the range is compared. */
  readonly isHead?: boolean
}

type StoredBatch = Pick<RestoredBatch, 'offset' | 'batch'>

/** A record, reduced to what is compared. */
interface Digest {
  readonly key: string
  readonly content: string
  readonly isTombstone: boolean
}

const readsInFlightMax = 16
/** Bounds the memory of {@link DeletedKeys}. */
const pendingKeysMax = 4_000_000
/** The cleaner removes records without a key, which a topic can have from before it was compacted. */
const noKey = hashOf([null])

/** Both sides must have the same records, except those that Kafka has compacted since. @throws SOURCE_CHANGED */
export async function compareRanges(
  cluster: SourceCluster,
  ranges: readonly ComparedRange[],
): Promise<void> {
  // In groups, which bounds the batches in memory.
  const groups = Array.from({ length: Math.ceil(ranges.length / readsInFlightMax) }, (_, i) =>
    ranges.slice(i * readsInFlightMax, (i + 1) * readsInFlightMax),
  )
  await forEachConcurrentDrained(groups, 2, async group => {
    const found = new Map(group.map(range => [range, [] as SourceBatch[]]))
    await readRanges(cluster, group, (range, { batches }) => {
      for (const batch of range.isHead ? batches.slice(0, 1) : batches)
        found.get(range)?.push(batch)
      return range.isHead && batches.length > 0 ? 'done' : undefined
    })
    await forEachConcurrentDrained([...found], readsInFlightMax, async ([whole, batches]) => {
      const range = whole.isHead ? narrowTo(whole, batches[0]) : whole
      const originals = batches.map(asStored)
      const { from, copies } = await readCopies(range)
      if (!areEqual(originals, copies)) await compareRecords(range, from, originals, copies)
    })
  })
}

/**
 * Finds keys that Kafka has deleted and the copy has not. That happens if Kafka removes a tombstone after the key's
 * value was copied, but before the tombstone was.
 */
export class DeletedKeys {
  /** Keys whose last copied value Kafka has removed, and of which it has shown no later record. */
  private readonly pending = new Set<string>()

  get count(): number {
    return this.pending.size
  }

  /** Ranges MUST follow each other. The copy MUST have all records below `copiedTo`. @throws SOURCE_CHANGED */
  async scan(cluster: SourceCluster, range: ComparedRange, copiedTo: number): Promise<void> {
    await readRanges(cluster, [range], async (_, { batches, next }, from) => {
      const originals = batches.map(asStored)
      // A page can stand for many more records than it has.
      for (let at = from; at < Math.min(next, copiedTo); ) {
        const page = await range.target.readPage(
          range.partition.index,
          at,
          Math.min(next, copiedTo),
        )
        const own = originals.splice(
          0,
          originals.findLastIndex(({ offset }) => offset < page.next) + 1,
        )
        await this.add(range, Math.max(at, page.start), own, page.batches)
        at = page.next
      }
      for (const { key } of (await digestsOf(originals, from)).values()) this.pending.delete(key)
    })
  }

  private async add(
    range: ComparedRange,
    from: number,
    originals: readonly StoredBatch[],
    copies: readonly StoredBatch[],
  ): Promise<void> {
    const { pending } = this
    if (pending.size === 0 && areEqual(originals, copies)) return
    const [kept, copied] = await compareRecords(range, from, originals, copies)
    for (const [offset, { key, isTombstone }] of copied)
      if (kept.has(offset) || isTombstone) pending.delete(key)
      else if (key !== noKey) pending.add(key)
    if (pending.size > pendingKeysMax)
      throw sourceChanged(
        range.partition.topic,
        `Kafka has compacted more than ${pendingKeysMax} copied keys of ${nameOf(range.partition)}, ` +
          'so its deletions cannot be verified',
      )
  }
}

/** The offsets of the batch and the one before it, or the first offset if there is no batch. */
function narrowTo(range: ComparedRange, batch: SourceBatch | undefined): ComparedRange {
  const { offset, next } = batch ?? { offset: range.from, next: range.from + 1 }
  return { ...range, from: Math.max(range.from, offset - 1), to: Math.min(range.to, next) }
}

/** `from` is higher than the range's if another importer has applied a deletion since the source was read. */
async function readCopies(
  range: ComparedRange,
): Promise<{ readonly from: number; readonly copies: readonly StoredBatch[] }> {
  let { from, to } = range
  const copies: StoredBatch[] = []
  for (let at = from; at < to; ) {
    const { batches, start, next } = await range.target.readPage(range.partition.index, at, to)
    copies.push(...batches)
    from = Math.max(from, start)
    at = next
  }
  return { from, copies }
}

/** @returns the records of the source and of the copy, by offset */
async function compareRecords(
  { partition, isCompacted }: ComparedRange,
  from: number,
  originals: readonly StoredBatch[],
  copies: readonly StoredBatch[],
): Promise<readonly [ReadonlyMap<number, Digest>, ReadonlyMap<number, Digest>]> {
  const [kept, copied] = [await digestsOf(originals, from), await digestsOf(copies, from)]
  for (const offset of isCompacted ? kept.keys() : [...kept.keys(), ...copied.keys()])
    if (kept.get(offset)?.content !== copied.get(offset)?.content)
      throw sourceChanged(
        partition.topic,
        `${nameOf(partition)} differs from its copy at offset ${offset}: it was truncated or recreated in Kafka`,
      )
  return [kept, copied]
}

function areEqual(a: readonly StoredBatch[], b: readonly StoredBatch[]): boolean {
  return (
    a.length === b.length &&
    a.every(
      ({ offset, batch }, i) => offset === b[i]?.offset && Buffer.compare(batch, b[i].batch) === 0,
    )
  )
}

function asStored({ offset, bytes }: SourceBatch): StoredBatch {
  const memory = Buffer.allocUnsafe(wrapperBytes + bytes.length)
  memory.set(bytes, wrapperBytes)
  return { offset, batch: wrapInPlace(memory, wrapperBytes, bytes.length) }
}

async function digestsOf(
  batches: readonly StoredBatch[],
  from: number,
): Promise<Map<number, Digest>> {
  const digests = new Map<number, Digest>()
  for (const { offset, batch } of batches)
    await walkStored(batch, {
      from: Math.max(0, from - offset),
      recordBytesMax: Number.MAX_SAFE_INTEGER,
      visit: record => {
        digests.set(offset + record.offsetDelta, digestOf(record))
        return true
      },
    })
  return digests
}

function digestOf({ timestamp, key, value, headers }: BatchRecord): Digest {
  const fields = [key, value, ...headers.flatMap(([name, bytes]) => [Buffer.from(name), bytes])]
  return { key: hashOf([key]), content: timestamp + hashOf(fields), isTombstone: value === null }
}

function hashOf(fields: readonly (Uint8Array | null)[]): string {
  const hash = createHash('sha256').update(`${fields.map(field => field?.length).join()};`)
  for (const field of fields) if (field !== null) hash.update(field)
  return hash.digest('binary')
}
