// The operator's reboots and clock faults. Only a long downtime, or a wrong time that was confirmed, may need the
// command `log confirm-time`; health must return to `ok` after the others once the clocks are right.

import { check } from '../service/checks.ts'
import { dayMs, SimDeadlines } from './sim-deadlines.ts'
import type { SimDeployment } from './sim-deployment.ts'

const faults = [
  'skew',
  'jump',
  'reboot',
  'outage',
  'outage',
  'longOutage',
  'wrongConfirmation',
] as const
/** From a time zone to a clock that was never set. */
const errorsMs = [0.4, 2, 8, 30, 3000, -0.4, -30, -19_000].map(days => days * dayMs)
/** The manual's limit. */
const downtimeMsMax = 4 * dayMs

export class SimClocks {
  private readonly deployment: SimDeployment
  private readonly deadlines: SimDeadlines
  private readonly errors = new Map<string, number>()
  /** The time that has passed while all machines were off. */
  private downtimeMs = 0

  constructor(deployment: SimDeployment) {
    this.deployment = deployment
    this.deadlines = new SimDeadlines(deployment, () => this.now)
  }

  offsetMs(node: string): number {
    return this.downtimeMs + (this.errors.get(node) ?? 0)
  }

  async change(): Promise<void> {
    const { deadlines, deployment } = this
    const fault = deployment.rng.pick(faults)
    await deadlines.add()
    await deadlines.checkExpired()
    deployment.count(`clocks: ${fault}`)
    await this[fault]()
    await deployment.operator.untilHealthy()
    await deadlines.checkKept()
    await deadlines.checkTime()
    // This ends the hour in which retention ignores a downtime.
    await this.confirm()
    await deadlines.checkExpired()
    await deadlines.checkKept()
  }

  private get now(): number {
    return this.deployment.clock.wall() + this.downtimeMs
  }

  private get nodes(): readonly string[] {
    return this.deployment.operator.nodes
  }

  /** One clock is ahead by less than `clockJumpMaxMs`, so its broker follows it. */
  private async skew(): Promise<void> {
    const { clock, rng } = this.deployment
    if (this.nodes.length === 1) return this.jump()
    this.setError([rng.pick(this.nodes)], 550_000)
    await clock.sleep(4000)
    await this.deadlines.checkKept()
    this.errors.clear()
  }

  private async jump(): Promise<void> {
    const { rng } = this.deployment
    const nodes = this.nodes.slice(rng.int(this.nodes.length))
    await this.confirm()
    this.setError(nodes, rng.pick(errorsMs))
    if (rng.chance(0.4)) await this.restart(rng.pick(nodes))
    await this.work('degraded')
    await this.correct()
  }

  /** One machine after the other boots with a wrong clock. */
  private async reboot(): Promise<void> {
    const { deployment, nodes } = this
    const { rng } = deployment
    if (nodes.length === 1) return this.outage()
    const errorMs = rng.pick(errorsMs)
    for (const node of nodes.slice(0, 1 + rng.int(2))) {
      await deployment.powerOff(node)
      this.setError([node], errorMs)
      await this.start([node])
    }
    await this.work('degraded')
    await this.correct()
  }

  /** Up to a weekend, after which none, one or all of the clocks are wrong. */
  private async outage(): Promise<void> {
    const { deadlines, deployment, nodes } = this
    const { rng } = deployment
    const downtimeMs = rng.pick([0, 900_000, 3 * dayMs])
    const errorMs = rng.pick([0, 0, -downtimeMs, ...errorsMs])
    const wrong = rng.chance(0.5) ? nodes : [rng.pick(nodes)]
    const isPlausible = downtimeMs + errorMs >= 0 && downtimeMs + errorMs <= downtimeMsMax
    await this.leaveOff(downtimeMs)
    this.setError(wrong, errorMs)
    // Nothing tells this clock from a longer downtime.
    if (isPlausible && wrong.length === nodes.length)
      deadlines.allowUntil(this.now + errorMs, false)
    if (errorMs !== 0) deadlines.restartStreams()
    await this.start(nodes)
    if (rng.chance(0.3)) {
      await this.leaveOff(0)
      await this.start(nodes)
    }
    await this.work(isPlausible ? 'any' : 'degraded')
    if (isPlausible && errorMs > 0) deadlines.keepTimes(this.now + errorMs, false)
    await this.correct()
  }

  private async longOutage(): Promise<void> {
    const { rng } = this.deployment
    await this.leaveOff(rng.pick([5, 12, 400]) * dayMs)
    this.deadlines.restartStreams()
    await this.start(this.nodes)
    await this.work('degraded')
    if (rng.chance(0.5)) {
      await this.leaveOff(0)
      await this.start(this.nodes)
      await this.work('degraded')
    }
    await this.confirm()
  }

  /** Leaves log time ahead, as a wrong clock did in earlier releases. */
  private async wrongConfirmation(): Promise<void> {
    const { rng } = this.deployment
    const errorMs = rng.pick([0.1, 6, 300]) * dayMs
    this.setError(this.nodes, errorMs)
    this.deadlines.allowUntil(this.now + errorMs, true)
    await this.confirm(errorMs)
    await this.work('any')
    this.deadlines.keepTimes(this.now + errorMs, true)
    const reboots = rng.chance(0.5)
    if (reboots) await this.leaveOff(0)
    this.errors.clear()
    if (reboots) await this.start(this.nodes)
    await this.work('degraded')
    this.deadlines.keepTimes(this.now + errorMs, false)
    await this.confirm()
  }

  /** Clients use the cluster while the fault lasts. */
  private async work(health: 'degraded' | 'any'): Promise<void> {
    const { deadlines, deployment } = this
    await deadlines.add()
    await deadlines.checkSizeLimit()
    await deployment.clock.sleep(4000)
    await deadlines.checkKept()
    for (const node of health === 'any' ? [] : this.nodes) {
      const problems = await deployment.problems(node)
      check(/clock/.test(problems.join()), `${node} does not report the clocks: ${problems.join()}`)
    }
  }

  private async correct(): Promise<void> {
    const { clock, rng } = this.deployment
    for (const node of this.errors.keys()) {
      this.errors.delete(node)
      this.deployment.print(`the clock of ${node} is right`)
      if (rng.chance(0.3)) await this.restart(node)
      await clock.latency(2000)
    }
  }

  private async confirm(errorMs = 0): Promise<void> {
    this.deployment.print('confirm the time')
    await this.deadlines.send('confirmTime', { time: Math.floor(this.now + errorMs) }, ['CONFLICT'])
  }

  private setError(nodes: readonly string[], errorMs: number): void {
    this.deployment.print(`the clocks of ${nodes.join()} are ${errorMs / dayMs} days ahead`)
    for (const node of nodes) this.errors.set(node, errorMs)
  }

  private async leaveOff(ms: number): Promise<void> {
    await Promise.all(this.nodes.map(node => this.deployment.powerOff(node)))
    this.deployment.print(`${ms / dayMs} days pass`)
    this.downtimeMs += ms
  }

  private async restart(node: string): Promise<void> {
    await this.deployment.stop(node, 'SIGTERM')
    await this.start([node])
  }

  private async start(nodes: readonly string[]): Promise<void> {
    for (const node of nodes) this.deployment.start(node, this.nodes)
    for (const node of nodes) await this.deadlines.send('ping', {}, [], node)
  }
}
