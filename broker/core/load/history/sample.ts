// One second of load: how a broker measures it, and how the seconds of several brokers add up.

import { median, sumBy } from '../../../../wire/statistics.ts'
import { type Latencies, LatencyRecorder, mergeLatencies } from './latencies.ts'

/** Sent between brokers as it is, so fields may be added but not changed. */
export type Sample = {
  readonly records: number
  readonly bytes: number
  /** The batches among `bytes`. Absent, like `isStalled`, from a broker below feature level 37. */
  readonly batches?: number
  readonly fetchRecords: number
  readonly failed: number
  /** Mean size of the writes in flight. */
  readonly backlogBytes: number
  /** True if a write was in flight at any time, so that a stalled log does not look idle. */
  readonly isActive: boolean
  /** True if writes were in flight all the time, and none ended. */
  readonly isStalled?: boolean
  readonly latencies: Latencies
  readonly appendLatencies: Latencies
  /** Index of the open segment at the start and at the end of the second. */
  readonly firstIndex: number
  readonly lastIndex: number
}

/** A write is `rejected` for its content or its sender, and has `failed` if the log could not store it. */
export type WriteOutcome = 'applied' | 'rejected' | 'failed'

/** Half of a default entry. */
const saturatedBytes = 512 << 10
/** Admission control keeps the backlog of a slow log small, so a smaller one counts if it takes this long to drain. */
const slowLog = { backlogBytes: 128 << 10, drainSeconds: 0.1 }
const constantTolerance = 0.02

/**
 * Whether writes queued for the log. Utilization cannot tell: with group commit, a light load already keeps an append
 * in flight all the time, and further writes join the next entry at no cost. Only the backlog shows that they arrive
 * faster than the log takes their bytes.
 */
export function isSaturated({ backlogBytes, bytes }: Sample): boolean {
  if (backlogBytes >= saturatedBytes) return true
  return backlogBytes >= slowLog.backlogBytes && backlogBytes >= bytes * slowLog.drainSeconds
}

export function countWrites({ latencies }: Sample): number {
  return sumBy(latencies.counts, Number)
}

/** A second may have one write more or less, which matters at a low rate. */
export function isRateConstant(samples: readonly Sample[]): boolean {
  const usual = median(samples.map(({ records }) => records)) ?? 0
  const writes = median(samples.map(countWrites)) || 1
  const tolerance = usual * (constantTolerance + 1 / writes)
  const close = samples.filter(({ records }) => Math.abs(records - usual) <= tolerance)
  return close.length > 0.6 * samples.length
}

/** Counts the current second. Its methods are on the hot path: they neither allocate nor read a clock. */
export class LoadMeter {
  records = 0
  bytes = 0
  batches = 0
  fetchRecords = 0
  readonly appendLatencies = new LatencyRecorder()
  private readonly latencies = new LatencyRecorder()
  private failed = 0
  private inFlight = 0
  private isActive = false
  private isStalled = false
  /** By Little's law, the sum of size × latency over a second is the mean backlog. */
  private byteMs = 0

  writeStarted(): void {
    this.inFlight++
    this.isActive = true
  }

  writeEnded(bytes: number, ms: number, outcome: WriteOutcome): void {
    this.inFlight--
    this.isStalled = false
    this.byteMs += bytes * ms
    if (outcome === 'failed') this.failed++
    else if (outcome === 'applied') this.latencies.observe(ms)
  }

  /** Ends the current second. */
  take(firstIndex: number, lastIndex: number): Sample {
    const { records, bytes, batches, fetchRecords, failed, isActive, isStalled } = this
    const sample = {
      records,
      bytes,
      batches,
      fetchRecords,
      failed,
      backlogBytes: Math.round(this.byteMs / 1000),
      isActive,
      isStalled,
      latencies: this.latencies.take(),
      appendLatencies: this.appendLatencies.take(),
      firstIndex,
      lastIndex,
    }
    this.records = this.bytes = this.batches = this.fetchRecords = this.failed = this.byteMs = 0
    this.isActive = this.isStalled = this.inFlight > 0
    return sample
  }
}

/** The sum of two brokers' samples. An idle broker may learn of a switch late, so the active one names the segments. */
export function mergeSamples(a: Sample, b: Sample): Sample {
  const witnesses = b.isActive ? (a.isActive ? [a, b] : [b]) : [a]
  return {
    records: a.records + b.records,
    bytes: a.bytes + b.bytes,
    batches: (a.batches ?? 0) + (b.batches ?? 0),
    fetchRecords: a.fetchRecords + b.fetchRecords,
    failed: a.failed + b.failed,
    backlogBytes: a.backlogBytes + b.backlogBytes,
    isActive: a.isActive || b.isActive,
    isStalled: (a.isStalled === true || b.isStalled === true) && a.records + b.records === 0,
    latencies: mergeLatencies([a.latencies, b.latencies]),
    appendLatencies: mergeLatencies([a.appendLatencies, b.appendLatencies]),
    firstIndex: Math.min(...witnesses.map(sample => sample.firstIndex)),
    lastIndex: Math.max(...witnesses.map(sample => sample.lastIndex)),
  }
}
