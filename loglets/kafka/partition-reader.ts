// Reads entries and slices of one partition through the cache, and tells why a record is missing.

import { type GapKind, type LogItem, position, type Slice, type SliceResult } from '../contract.ts'
import {
  checkSlice,
  copySlices,
  positionOfSlice,
  readInParts,
  readSorted,
  runEnd,
} from '../slices.ts'
import type { ControlLog } from './control-log.ts'
import { hasErrorName, KafkaError } from './errors.ts'
import { type FetchCache, hasOffset } from './fetch-cache.ts'
import type { Partition } from './partition.ts'
import type { Records } from './record-batch.ts'

/** The offsets from the requested one up to `to` cannot be read. */
interface Gap {
  readonly gap: GapKind
  readonly to: number
  readonly detail?: string
}

const fetchBytesMax = 4 << 20
/** Reading this much between two slices is cheaper than another request. */
const skipBytesMax = 128 << 10
const concurrentFetchesMax = 4

export class PartitionReader {
  private readonly partition: Partition
  private readonly control: ControlLog
  private readonly cache: FetchCache
  /** The mean size of the records in the last response. A Fetch is limited in bytes, not in offsets. */
  private recordBytes = skipBytesMax

  constructor(partition: Partition, control: ControlLog, cache: FetchCache) {
    this.partition = partition
    this.control = control
    this.cache = cache
  }

  async readNext(
    from: number,
    to: number,
    maxBytes: number,
    signal: AbortSignal,
  ): Promise<readonly LogItem[]> {
    if (from >= to) return []
    const found = await this.find(from, maxBytes, signal)
    if ('gap' in found) return [gapItem(found.gap, from, Math.min(found.to, to))]
    const items: LogItem[] = []
    for (let at = from, bytes = 0; at < to && hasOffset(found, at); at++) {
      const value = found.values[at - found.from]
      bytes += value?.length ?? 0
      if (at > from && bytes > maxBytes) break
      // A record without a value is a seal whose timestamp Kafka has replaced.
      items.push(
        value
          ? { kind: 'entry', position: position(at), bytes: Buffer.from(value) }
          : gapItem('filler', at, at + 1),
      )
    }
    return items
  }

  readSlices(slices: readonly Slice[], signal: AbortSignal): Promise<readonly SliceResult[]> {
    return readSorted(slices, positionOfSlice, sorted =>
      readInParts(this.runsOf(sorted), concurrentFetchesMax, run => this.readRun(run, signal)),
    )
  }

  /** Caches a response. */
  add(records: Records): void {
    const { values } = records
    if (values.length === 0) return
    this.cache.add(this, records)
    // With the batch header, in case each record has its own.
    const bytes = values.reduce((sum, value) => sum + (value?.length ?? 0) + 80, 0)
    this.recordBytes = Math.ceil(bytes / values.length)
  }

  close(): void {
    this.cache.deleteAll(this)
  }

  /** Splits sorted slices where the records between them are not worth reading. */
  private runsOf(slices: readonly Slice[]): readonly (readonly Slice[])[] {
    const runs: Slice[][] = []
    let previous = Number.NEGATIVE_INFINITY
    for (const slice of slices) {
      if ((slice.position - previous - 1) * this.recordBytes > skipBytesMax) runs.push([])
      runs.at(-1)?.push(slice)
      previous = slice.position
    }
    return runs
  }

  private async readRun(run: readonly Slice[], signal: AbortSignal): Promise<SliceResult[]> {
    const results: SliceResult[] = []
    const last = (run.at(-1) as Slice).position
    while (results.length < run.length) {
      const from = (run[results.length] as Slice).position
      const found = await this.find(from, (last - from + 1) * this.recordBytes, signal)
      const to = 'gap' in found ? found.to : found.from + found.values.length
      const slices = run.slice(results.length, runEnd(run, results.length, to, positionOfSlice))
      for (const result of 'gap' in found ? slices.map(() => found) : copyFrom(found, slices))
        results.push(result)
    }
    return results
  }

  private async find(offset: number, bytes: number, signal: AbortSignal): Promise<Records | Gap> {
    const trimPoint = this.control.trimPointOf(this.partition.index)
    if (offset < trimPoint) return { gap: 'trimmed', to: trimPoint }
    // Kafka fills the limit with a partial batch, which is wasted. A limit of one byte returns exactly one batch.
    const maxBytes = bytes < 2 * this.recordBytes ? 1 : Math.min(bytes, fetchBytesMax)
    return (
      this.cache.get(this, offset) ??
      this.partition.retry(() => this.fetch(offset, maxBytes), signal)
    )
  }

  private async fetch(offset: number, maxBytes: number): Promise<Records | Gap> {
    const { partition, control } = this
    const lost = (to: number, reason: string): Gap => {
      return { gap: 'lost', to, detail: `offset ${offset} of ${partition.name} ${reason}` }
    }
    const channel = `fetch-${partition.index}`
    const records = await partition.fetch(offset, { channel, maxBytes }).catch(error => {
      if (!hasErrorName(error, 'OFFSET_OUT_OF_RANGE')) throw error
    })
    if (records) {
      this.add(records)
      if (hasOffset(records, offset)) return records
      return lost(Math.max(offset + 1, records.from), 'is corrupt or was compacted')
    }
    const [start, { end }] = await Promise.all([partition.startOffset(), partition.offsets()])
    if (offset >= end) return lost(Number.MAX_SAFE_INTEGER, 'was truncated by Kafka')
    if (offset >= start)
      throw new KafkaError(`the leader of ${partition.name} does not have offset ${offset} yet`)
    await control.refresh()
    const trimPoint = control.trimPointOf(partition.index)
    return offset < trimPoint
      ? { gap: 'trimmed', to: trimPoint }
      : lost(start, "was deleted by Kafka's retention or by another client")
  }
}

function gapItem(gap: GapKind, from: number, to: number): LogItem {
  return { kind: 'gap', gap, from: position(from), to: position(to) }
}

function copyFrom({ from, values }: Records, slices: readonly Slice[]): readonly SliceResult[] {
  for (const slice of slices) checkSlice(slice, values[slice.position - from]?.length ?? Infinity)
  return copySlices(slices, ({ position: at, start, length }, target) => {
    const value = values[at - from]
    if (!value) return { gap: 'filler' }
    target.set(value.subarray(start, start + length))
    return target
  })
}
