// An operator who sets, changes and turns off the history window, and the model of what that window guarantees.

import { skewMsMax } from '../../../broker/core/engine/time/clock-guard.ts'
import { clockLeadMsMax } from '../../../broker/core/state/time/corrections.ts'
import { machineOf } from '../keyed-client.ts'
import { check } from '../service/checks.ts'
import { ServiceClient } from '../service/service-client.ts'
import type { ServiceCluster } from '../service/service-cluster.ts'
import type { ServiceNode } from '../service/service-node.ts'
import type { ObservedMoment } from './past-states.ts'

export class WindowOperator {
  /** Whether a log has been short of space at any time. */
  hasLackedSpace = false
  /** How long the latest restore point took to write. */
  pointMs = 0
  private readonly cluster: ServiceCluster
  private readonly client: ServiceClient
  /** During a change, the shorter of the two. */
  private windowMs = 0
  /** The simulated time before which a shorter window may have given up the history. */
  private since = 0
  private requestedTrim = 0
  /** How far a broker's time may have been ahead of log time. */
  private leadMs = 0
  /** Each offset that a wall clock has had. */
  private readonly clockOffsets = new Set([0])

  constructor(cluster: ServiceCluster) {
    this.cluster = cluster
    this.client = new ServiceClient(cluster, { waitsForOutcome: true })
  }

  /** How far the clocks have differed. */
  get skewMs(): number {
    return Math.max(...this.clockOffsets) - Math.min(...this.clockOffsets)
  }

  observeTrims({ broker }: ServiceNode): void {
    const { log } = broker['engine'].options
    const prefixTrim = log.prefixTrim.bind(log)
    log.prefixTrim = before => {
      this.requestedTrim = Math.max(this.requestedTrim, before)
      return prefixTrim(before)
    }
  }

  observePoints({ broker }: ServiceNode): void {
    const { clock } = this.cluster
    const { window } = broker['engine']
    const write = window['write'].bind(window)
    window['write'] = () => {
      const [start, writing] = [clock.now(), write()]
      void Promise.allSettled([writing]).then(() => (this.pointMs = clock.now() - start))
      return writing
    }
  }

  /** Call it after each fault. */
  observeClocks(): void {
    const offsets = this.cluster.machines.nodes.map(({ wallMs }) => wallMs)
    for (const offset of offsets) this.clockOffsets.add(offset)
    const spreadMs = Math.max(...offsets) - Math.min(...offsets)
    this.leadMs = Math.max(this.leadMs, Math.min(spreadMs, clockLeadMsMax))
  }

  async set(windowMs: number): Promise<void> {
    this.advance(Math.min(this.windowMs, windowMs))
    // The feature level may not be finalized yet.
    await this.client.write('setHistory', { windowMs }, ['UNSUPPORTED_VERSION'])
    this.advance(windowMs)
    this.cluster.count(windowMs === 0 ? 'window turned off' : 'window set')
  }

  /** Whether the window covers the moment. A clock jump that brokers do not detect shortens it by that much. */
  covers({ appliedAt }: Pick<ObservedMoment, 'appliedAt'>): boolean {
    const offsets = [...this.clockOffsets]
    const jumps = offsets.flatMap(a => offsets.map(b => a - b)).filter(ms => ms <= skewMsMax)
    const start = Math.max(this.since, this.cluster.clock.now() - this.windowMs)
    return appliedAt > start + Math.max(...jumps) + this.leadMs
  }

  /** `node` has just reported the moment as unavailable. Only a cut that is `mayBeCut` needs no finding. */
  checkUnavailable(
    moment: ObservedMoment,
    { broker }: ServiceNode,
    message: string,
    mayBeCut: boolean,
  ): void {
    const { count } = this.cluster
    const { oldest } = broker.undo.describe()
    // A broker learns of a trim only once that has ended.
    const isStale = broker.describeLog().trim < this.requestedTrim
    const problem = `position ${moment.position} cannot be restored (${message})`
    check(
      isStale || oldest === undefined || moment.position < oldest.position,
      `${problem}, but the history starts at ${oldest?.position}`,
    )
    if (!this.covers(moment)) return count('unavailable outside the window')
    const { all, settings } = machineOf(broker).undo.points
    const hasPoint = all.some(each => each.position <= moment.position)
    if (!hasPoint && mayBeCut && settings.cutAt > 0) return count('unavailable after a cut')
    // A window that is turned on while space is short starts only with its first point.
    if (!hasPoint && this.hasLackedSpace) return count('unavailable before the first point')
    const hasFinding = broker.health().findings.some(({ code }) => code === 'HISTORY_SHORTENED')
    check(this.hasLackedSpace, `${problem}, although it is inside the window`)
    check(hasFinding || isStale, `${problem}, but no finding says that the window is shorter`)
    count('unavailable with a finding')
  }

  private advance(windowMs: number): void {
    this.since = Math.max(this.since, this.cluster.clock.now() - this.windowMs)
    this.windowMs = windowMs
  }
}
