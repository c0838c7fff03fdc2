// Polls the broker once a second for its state and its load history. The broker keeps the history, so it survives a
// reload and covers the whole cluster.

import type {
  Admin,
  BrokerDescription,
  BrokerHealth,
  LoadDescription,
  LoadPoint,
  LogDescription,
  SwitchComparison,
} from '../../client/index.ts'
import { Timeline } from './timeline.ts'

export type ClusterOperation = NonNullable<BrokerHealth['caller']>['clusterOperations'][number]

const pollIntervalMs = 1000
/** A broker that hangs keeps its connection, and a request to it fails much later than this. */
const outdatedAfterMs = 3000

export class Stats {
  readonly timeline = new Timeline()
  /** Oldest first. */
  switches: readonly SwitchComparison[] = []
  /** Why the history is incomplete or unavailable. */
  notices: readonly string[] = []
  /** The latest load of each broker of a cluster. */
  nodes: NonNullable<LoadDescription['nodes']> = []
  bottleneck: LoadDescription['bottleneck']
  health: BrokerHealth | undefined
  /** False from a failed health check or a lost connection until the next response. */
  isHealthCurrent = false
  /** Unknown to users who may not describe the cluster, like the log and the load. */
  broker: BrokerDescription | undefined
  log: LogDescription | undefined
  /**
   * False from a lost connection, a failed poll or one that takes too long, until the next poll succeeds. The broker's
   * figures are then unknown, and only the plots and the verdicts still apply.
   */
  isLoadCurrent = false
  /** Why the last poll failed. */
  error: unknown
  /** Resolves once the first health check has ended. Never rejects. */
  readonly ready: Promise<void>
  private readonly admin: Admin
  private readonly listeners = new Set<() => void>()

  constructor(admin: Admin) {
    this.admin = admin
    this.ready = new Promise(resolve => void this.poll(resolve))
  }

  /** Whether the user has this permission on the cluster. Always true without authentication. */
  may(operation: ClusterOperation): boolean {
    return this.health?.caller?.clusterOperations.includes(operation) !== false
  }

  /** Calls `listener` now and after each poll, until `signal` aborts. */
  watch(listener: () => void, signal?: AbortSignal): void {
    this.listeners.add(listener)
    signal?.addEventListener('abort', () => this.listeners.delete(listener))
    listener()
  }

  /** Call this when the connection is lost, because a poll fails only after its timeout. */
  onDisconnected(): void {
    this.isHealthCurrent = false
    this.forgetLoad()
  }

  /** The latest second, unless it may be outdated. */
  get currentLoad(): LoadPoint | undefined {
    return this.isLoadCurrent ? this.timeline.points.at(-1) : undefined
  }

  private forgetLoad(): void {
    this.isLoadCurrent = false
    this.bottleneck = undefined
    this.nodes = []
    this.notify()
  }

  private notify(): void {
    for (const listener of this.listeners) listener()
  }

  private async poll(onChecked: () => void): Promise<void> {
    for (;;) {
      let hasResponded = false
      const outdated = setTimeout(() => this.forgetLoad(), outdatedAfterMs)
      try {
        const previous = this.isHealthCurrent ? this.health?.status : undefined
        this.health = await this.admin.health()
        hasResponded = true
        this.isHealthCurrent = true
        onChecked()
        // The other requests respond late while the log is unavailable.
        if (this.health.status !== previous) this.notify()
        if (this.may('describe')) await this.pollCluster()
        this.error = undefined
      } catch (error) {
        this.error = error
        this.isHealthCurrent &&= hasResponded
        this.forgetLoad()
        onChecked()
      }
      clearTimeout(outdated)
      this.notify()
      await new Promise(resolve => setTimeout(resolve, pollIntervalMs))
    }
  }

  /** Does not wait for the log, which responds late while it is unavailable. */
  private async pollBroker(): Promise<BrokerDescription> {
    const broker = await this.admin.describeBroker()
    if (broker.serverId !== this.broker?.serverId) this.timeline.onNewProcess()
    this.broker = broker
    return broker
  }

  private async pollCluster(): Promise<void> {
    const [, log] = await Promise.all([this.pollBroker(), this.admin.describeLog()])
    this.log = log
    const since = this.timeline.since
    const history = await this.admin.describeLoad({ since })
    this.timeline.add(history)
    // A new process has no second yet, and the timeline still ends with that of the previous one.
    this.isLoadCurrent = this.timeline.since > 0
    this.nodes = history.nodes ?? []
    this.bottleneck = history.bottleneck
    this.switches = history.switches
    this.notices = history.missing.map(
      ({ node, reason }) => `The figures do not include ${node}: ${reason}.`,
    )
  }
}
