// A cluster member that is upgraded from the previous release's feature level, while the brokers run.
//
// Checks that a command is rejected exactly while the member could not read it, that the finalized level follows the
// member's and never passes it, and that replaying the log across all levels results in the same state.

import { applications } from '../../broker/applications/index.ts'
import type { Broker } from '../../broker/broker.ts'
import type { Command } from '../../broker/core/state/commands.ts'
import { parseEntry } from '../../broker/core/state/entry/entry.ts'
import {
  featureLevel,
  minimumLevel,
  type NodeLevel,
} from '../../broker/core/state/feature-level.ts'
import { StateMachine } from '../../broker/core/state/state-machine.ts'
import { MemoryStore } from '../../broker/core/state/store/memory-store.ts'
import { lsn } from '../../loglets/contract.ts'
import type { VirtualLog } from '../../loglets/virtual-log/virtual-log.ts'
import { proposeErrors } from './expected-errors.ts'
import type { GroupClientsOptions } from './group-clients.ts'
import { InvariantError } from './log-model.ts'

const node = 'old'
const missingTopic = 1_000_000

/** Commands without effect on the other clients. The levels are literals, to be independent of the code under test. */
const probes: readonly (readonly [level: number, command: Command, rejection?: string])[] = [
  [34, { type: 'retain', partitions: [[missingTopic, 0]], ms: -1, bytes: -1, batchesMax: 1 }],
  [34, { type: 'finishRestore', restore: 'missing', topics: 1 }, 'RESTORE_INCOMPLETE'],
  [35, { type: 'finishRestore', restore: 'missing', topics: 1, jumps: 2 }, 'RESTORE_INCOMPLETE'],
  [35, { type: 'retain', partitions: [[missingTopic, 0, 0]], ms: -1, bytes: -1, batchesMax: 1 }],
]

export class RollingUpgrade {
  private readonly options: GroupClientsOptions
  private level: number = minimumLevel
  private isStopping = false
  private hasReplayed = false

  constructor(options: GroupClientsOptions) {
    this.options = options
  }

  /** For `BrokerOptions.members`. */
  readonly members = (): readonly NodeLevel[] => [{ node, level: this.level }]

  async run(): Promise<void> {
    await Promise.all([this.upgrade(), this.probe()])
  }

  isDone(broker: Broker): boolean {
    return broker.levels.finalized === featureLevel
  }

  stop(): void {
    this.isStopping = true
  }

  /** Replays the log once, unless it is trimmed. */
  async readBack(broker: Broker): Promise<void> {
    if (this.hasReplayed) return
    this.hasReplayed = true
    const { applied, hash } = broker.stateHash()
    const states = applications.flatMap(({ state }) => state ?? [])
    const machine = new StateMachine(new MemoryStore(), states)
    while (machine.applied < applied) {
      for (const item of await logOf(broker).readNext(
        lsn(machine.applied),
        lsn(applied),
        1 << 20,
      )) {
        if (item.kind === 'entry') machine.apply(item.lsn, parseEntry(item.bytes))
        else if (item.gap === 'trimmed') return
        else machine.skip(item.from, item.to)
      }
    }
    if (machine.digest() !== hash) throw new InvariantError(`the replay differs at ${applied}`)
    this.options.reached('replayed all levels')
  }

  private async upgrade(): Promise<void> {
    for (; this.level < featureLevel; this.level++) await this.options.driver.latency(1500)
  }

  private async probe(): Promise<void> {
    const { driver, firstClient, use, world } = this.options
    while (!this.isStopping) {
      await use(firstClient + 1 + world.rng.int(3), broker => this.probeOnce(broker))
      await driver.latency(80)
    }
  }

  private async probeOnce(broker: Broker): Promise<true> {
    const { reached, strict, world } = this.options
    const { finalized } = broker.levels
    if (finalized > this.level) {
      throw new InvariantError(`level ${finalized} is finalized, but a member is at ${this.level}`)
    }
    reached(`at level ${finalized}`)
    const [needed, command, rejection] = world.rng.pick(probes)
    const isGated = needed > finalized
    // A full disk is reported before the level is checked.
    const codes = isGated ? ['UNSUPPORTED_VERSION', 'STORAGE_FULL', 'THROTTLED'] : proposeErrors
    const decision = await strict.call(`level ${needed}`, codes, () => broker.propose(command))
    if (decision === undefined) return true
    if (isGated) throw new InvariantError(`${command.type} was logged before level ${needed}`)
    if (!decision.ok) strict.expect('probe', rejection === undefined ? [] : [rejection], decision)
    return true
  }
}

function logOf(broker: Broker): VirtualLog {
  return broker['engine'].options.log
}
