// Decides when a load ends, and counts its acks, latencies and errors.

import { quantileOf } from '../stats.ts'
import { epochMs, type Limit, type Load, type LoadResult } from './load.ts'

export class Meter {
  /** Records that the shape has handed to the client. */
  sent = 0
  private readonly recordsMax: number
  private endsAt: number
  private readonly options: Pick<Load, 'countsErrors' | 'hasTimeline'>
  private window = newWindow()

  /** Starts the measurement. Without a limit, the load runs until `stop`. */
  constructor(limit?: Limit, options: Pick<Load, 'countsErrors' | 'hasTimeline'> = {}) {
    const { seconds = Infinity, records = Infinity }: { seconds?: number; records?: number } =
      limit ?? {}
    this.endsAt = performance.now() + seconds * 1000
    this.recordsMax = records
    this.options = options
  }

  get remainingRecords(): number {
    return this.recordsMax - this.sent
  }

  /** Whether a call at this time of `performance.now()` would be too late. The first call never is. */
  isOver(at: number): boolean {
    return this.sent >= this.recordsMax || (at >= this.endsAt && this.sent > 0)
  }

  stop(): void {
    this.endsAt = -Infinity
  }

  ack(records: number, latencyMs?: number): void {
    const { window } = this
    window.records += records
    window.calls++
    if (latencyMs !== undefined) window.latencies.push(latencyMs)
    if (this.options.hasTimeline) {
      const ms = Math.ceil(epochMs())
      window.timeline.set(ms, (window.timeline.get(ms) ?? 0) + records)
    }
  }

  /** @throws the error, unless the load counts errors */
  fail(error: unknown): void {
    if (!this.options.countsErrors) throw error
    this.window.errors++
    this.window.firstError ??= (error as Error).message
  }

  /** The figures since the previous call, or since the start. */
  take(): LoadResult {
    const { startedAt, cpu, latencies, timeline, ...counts } = this.window
    const { user, system } = process.cpuUsage(cpu)
    const seconds = (performance.now() - startedAt) / 1000
    this.window = newWindow()
    return {
      ...counts,
      seconds,
      cpuMs: (user + system) / 1000,
      latency:
        latencies.length === 0
          ? undefined
          : {
              p50: quantileOf(latencies, 0.5),
              p99: quantileOf(latencies, 0.99),
              max: quantileOf(latencies, 1),
            },
      timeline: [...timeline],
    }
  }
}

function newWindow() {
  return {
    startedAt: performance.now(),
    cpu: process.cpuUsage(),
    records: 0,
    calls: 0,
    errors: 0,
    firstError: undefined as string | undefined,
    latencies: [] as number[],
    timeline: new Map<number, number>(),
  }
}
