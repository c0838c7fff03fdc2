// Machines stop and continue in each way, with right and wrong clocks. New work follows the clock of the majority.
// Once the clocks are right, health is `ok` without a command, and nothing has ended early.

import { skewMsMax } from '../../../broker/core/engine/time/clock-guard.ts'
import { majority } from '../../../loglets/majority.ts'
import { check } from '../service/checks.ts'
import { dayMs, SimDeadlines } from './sim-deadlines.ts'
import type { SimDeployment } from './sim-deployment.ts'

/**
 * | stop | the process | the monotonic clock | the uptime | the system clock |
 * |---|---|---|---|---|
 * | `none` | continues | runs | runs | runs |
 * | `restart` | ends | | runs | runs |
 * | `reboot` | ends | | restarts | runs |
 * | `replace` | ends, and loses its saved time | | restarts | runs |
 * | `suspend` | continues | stops | runs | runs |
 * | `pauseVm` | continues | stops | stops | stops, until NTP corrects it |
 */
export const stops = ['none', 'restart', 'reboot', 'replace', 'suspend', 'pauseVm'] as const
type Stop = (typeof stops)[number]

const faults = ['outage', 'outage', 'outage', 'outage', 'minority', 'acceptedError'] as const
/** Less than `clockJumpMaxMs`. */
const stepMs = 550_000
/** From a time zone to a clock that was never set. */
const errorsMs = [0.4, 1, 8, 30, 3000, -0.4, -30, -19_000].map(days => days * dayMs)
/** The manual's figure. */
const scheduleWaitMs = 180_000
const downtimesMs = [0, 900_000, 3 * dayMs, 12 * dayMs, 400 * dayMs]

