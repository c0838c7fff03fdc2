// A state machine with one consumer group `g` and one broker session. Each call is a log entry.

import type { Command, Decision } from '../../../../broker/core/state/commands.ts'
import type { Assignor, Group } from '../../../../broker/core/state/groups/group.ts'
import { StateMachine } from '../../../../broker/core/state/state-machine.ts'
import { MemoryStore } from '../../../../broker/core/state/store/memory-store.ts'

export class GroupWorld {
  readonly store = new MemoryStore()
  machine = new StateMachine(this.store)
  /** The broker's clock, ms. */
  stamp = 1000
  private sequence = 0

  constructor() {
    this.apply(-1, 0, [{ type: 'open', node: 'n', incarnation: 'i' }])
  }

  get group(): Group | undefined {
    return this.machine.groups.registry.byName.get('g')
  }

  run(...commands: readonly Command[]): readonly Decision[] {
    return this.apply(0, this.sequence++, commands)
  }

  /** Applies the commands as one entry with a single rebalance. */
  together(commands: readonly Command[]): readonly Decision[] {
    return this.apply(0, this.sequence++, commands, true)
  }

  joining(
    memberId: string,
    more: {
      readonly topics?: readonly string[]
      readonly pattern?: string
      readonly assignor?: Assignor
    } = {},
  ): Command {
    const { topics = ['t'], assignor = 'sticky', ...pattern } = more
    return {
      type: 'joinGroup',
      group: 'g',
      memberId,
      topics,
      ...pattern,
      assignor,
      sessionTimeoutMs: 1000,
      rebalanceTimeoutMs: 5000,
    }
  }

  /** The command with which the member releases all its revoked partitions. */
  releasing(memberId: string): Command {
    const partitions = [...(this.group?.claims.values() ?? [])]
      .filter(({ owner, target }) => owner === memberId && target !== memberId)
      .map(({ topicId, partition, generation }) => [topicId, partition, generation] as const)
    return { type: 'releasePartitions', group: 'g', memberId, partitions }
  }

  /** Restarts the broker from its store. */
  async restart(): Promise<void> {
    const changes = this.machine.takeChanges()
    await this.store.commit(changes.ops)
    changes.done()
    this.machine = new StateMachine(this.store)
  }

  private apply(
    session: number,
    sequence: number,
    commands: readonly Command[],
    together = false,
  ): readonly Decision[] {
    const entry = {
      header: { session, sequence, stamp: this.stamp, together },
      bytes: 0,
      head: [],
      commands: commands.map(command => ({ command, batchStarts: [0] })),
    }
    return this.machine.apply(this.machine.applied, entry).applied[0]?.decisions ?? []
  }
}
