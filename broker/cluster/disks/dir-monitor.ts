// Decides whether one directory's disk is hung or slow, and when it has recovered
// (docs/internals/design/network.md, "Disks").
//
//   healthy ── a call hangs, but the other nodes' disks respond ──► failed ── the call returns ──► suspect
//      └────── saturated, and three probes are slow ──────────────► slow ──── a probe is fast ───► suspect
//   slow ───── a call hangs ──► failed ── the call returns ──► slow
//   suspect ── two probes are fast, and the probation has ended ──► healthy
//
// The load only triggers probes, because a saturated disk looks like a slow one. Each verdict compares the same probe
// on this disk and on those of the other nodes, so no disk is at fault if all are alike.

import { hungIoMs } from '../../../loglets/file/io-monitor.ts'
import type { LogDir } from '../../../loglets/file/log-dir.ts'
import { smallBytesMax } from '../../../loglets/file/sync-meter.ts'
import type { Clock } from '../../../loglets/ports/ports.ts'
import type { DiskCondition } from '../../../wire/responses/links.ts'
import { median } from '../../../wire/statistics.ts'
import { Probation } from '../links/probation.ts'
import { DiskMeter } from './disk-meter.ts'
import { DiskProbe } from './disk-probe.ts'
import type { DiskLoad } from './disk-report.ts'

export interface ProbeResult {
  readonly ms: number
  /** The delay of the node's event loop during the probe. */
  readonly delayMs: number
}

export interface DirMonitorOptions {
  readonly clock: Clock
  readonly eventLoopDelayMs: () => number
  /** Probes a disk of each other log server. Omits those that give no result. */
  readonly probePeers: (bytes: number) => Promise<readonly ProbeResult[]>
}

/** The time that the median disk has needed for a probe. */
interface Reference {
  readonly bytes: number
  readonly ms: number
  readonly at: number
}

/** A disk is delayed if it is this busy, and its utilization or its syncs exceed the median disk's by a factor. */
const delayed = { utilizationMin: 0.75, syncMsMin: 20, factors: { utilization: 1.4, syncMs: 3 } }
/** A probe is slow above the first limit and fast below the second. Between them, a disk keeps its condition. */
const limits = { slow: { factor: 1.6, marginMs: 80 }, fast: { factor: 1.3, marginMs: 40 } }
/** The probes that change the condition. */
const probesNeeded = { slow: 3, fast: 2 }
/** The time from a probe to the next one, by what it has shown. */
const pauseMs = { slow: 1000, fast: 5000, stillFaulty: 10_000, healthy: 20_000, stalled: 1000 }
/** Probes must not keep a disk that stays slow busy, so their pause grows to a share of the fault's duration. */
const faultBackoff = { share: 1 / 4, maxMs: 60_000 }
/** Until then, the other nodes are spared the probes whose result the last reference predicts. */
const referenceTtlMs = 300_000
/** A probe waits for two iterations of the event loop: after its write, and after its sync. */
const iterationsPerProbe = 2

export class DirMonitor {
  readonly dir: LogDir
  readonly probe: DiskProbe
  load: DiskLoad = { utilization: 0, syncMs: 0, bytesPerSecond: 0 }
  /** How many times as long as the reference the last probe took. */
  slowdown = 1
  private readonly options: DirMonitorOptions
  private readonly meter = new DiskMeter()
  private readonly probation = new Probation()
  /** `suspect` until enough probes were fast. */
  private state: Exclude<DiskCondition, 'full'> = 'healthy'
  /** A slow disk lags until one sync takes as long as a hung call. That it returns shows no recovery. */
  private afterStall: 'slow' | 'suspect' = 'suspect'
  private reference: Reference | undefined
  private slowProbes = 0
  private fastProbes = 0
  private probesFrom = Number.NEGATIVE_INFINITY
  private isProbing = false
  private isRepeating = false
  private slowSince = 0

  constructor(dir: LogDir, options: DirMonitorOptions) {
    this.dir = dir
    this.options = options
    this.probe = new DiskProbe(dir, options.clock)
  }

  get condition(): DiskCondition {
    const isOnProbation = this.probation.remainingMs(this.options.clock.now()) > 0
    return this.state === 'healthy' && isOnProbation ? 'suspect' : this.state
  }

  /** Updates the load and the probation. Call it with each round of heartbeats. */
  measure(): void {
    const now = this.options.clock.now()
    this.load = this.meter.measure(this.dir.io.syncMeter, now)
    if (this.state === 'failed' && this.dir.io.pendingMs < hungIoMs) this.state = this.afterStall
    if (this.state === 'healthy') this.probation.onHealthy(now)
    else this.probation.onFailed(now)
  }

  /**
   * Runs a probe if one is due. `loads` are those of the disks that get new replicas; empty if this one gets none.
   * @throws the error of the disk
   */
  async check(loads: readonly DiskLoad[]): Promise<void> {
    const { clock } = this.options
    const { isStalled } = this
    if (this.isProbing || this.state === 'failed') return
    if (!isStalled && (clock.now() < this.probesFrom || !this.needsProbe(loads))) return
    this.isProbing = true
    let waitMs: number = pauseMs.healthy
    try {
      waitMs = await (isStalled ? this.confirmStall() : this.compare())
    } finally {
      this.probesFrom = clock.now() + waitMs
      this.isProbing = false
    }
  }

  /** A process that was paused finds its calls overdue before it gets their results. */
  private get isStalled(): boolean {
    const { pendingMs } = this.dir.io
    if (pendingMs < hungIoMs) return false
    return pendingMs - iterationsPerProbe * this.options.eventLoopDelayMs() >= hungIoMs
  }