export class SimClocks {
  /** The time that has passed outside the simulation while the machines were up. */
  uptimeMs = 0
  private readonly deployment: SimDeployment
  private readonly deadlines: SimDeadlines
  private readonly errors = new Map<string, number>()
  /** The time that has passed outside the simulation. */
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
    const { rng } = deployment
    await deadlines.add()
    await deadlines.checkExpired()
    await this.runFault()
    if (rng.chance(0.3)) {
      deployment.count('clocks: a fault during the wait')
      deadlines.restart()
      await this.runFault()
    }
    if (rng.chance(0.3)) {
      await this.interrupt('restart', scheduleWaitMs, 0)
      await deadlines.checkExpired('job')
      await deadlines.checkProgress()
    }
    await this.endWait(0)
    await deadlines.checkProgress()
    await deadlines.checkExpired()
    await deadlines.checkKept()
  }

  private get now(): number {
    return this.deployment.clock.wall() + this.downtimeMs
  }

  private get nodes(): readonly string[] {
    return this.deployment.operator.nodes
  }

  private async runFault(): Promise<void> {
    const { deadlines, deployment } = this
    const isLone = this.nodes.length >= 3 && deployment.rng.chance(0.4)
    const fault = isLone ? 'loneMinority' : deployment.rng.pick(faults)
    deployment.count(`clocks: ${fault}`)
    await this[fault]()
    await this.settle()
    await deployment.operator.untilHealthy()
    await deadlines.checkKept()
    await deadlines.checkTime(0)
  }

  /** All machines stop, and continue with the same clock. */
  private async outage(): Promise<void> {
    const { deadlines, deployment, nodes } = this
    const { rng } = deployment
    const stop = rng.pick(stops)
    const isBoot = stop === 'reboot' || stop === 'replace'
    const downtimeMs = stop === 'none' ? 0 : rng.pick(downtimesMs)
    let errorMs = rng.chance(0.35) ? 0 : rng.pick([-downtimeMs, ...errorsMs])
    // Nothing tells a slow clock from a shorter pause.
    if (stop === 'suspend' || stop === 'pauseVm') errorMs = Math.abs(errorMs)
    // Soon after a boot, a pause looks like NTP's first correction.
    if (stop === 'pauseVm' || (stop === 'suspend' && errorMs > 0)) deadlines.restart()
    deadlines.restart('stream')
    await this.interrupt(stop, downtimeMs, errorMs)
    if (errorMs === 0) return this.work(0)
    if (rng.chance(0.3)) await this.interrupt(isBoot ? 'reboot' : 'restart', 0, errorMs)
    await this.work(errorMs)
    if (rng.chance(0.2)) {
      errorMs = rng.pick(errorsMs)
      this.setError(nodes, errorMs)
      await this.work(errorMs)
    }
    await this.correct()
  }

  /** One machine stops or has a wrong clock, while the others continue. */
  private async minority(): Promise<void> {
    const { deadlines, deployment, nodes } = this
    const { clock, rng } = deployment
    if (nodes.length < 3) return this.outage()
    const node = rng.pick(nodes)
    const stop = rng.pick(['none', 'restart', 'reboot', 'skew', 'sigstop'] as const)
    if (stop === 'sigstop') return deployment.pause(node, 20_000)
    if (stop === 'restart') await deployment.stop(node, 'SIGTERM')
    if (stop === 'reboot') await deployment.powerOff(node)
    this.setError([node], stop === 'skew' ? stepMs : rng.pick(errorsMs))
    await this.start([node])
    if (stop !== 'skew') {
      await this.work(0)
      check(deployment.findingCodes(node).includes('CLOCK_OVERRULED'), `${node} is not overruled`)
      deployment.count('clocks: a node was overruled')
      return this.correct()
    }
    await clock.sleep(4000)
    await deadlines.checkKept()
    this.errors.clear()
    await deployment.powerOff(node)
    await this.start([node])
  }

  /** A minority has the same wrong clock, and loses the other nodes. Just enough of them return for a quorum. */
  private async loneMinority(): Promise<void> {
    const { deployment, nodes } = this
    const { clock, rng } = deployment
    const first = rng.int(nodes.length)
    const others = [...nodes.slice(first), ...nodes.slice(0, first)]
    const wrong = others.splice(0, 1 + rng.int(nodes.length - majority(nodes.length)))
    const returns: (() => unknown)[] = []
    const goWrongAfter = rng.int(others.length + 1)
    for (const [i, node] of [...others, undefined].entries()) {
      if (i === goWrongAfter) await this.goWrong(wrong)
      if (node !== undefined) returns.splice(rng.int(i + 1), 0, await this.disconnect(node))
      await clock.latency(5000)
    }
    if (rng.chance(0.2)) {
      for (const node of wrong) await deployment.powerOff(node)
      for (const node of wrong) deployment.start(node, nodes)
    }
    // The only replica may be on the node that returns last.
    const needed = deployment.operator.isReplicated ? majority(nodes.length) : nodes.length
    for (const [i, reconnect] of returns.entries()) {
      reconnect()
      if (wrong.length + i + 1 !== needed) continue
      await clock.sleep(10_000)
      await this.checkLogTime(wrong)
    }
    await this.start(nodes)
    await this.checkLogTime(nodes)
    await this.correct()
  }

  /** The clocks jump, or take steps that are too small to be jumps. */
  private async goWrong(nodes: readonly string[]): Promise<void> {
    const { clock, rng } = this.deployment
    if (rng.chance(0.6)) return this.setError(nodes, rng.pick(errorsMs))
    for (let step = 1, steps = rng.pick([1, 4]); step <= steps; step++) {
      this.setError(nodes, step * stepMs)
      await clock.sleep(1500)
    }
  }

  /** @returns a function that brings the node back */
  private async disconnect(node: string): Promise<() => unknown> {
    const { deployment } = this
    const how = deployment.rng.pick(['SIGTERM', 'SIGTERM', 'SIGKILL', 'freeze', 'isolate'] as const)
    deployment.print(`${node} leaves: ${how}`)
    if (how === 'freeze') return deployment.machine(node).pause()
    if (how === 'isolate') return deployment.peers.isolate(node)
    await deployment.stop(node, how)
    return () => deployment.start(node, this.nodes)
  }

  private async checkLogTime(nodes: readonly string[]): Promise<void> {
    for (const node of nodes) {
      await this.deadlines.send('ping', {}, [], node)
      const offMs =
        (this.deployment.machine(node).node?.broker.clockGuard.now ?? this.now) - this.now
      check(Math.abs(offMs) < skewMsMax, `a minority has moved the time of ${node} by ${offMs} ms`)
    }
  }

  /** The clocks are wrong for longer than the wait. */
  private async acceptedError(): Promise<void> {
    const { deadlines, deployment } = this
    const errorMs = deployment.rng.pick([0.1, 6, 300, -50]) * dayMs
    // An accepted jump back into a downtime makes that downtime shorter for good.
    if (errorMs < 0) await this.endWait(0)
    this.setError(this.nodes, errorMs)
    await this.settle()
    await this.endWait(errorMs)
    deadlines.allowUntil(this.now + errorMs)
    await this.work(errorMs)
    deadlines.keepTimes(this.now + Math.abs(errorMs))
    await this.interrupt(deployment.rng.pick(['none', 'reboot']), 0, 0)
    await this.work(0)
    await this.endWait(0)
  }

  private async interrupt(stop: Stop, downtimeMs: number, errorMs: number): Promise<void> {
    const { deployment, nodes } = this
    deployment.count(`clocks: ${stop}`)
    // A write in the last moment before a jump may count as one after it.
    await deployment.clock.sleep(3000)
    await Promise.all(
      nodes.map(async node => {
        if (stop === 'restart') await deployment.stop(node, 'SIGTERM')
        if (stop === 'reboot' || stop === 'replace')
          await deployment.powerOff(node, stop === 'replace')
      }),
    )
    deployment.print(`${downtimeMs / dayMs} days pass`)
    this.downtimeMs += downtimeMs
    if (stop === 'restart' || stop === 'suspend') this.uptimeMs += downtimeMs
    this.setError(nodes, errorMs)
    await this.start(nodes)
  }

  /** Clients use the cluster while its time is `errorMs` ahead. */
  private async work(errorMs: number): Promise<void> {
    const { deadlines } = this
    await this.settle()
    await deadlines.checkTime(errorMs)
    await deadlines.add()
    await deadlines.checkSizeLimit()
    await deadlines.checkKept(errorMs)
    if (errorMs !== 0) deadlines.keepTimes(this.now + Math.abs(errorMs), 'result')
  }

  private async correct(): Promise<void> {
    const { deployment } = this
    for (const node of this.errors.keys()) {
      this.errors.delete(node)
      deployment.print(`the clock of ${node} is right`)
      if (deployment.rng.chance(0.3)) await deployment.stop(node, 'SIGTERM')
      await this.start([node])
      await deployment.clock.latency(2000)
    }
  }

  private async endWait(errorMs: number): Promise<void> {
    const { deadlines, deployment } = this
    const isConfirmed = deployment.rng.chance(0.5)
    deployment.count(isConfirmed ? 'clocks: a confirmation' : 'clocks: a day passes')
    const time = Math.floor(this.now + errorMs)
    if (isConfirmed) await deadlines.send('confirmTime', { time }, ['CONFLICT'])
    else await this.interrupt('restart', dayMs, errorMs)
    await this.settle()
    const codes = this.nodes.flatMap(node => deployment.findingCodes(node))
    check(!codes.includes('CLOCK_JUMP_WAIT'), 'the wait has not ended')
  }

  /** Each broker checks its clock once a second. */
  private settle(): Promise<void> {
    return this.deployment.clock.sleep(4000)
  }

  private setError(nodes: readonly string[], errorMs: number): void {
    this.deployment.print(`the clocks of ${nodes.join()} are ${errorMs / dayMs} days ahead`)
    for (const node of nodes) this.errors.set(node, errorMs)
  }

  private async start(nodes: readonly string[]): Promise<void> {
    for (const node of nodes) this.deployment.start(node, this.nodes)
    for (const node of nodes) await this.deadlines.send('ping', {}, [], node)
  }
}
