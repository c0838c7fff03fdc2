// Selects and reads the batches of one search step.

import { runSliced } from '../../../../wire/async/time-slice.ts'
import type { BrokerCore } from '../../../core/api.ts'
import type { BatchWindow } from '../../../core/engine/read/batch-window.ts'
import type { PlannedRead } from '../../../core/engine/read/planned-read.ts'
import { kafkaBytesOf } from '../../../core/engine/read/read-plan.ts'
import { readPage } from '../../../core/engine/read/read-range.ts'
import { withinQuota } from '../../../core/load/read-quota.ts'
import { endOf, type IndexEntry, type PartitionState } from '../../../core/state/topics/topics.ts'
import type { Call } from '../../caller.ts'
import type { ReadContext } from '../../context.ts'
import { readKeyRecords, selectKeyBatches } from './key-window.ts'
import type { BatchSource, PartitionScan, ScanOptions } from './partition-scan.ts'

export const windowBytesMax = 4 << 20
const windowBatchesMax = 8192
/** Lookups wait for an index that lags. */
const lookupMsMax = 2000
export const matchesMax = 20_000

/** The batches of a step. Reading one counts it toward the quota. */
interface StepWindow extends Pick<BatchWindow<PartitionScan>, 'batches'> {
  readonly read: (scan: PartitionScan, entry: IndexEntry, from: number) => Promise<BatchSource>
}

export async function wholeWindow(
  broker: BrokerCore,
  scans: readonly PartitionScan[],
  { filter, isReverse, limit, matcher }: ScanOptions,
  call: Call,
): Promise<StepWindow> {
  const matchesAll = matcher === undefined && filter === undefined
  const window = await runSliced(
    broker.plannedReads.window(
      scans.filter(({ from, to }) => from < to),
      {
        isReverse,
        bytesMax: withinQuota(call.quota, windowBytesMax),
        batchesMax: windowBatchesMax,
        recordsMax: matchesAll ? matchesMax : Number.POSITIVE_INFINITY,
        rangeRecordsMax: matchesAll ? limit : Number.POSITIVE_INFINITY,
      },
    ),
  )
  for (const scan of window.empty) scan.finish()
  const reads = await load(broker, window)
  return {
    batches: window.batches,
    read: (scan, entry, from) => {
      call.readBytes += entry.length
      return batchOf(broker, reads.get(scan) as PlannedRead, entry, from)
    },
  }
}

/** Undefined unless the search is for a key that is indexed. */
export async function keyWindow(
  { broker, filtered }: ReadContext,
  scans: readonly PartitionScan[],
  options: ScanOptions,
  call: Call,
): Promise<StepWindow | undefined> {
  const { filter } = options
  const deadline = broker.clock.now() + lookupMsMax
  const batches = await selectKeyBatches(
    filtered,
    scans,
    options,
    () => broker.clock.now() > deadline,
  )
  if (filter === undefined || batches === undefined) return undefined
  return {
    batches,
    read: async ({ state }, entry, from) => {
      const { batch, bytes } = await readKeyRecords(filtered, { state, filter }, entry, from)
      call.readBytes += batch === undefined ? entry.length : bytes
      return batch ?? readBatch(broker, state, entry, from)
    },
  }
}

async function load(
  { plannedReads }: BrokerCore,
  { batches }: BatchWindow<PartitionScan>,
): Promise<ReadonlyMap<PartitionScan, PlannedRead>> {
  const extents = new Map<PartitionScan, { from: number; maxBytes: number }>()
  for (const { entry, range } of batches) {
    const { from = entry.base, maxBytes = 0 } = extents.get(range) ?? {}
    extents.set(range, {
      from: Math.min(from, entry.base),
      maxBytes: maxBytes + kafkaBytesOf(entry.length),
    })
  }
  const wanted = [...extents].map(([{ state }, extent]) => ({ state, ...extent }))
  const options = { maxBytes: windowBytesMax, uncommitted: false, isCachedOnly: false }
  const plan = await runSliced(plannedReads.plan(wanted, options), 'background')
  await Promise.all(plannedReads.load(plan))
  return new Map([...extents.keys()].map((scan, i) => [scan, plan.reads[i] as PlannedRead]))
}

/** Reads a batch on its own if the plan lacks it: it was compacted, is unreadable, or has left the tail cache. */
async function batchOf(
  broker: BrokerCore,
  read: PlannedRead,
  entry: IndexEntry,
  from: number,
): Promise<BatchSource> {
  const i = read.indexAt(entry.base)
  if (i < read.size && read.baseOf(i) === entry.base) {
    const bytes = broker.plannedReads.bytesOf(read, i)
    if (bytes instanceof Uint8Array) return read.isCached(i) ? new Uint8Array(bytes) : bytes
    if (bytes === 'gap' && (read.isCached(i) || read.contentOf(i) instanceof Uint8Array))
      return 'aborted'
  }
  return readBatch(broker, read.state, entry, from)
}

async function readBatch(
  broker: BrokerCore,
  { partition, topicId }: PartitionState,
  entry: IndexEntry,
  from: number,
): Promise<BatchSource> {
  const range = { topicId, partition, from, to: endOf(entry), bytesMax: 1 }
  const [item] = (await readPage(broker, range)).items
  return item?.kind === 'batch' ? item.batch : (item?.gap ?? 'compacted')
}
