// Crashes and pauses brokers right after the steps of a restore, and delays their trims, so that those race with it.
// It also checks that no live batch is in a part of the log that has been deleted.

import { hasPosition } from '../../../../broker/core/engine/undo/past-log.ts'
import type { ParsedCommand } from '../../../../broker/core/state/commands.ts'
import { machineOf } from '../../keyed-client.ts'
import { check } from '../../service/checks.ts'
import type { ServiceCluster } from '../../service/service-cluster.ts'
import type { ServiceNode } from '../../service/service-node.ts'

const faults = ['leader', 'leader', 'leader', 'any', 'all', 'pause', 'pause'] as const
const trimDelayMs = 2500
const trimWaitMsMax = 8000

export class RestoreFaults {
  private readonly cluster: ServiceCluster
  /** The highest position that any broker has reached. */
  private applied = 0
  private readonly waiting = new Set<{ readonly position: number; readonly resolve: () => void }>()

  constructor(cluster: ServiceCluster) {
    this.cluster = cluster
  }

  observe(node: ServiceNode): void {
    const { rng, world } = this.cluster
    const machine = machineOf(node.broker)
    const apply = machine.apply.bind(machine)
    this.applied = Math.max(this.applied, machine.applied)
    machine.apply = (lsn, entry) => {
      const step = entry.commands.map(({ command }) => stepOf(command)).find(Boolean)
      if (step !== undefined && lsn >= this.applied && rng.chance(chanceAfter(step)))
        world.at(rng.pick([0, 3, 30]) * rng.next(), () => this.inject(step))
      this.applied = Math.max(this.applied, lsn + 1)
      return apply(lsn, entry)
    }
    const { log } = node.broker['engine'].options
    const prefixTrim = log.prefixTrim.bind(log)
    log.prefixTrim = async before => {
      const floorOf = (position: number): number =>
        machine.undo.points.all.findLast(each => each.position <= position)?.floor ?? 0
      const noticed = [...this.waiting].filter(({ position }) => before > floorOf(position))
      for (const { resolve } of noticed) resolve()
      if (noticed.length > 0) await node.process.sleep(trimDelayMs)
      return prefixTrim(before)
    }
  }

  /** Waits until a broker has decided on a trim that the position's restore needs, and delays that trim. */
  async untilTrim(position: number): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>()
    const waiter = { position, resolve }
    this.waiting.add(waiter)
    void promise.then(() => this.cluster.count('noticed a mistake during a trim'))
    await Promise.race([promise, this.cluster.clock.sleep(trimWaitMsMax)])
    this.waiting.delete(waiter)
  }

  /** A broker that lags may not know yet that a batch has died. */
  checkLiveBatches(): void {
    const { machines, nodes } = this.cluster
    const node = nodes.find(({ broker }) => machineOf(broker).applied >= this.applied)
    if (node === undefined) return
    const { topics } = machineOf(node.broker)
    const logs = machines.nodes.flatMap(({ log }) => log ?? [])
    for (const { name, partitions } of topics.byId.values())
      for (const state of partitions)
        for (const { base, length, lsn } of topics.entriesFrom(state, state.start))
          check(
            length === 0 || logs.every(log => hasPosition(log, lsn)),
            `the live batch ${name}[${state.partition}]@${base} is at the trimmed position ${lsn}`,
          )
  }

  private inject(step: string): void {
    const { clock, count, isHealed, machines, nodes, rng } = this.cluster
    const isRunning = nodes.some(({ broker }) => broker.undo.operations.running.length > 0)
    // Another fault starts the nodes that it has crashed.
    if (isHealed || !isRunning || nodes.length < machines.nodes.length) return
    const fault = rng.pick(faults)
    const leader = nodes.find(({ broker }) => broker.isLeader)
    const { name, process } = fault === 'any' ? rng.pick(nodes) : (leader ?? rng.pick(nodes))
    count(`${fault === 'pause' ? 'pause' : 'crash'} after ${step}`)
    if (fault === 'all') machines.cutPower()
    else if (fault === 'pause') {
      // It may continue its attempt while the next leader runs another.
      process.pause()
      void clock.latency(3000).then(() => process.resume())
    } else for (const each of machines.nodes) if (each.id === name) machines.restart(each)
  }
}

/** Appending takes many commands, and starts over after each fault. */
const chanceAfter = (step: string): number => (step === steps.restoreBatches ? 0.03 : 0.12)

function stepOf(command: ParsedCommand): string | undefined {
  if (command.type === 'updateRestore') {
    if (command.fence !== undefined) return 'the fence was set'
    if (command.closesFence) return 'the fence was closed'
    return command.revived && 'the checks'
  }
  return steps[command.type]
}

const steps: Partial<Record<ParsedCommand['type'], string>> = {
  startRestore: 'the start',
  restoreTopic: 'a topic was created',
  indexBatches: 'batches were indexed',
  restoreBatches: 'batches were appended',
  revealTopics: 'the topics were revealed',
}
