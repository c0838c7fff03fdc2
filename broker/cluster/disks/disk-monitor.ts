// Judges this node's disks against those of the other log servers, and describes them for its heartbeats
// (docs/internals/design/network.md, "Disks"). It also keeps new replicas out of a faulty directory while the node has
// another.
//
//   cluster.probeDisk   { bytes } → { ms?, delayMs }   see disk-probe.ts; no `ms` if the disk lacks the space

import type { LogDir } from '../../../loglets/file/log-dir.ts'
import type { LogDirs } from '../../../loglets/file/log-dirs.ts'
import { countField } from '../../../loglets/native/messages.ts'
import type { Message, NodeId } from '../../../loglets/ports/net.ts'
import type { Clock } from '../../../loglets/ports/ports.ts'
import { type DiskCondition, diskConditions } from '../../../wire/responses/links.ts'
import type { BrokerLogger } from '../../core/host/logger.ts'
import type { MonitoredNet } from '../links/link-monitor.ts'
import { isCallError } from '../repair/inventories.ts'
import { DirMonitor, type ProbeResult } from './dir-monitor.ts'
import { probeMsMax } from './disk-probe.ts'
import type { DiskFault, DiskReport } from './disk-report.ts'
import { FreeSpace } from './free-space.ts'

export interface DiskMonitorOptions {
  readonly net: Omit<MonitoredNet, 'peers'>
  readonly clock: Clock
  readonly logger: BrokerLogger
  readonly dirs: LogDirs
  /** The ids of the unsealed replicas in a directory. Undefined on a node without a log server. */
  readonly unsealedIn: ((dir: string) => readonly string[]) | undefined
}

const probeVerb = 'cluster.probeDisk'
const probeTimeoutMs = probeMsMax + 2000

export class DiskMonitor {
  /** As of the last round. */
  report: DiskReport
  private readonly options: DiskMonitorOptions
  private readonly monitors = new WeakMap<LogDir, DirMonitor>()
  private readonly space: FreeSpace
  private readonly closing = new AbortController()
  private readonly unregister: () => void
  private peers: ReadonlyMap<NodeId, DiskReport> = new Map()

  constructor(options: DiskMonitorOptions) {
    this.options = options
    this.space = new FreeSpace(options.dirs)
    this.report = this.describe()
    this.unregister = options.net.handle(probeVerb, (_, request) => this.serveProbe(request))
  }

  /** Call it with each round of heartbeats, and with the reports of the other log servers. */
  runRound(peers: ReadonlyMap<NodeId, DiskReport>): void {
    const { clock, dirs, logger, unsealedIn } = this.options
    const reports = [...peers.values()]
    this.peers = peers
    this.space.update(
      reports.some(({ hasSpace }) => hasSpace),
      clock.now(),
    )
    for (const monitor of this.online()) {
      monitor.measure()
      monitor.dir.penalty = diskConditions.indexOf(monitor.condition)
    }
    const before = this.report.condition
    this.report = this.describe()
    const { condition } = this.report
    if (condition !== before)
      logger.info({ condition }, "the condition of this node's disks has changed")
    const healthy = reports.filter(report => report.condition === 'healthy')
    const loads = [this.report, ...healthy].flatMap(report => report.loads)
    const targets = unsealedIn === undefined ? [] : dirs.targets()
    for (const monitor of this.online()) {
      const isCompared = targets.includes(monitor.dir) || monitor.dir.penalty > 0
      monitor.check(isCompared ? loads : []).catch(this.logFailure(monitor.dir))
    }
  }

  /** It does not wait for a probe, whose disk may hang. */
  close(): void {
    this.unregister()
    this.closing.abort()
  }

  private online(): readonly DirMonitor[] {
    return this.options.dirs.all.flatMap(dir =>
      dir.state === 'offline' ? [] : this.monitorOf(dir),
    )
  }

  private monitorOf(dir: LogDir): DirMonitor {
    const { clock, net } = this.options
    return this.monitors.getOrInsertComputed(dir, () => {
      const monitor = new DirMonitor(dir, {
        clock,
        eventLoopDelayMs: () => net.eventLoopDelayMs(),
        probePeers: bytes => this.probePeers(bytes),
      })
      monitor.probe.removeLeftover().catch(this.logFailure(dir))
      return monitor
    })
  }

  private describe(): DiskReport {
    const { dirs, unsealedIn } = this.options
    const { space } = this
    const targets = dirs.targets().map(dir => this.monitorOf(dir))
    const ranks = targets.map(({ condition }) => diskConditions.indexOf(condition))
    const isFailed = this.monitorOf(dirs.data).condition === 'failed' || targets.length === 0
    const rank = Math.max(Math.min(...ranks), diskConditions.indexOf(space.condition))
    const faulty = this.online().filter(({ condition }) => condition !== 'healthy')
    const hasBetterTarget = (dir: LogDir): boolean =>
      targets.some(each => each.dir.penalty < dir.penalty)
    return {
      condition: isFailed ? 'failed' : (diskConditions[rank] as DiskCondition),
      faults: faulty.map(describeFault),
      loads: targets.map(({ load }) => load),
      hasSpace: space.hasSpace,
      misplacedReplicas: faulty.flatMap(({ condition, dir }) =>
        hasBetterTarget(dir) && condition !== 'suspect' ? (unsealedIn?.(dir.id) ?? []) : [],
      ),
    }
  }

  private async serveProbe(request: Message): Promise<Message> {
    const { dirs, net } = this.options
    const bytes = Math.max(1, countField(request, 'bytes'))
    const [dir] = dirs.targets()
    const ms = dir && (await this.monitorOf(dir).probe.run(bytes))
    return { ...(ms !== undefined && { ms }), delayMs: net.eventLoopDelayMs() }
  }

  private async probePeers(bytes: number): Promise<readonly ProbeResult[]> {
    const options = { timeoutMs: probeTimeoutMs, signal: this.closing.signal }
    const results = [...this.peers].map(async ([node, { condition }]) => {
      // A probe of this size could occupy such a disk for a long time.
      if (condition === 'slow' || condition === 'failed') return [{ ms: probeMsMax, delayMs: 0 }]
      try {
        const { ms, delayMs } = await this.options.net.call(node, probeVerb, { bytes }, options)
        return typeof ms === 'number' && typeof delayMs === 'number' ? [{ ms, delayMs }] : []
      } catch (error) {
        // The node's links or its own findings show the cause.
        if (isCallError(error)) return []
        throw error
      }
    })
    return (await Promise.all(results)).flat()
  }

  private logFailure({ path }: LogDir): (error: Error) => void {
    return ({ message: error }) => {
      if (!this.closing.signal.aborted)
        this.options.logger.warn({ path, error }, 'cannot probe a disk')
    }
  }
}

function describeFault({ dir: { path }, condition, slowdown }: DirMonitor): DiskFault {
  return { path, condition, ...(condition === 'slow' && { slowdown }) }
}