  private get recentReference(): Reference | undefined {
    const { reference } = this
    return reference && this.options.clock.now() - reference.at < referenceTtlMs
      ? reference
      : undefined
  }

  private needsProbe(loads: readonly DiskLoad[]): boolean {
    if (this.state === 'suspect' || this.slowProbes > 0) return true
    const { bytes = Infinity, ms = 1 } = this.recentReference ?? {}
    const isBelowReference = limits.slow.factor * this.load.bytesPerSecond < (bytes * 1000) / ms
    const seemsSlow = isBelowReference && isDelayed(this.load, loads)
    // A probe would only add to the load of a slow disk that still limits the log.
    return this.state === 'slow' ? !seemsSlow : seemsSlow
  }

  /** @returns the pause before the next probe */
  private async confirmStall(): Promise<number> {
    const peers = await this.options.probePeers(smallBytesMax)
    const referenceMs = median([hungIoMs, ...peers.map(({ ms }) => ms)]) as number
    if (this.isStalled && 3 * referenceMs < hungIoMs) {
      this.afterStall = this.state === 'slow' ? 'slow' : 'suspect'
      this.state = 'failed'
      this.slowProbes = 0
      this.fastProbes = 0
    } else await this.options.clock.sleep(pauseMs.stalled)
    return pauseMs.stalled
  }

  /** @returns the pause before the next probe */
  private async compare(): Promise<number> {
    const { clock, eventLoopDelayMs, probePeers } = this.options
    const { probe, recentReference } = this
    const bytes = this.probeBytes()
    if (this.state === 'slow' && recentReference?.bytes === bytes) {
      const ms = await probe.run(bytes)
      if (ms === undefined || exceeds(ms, recentReference.ms, limits.slow)) return this.slowPauseMs
    }
    // A replay can saturate a healthy disk, so the probes that confirm a slow one have the disk without its readers.
    const run = (): Promise<number | undefined> => probe.run(bytes)
    const probing = this.slowProbes > 0 ? this.dir.io.withoutReads(run) : run()
    const [ms, peers] = await Promise.all([probing, probePeers(bytes)])
    if (ms === undefined || peers.length === 0) {
      this.slowProbes = 0
      return pauseMs.stillFaulty
    }
    const excessDelayMs = eventLoopDelayMs() - (median(peers.map(each => each.delayMs)) as number)
    const ownMs = ms - iterationsPerProbe * Math.max(0, excessDelayMs)
    const referenceMs = Math.max(1, median([ms, ...peers.map(each => each.ms)]) as number)
    this.reference = { bytes, ms: referenceMs, at: clock.now() }
    this.slowdown = ms / referenceMs
    // The event loop's delay must neither make a disk slow, nor make a slow one fast.
    if (exceeds(ownMs, referenceMs, limits.slow)) return this.onSlowProbe()
    // One unclear result does not refute the slow ones before it.
    if (this.slowProbes > 0 && exceeds(ownMs, referenceMs, limits.fast)) {
      return --this.slowProbes > 0 ? pauseMs.slow : pauseMs.fast
    }
    this.slowProbes = 0
    if (this.state === 'healthy') {
      // The disk's own load can blur a probe, so an unclear one is repeated soon, but only once.
      this.isRepeating = !this.isRepeating && exceeds(ownMs, referenceMs, limits.fast)
      return this.isRepeating ? pauseMs.slow : pauseMs.healthy
    }
    const limit = this.state === 'slow' ? limits.fast : limits.slow
    if (!exceeds(ms, referenceMs, limit)) return this.onFastProbe()
    this.fastProbes = 0
    return pauseMs.stillFaulty
  }

  /** A second of its traffic. A faulty disk may have none, so it repeats the last probe. */
  private probeBytes(): number {
    const { reference, load } = this
    const isRepeated = this.state !== 'healthy' || this.slowProbes > 0
    const bytes = isRepeated && reference ? reference.bytes : load.bytesPerSecond
    return Math.min(this.probe.bytesMax, Math.max(smallBytesMax, bytes))
  }

  private onSlowProbe(): number {
    this.fastProbes = 0
    if (this.state !== 'slow' && ++this.slowProbes < probesNeeded.slow) return pauseMs.slow
    if (this.state !== 'slow') this.slowSince = this.options.clock.now()
    this.slowProbes = 0
    this.state = 'slow'
    return this.slowPauseMs
  }

  private get slowPauseMs(): number {
    const ms = faultBackoff.share * (this.options.clock.now() - this.slowSince)
    return Math.max(pauseMs.stillFaulty, Math.min(faultBackoff.maxMs, ms))
  }

  private onFastProbe(): number {
    this.state = ++this.fastProbes < probesNeeded.fast ? 'suspect' : 'healthy'
    return pauseMs.fast
  }
}

function isDelayed({ utilization, syncMs }: DiskLoad, loads: readonly DiskLoad[]): boolean {
  if (utilization < delayed.utilizationMin || syncMs < delayed.syncMsMin) return false
  const limit = (key: keyof typeof delayed.factors): number =>
    delayed.factors[key] * (median(loads.map(load => load[key])) ?? Infinity)
  return utilization > limit('utilization') || syncMs > limit('syncMs')
}

function exceeds(ms: number, referenceMs: number, limit: typeof limits.slow): boolean {
  return ms > limit.factor * referenceMs + limit.marginMs
}
