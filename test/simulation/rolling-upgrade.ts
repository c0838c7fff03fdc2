// A cluster member that is upgraded from the first feature level to the current one, while the brokers run. Up to
// `baseLevel` it announces its level in a session on the log, and from then on through the cluster's membership.
//
// Checks that a command is rejected exactly while the member could not read it, that the finalized level follows the
// member's and never passes it, and that replaying the log across all levels results in the same state.

import { applications } from '../../broker/applications/index.ts'
import { jobState } from '../../broker/applications/jobs/state/machine.ts'
import { leaseState } from '../../broker/applications/leases/state/lease-machine.ts'
import { zookeeperState } from '../../broker/applications/zookeeper/state/machine.ts'
import type { Broker } from '../../broker/broker.ts'
import { commandOf } from '../../broker/core/state/application.ts'
import type { Command } from '../../broker/core/state/commands.ts'
import { encodeEntry, parseEntry } from '../../broker/core/state/entry/entry.ts'
import {
  baseLevel,
  featureLevel,
  firstFeatureLevel,
  type NodeLevel,
} from '../../broker/core/state/feature-level.ts'
import { StateMachine } from '../../broker/core/state/state-machine.ts'
import { MemoryStore } from '../../broker/core/state/store/memory-store.ts'
import { lsn } from '../../loglets/contract.ts'
import type { VirtualLog } from '../../loglets/virtual-log/virtual-log.ts'
import { appendErrors, expectAppendError, proposeErrors } from './expected-errors.ts'
import type { GroupClientsOptions } from './group-clients.ts'
import { machineOf } from './keyed-client.ts'
import { InvariantError } from './log-model.ts'

const node = 'old'
const missingTopic = 1_000_000

/** Commands without effect on the other clients. The levels are literals, to be independent of the code under test. */
const probes: readonly (readonly [level: number, command: Command, rejection?: string])[] = [
  [2, { type: 'relocate', moves: [] }],
  [3, { type: 'addPartitions', topicId: missingTopic, partitions: 2, config: {} }, 'UNKNOWN_TOPIC'],
  [4, { type: 'sweepShareGroups', groups: [], retentionMs: 0 }],
  [5, { type: 'revokeToken', id: 'missing' }, 'UNKNOWN_TOKEN'],
  [6, { type: 'finishRestore', restore: 'missing', topics: 1 }, 'RESTORE_INCOMPLETE'],
  [10, { type: 'alterTopic', topicId: missingTopic, config: {}, unset: [] }, 'UNKNOWN_TOPIC'],
  [12, { type: 'retain', partitions: [], ms: -1, bytes: -1, batchesMax: 1 }],
  [17, commandOf(leaseState, { type: 'renewLeases', ids: [] })],
  [18, { type: 'deleteGroup', group: 'g'.repeat(300) }, 'UNKNOWN_GROUP'],
  [20, commandOf(zookeeperState, { type: 'zkSweep' })],
  [22, commandOf(jobState, { type: 'expireJobs', topicId: missingTopic })],
  [23, { type: 'revokeSubject', minter: 'User:probe', subject: 'probe', time: 1, keepMs: 1 }],
  [25, commandOf(jobState, { type: 'skipJobs', topicId: missingTopic, partition: 0, before: 0 })],
  [35, { type: 'retain', partitions: [[missingTopic, 0, 0]], ms: -1, bytes: -1, batchesMax: 1 }],
]

export class RollingUpgrade {
  private readonly options: GroupClientsOptions
  private level: number = firstFeatureLevel
  private isStopping = false
  private hasReplayed = false

  constructor(options: GroupClientsOptions) {
    this.options = options
  }

  /** For `BrokerOptions.members`. */
  readonly members = (): readonly NodeLevel[] => [{ node, level: this.level }]

  /** Whether the broker allows all commands up to `baseLevel`, now and later. */
  hasBaseLevel(broker: Broker): boolean {
    return this.level >= baseLevel && sessionLevel(broker) >= baseLevel
  }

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
    const { driver, world } = this.options
    const { rng } = world
    const session = await this.append(-1, 0, { type: 'open', node, incarnation: '1' })
    let sequence = 0
    while (this.level < baseLevel) {
      await driver.latency(40)
      this.level = Math.min(baseLevel, this.level + 1 + rng.int(4))
      await this.append(session, sequence++, { type: 'stamp', level: this.level })
    }
    // Otherwise it could be the maintenance leader until its session times out.
    await this.append(session, sequence, { type: 'expire', session, next: sequence })
    while (this.level < featureLevel) {
      await driver.latency(600)
      // The newest levels are never skipped.
      const nextMax = Math.max(this.level + 1, featureLevel - 2)
      this.level = Math.min(nextMax, this.level + 1 + rng.int(4))
    }
  }

  /** Appends an entry of the member's session through any node. @returns its position */
  private async append(session: number, sequence: number, command: Command): Promise<number> {
    const { driver, firstClient, strict, use } = this.options
    const { buffers } = encodeEntry({ session, sequence, stamp: Math.floor(driver.wall()) }, [
      command,
    ])
    for (;;) {
      const appended = await use(firstClient, broker =>
        logOf(broker)
          .append(buffers)
          .catch(error => expectAppendError(strict, appendErrors, error)),
      )
      if (appended !== undefined) return appended.lsn
      await driver.sleep(10)
    }
  }

  private async probe(): Promise<void> {
    const { driver, firstClient, use, world } = this.options
    while (!this.isStopping) {
      await use(firstClient + 1 + world.rng.int(3), broker => this.probeOnce(broker))
      await driver.latency(this.level < baseLevel ? 5 : 80)
    }
  }

  private async probeOnce(broker: Broker): Promise<true> {
    const { reached, strict, world } = this.options
    const { finalized } = broker.levels
    if (finalized > Math.max(baseLevel, this.level)) {
      throw new InvariantError(`level ${finalized} is finalized, but a member is at ${this.level}`)
    }
    reached(`at level ${Math.min(finalized, sessionLevel(broker))}`)
    const [needed, command, rejection] = world.rng.pick(probes)
    const isGated = needed > (needed > baseLevel ? finalized : sessionLevel(broker))
    // A full disk is reported before the level is checked.
    const codes = isGated ? ['UNSUPPORTED_VERSION', 'STORAGE_FULL', 'THROTTLED'] : proposeErrors
    const decision = await strict.call(`level ${needed}`, codes, () => broker.propose(command))
    if (decision === undefined) return true
    if (isGated) throw new InvariantError(`${command.type} was logged before level ${needed}`)
    if (!decision.ok) strict.expect('probe', rejection === undefined ? [] : [rejection], decision)
    return true
  }
}

/** The lowest level of the live sessions, as far as the broker knows. */
function sessionLevel(broker: Broker): number {
  const sessions = [...machineOf(broker).sessions.live.values()]
  return Math.min(featureLevel, ...sessions.map(({ level }) => level))
}

function logOf(broker: Broker): VirtualLog {
  return broker['engine'].options.log
}
