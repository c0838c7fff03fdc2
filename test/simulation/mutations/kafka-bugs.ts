// Planted bugs in Kafka's batches, transactions and groups.

import type { PlantedBug } from './bugs.ts'

const recoveryModel = {
  scenario: 'kafka',
  test: 'test/broker/core/state/recovery/producers-model.test.ts',
} as const

export const kafkaBugs: readonly PlantedBug[] = [
  {
    name: 'kafka recovery: the rest of an aborted transaction commits',
    file: 'broker/core/state/transactions/transaction-machine.ts',
    find: `this.deps.producers.interrupt()`,
    replace: ``,
    ...recoveryModel,
  },
  {
    name: 'kafka recovery: the commit of a lost transaction is confirmed',
    file: 'broker/core/state/transactions/transaction-machine.ts',
    find: `if (commits) return this.rejectInterrupted(command, named)`,
    replace: `if (commits && !bumps && known?.state === 'committed') return accepted(context)
      if (commits) return this.rejectInterrupted(command, named)`,
    ...recoveryModel,
  },
  {
    name: 'kafka recovery: a surviving commit is reported as aborted',
    file: 'broker/core/state/transactions/transaction-machine.ts',
    find: `mayBeRetry ? unknownAfterRecovery()`,
    replace: `false ? unknownAfterRecovery()`,
    ...recoveryModel,
  },
  {
    name: 'kafka recovery: a lost epoch is issued again',
    file: 'broker/core/state/transactions/transaction-machine.ts',
    find: `producer.recovery === undefined && `,
    replace: ``,
    ...recoveryModel,
  },
  {
    name: 'kafka recovery: a reused sequence number counts as a duplicate',
    file: 'broker/core/state/producers/producers.ts',
    find: `this.lanes.delete(producer.id)`,
    replace: ``,
    ...recoveryModel,
  },
  {
    name: 'kafka recovery: a replaced producer is not fenced',
    file: 'broker/core/state/producers/producers.ts',
    find: `if (recovery !== undefined || this.hasJumped(producer))`,
    replace: `if (false)`,
    ...recoveryModel,
  },
  {
    name: 'kafka recovery: an idempotent producer cannot continue',
    file: 'broker/core/state/producers/producers.ts',
    find: `!isAhead || lane.lastLsn >= this.history.recoveredAt`,
    replace: `true`,
    ...recoveryModel,
  },
  {
    name: 'kafka batches: a resent batch is appended again',
    file: 'broker/core/state/producers/producers.ts',
    find: `if (recorded?.ok === true) return { ...recorded, duplicate: true }`,
    replace: `if (recorded?.ok === true) return decide()`,
    scenario: 'kafka',
  },
  {
    name: 'kafka transactions: aborted records are not hidden',
    file: 'broker/core/state/transactions/transaction-machine.ts',
    find: `if (!commits && partition.start < partition.next)`,
    replace: `if (false)`,
    scenario: 'kafka',
  },
  {
    name: 'kafka transactions: an abort commits the offsets',
    file: 'broker/core/state/transactions/transaction-machine.ts',
    find: `commits ? [...transaction.commits] : []`,
    replace: `[...transaction.commits]`,
    scenario: 'kafka',
  },
  {
    name: 'kafka transactions: they never time out',
    file: 'broker/core/maintenance/sweeps.ts',
    find: `deadlineOf(each) <= time`,
    replace: `false`,
    scenario: 'kafka',
  },
  {
    name: 'kafka share groups: acknowledgments are not proposed',
    file: 'broker/kafka/share/exchange.ts',
    find: `proposeAcks(context, this.session, runs)`,
    replace: `proposeAcks(context, this.session, [])`,
    scenario: 'kafka',
  },
  {
    name: 'kafka classic groups: a follower gets its previous assignment',
    file: 'broker/kafka/groups/classic-group.ts',
    find: `if (this.state === 'Stable') return this.syncResponse(member)`,
    replace: `if (this.state === 'Stable' || member.id !== this.leader) return this.syncResponse(member)`,
    scenario: 'kafka-groups',
  },
  {
    name: 'kafka coordinator: a member that times out on a full disk keeps its partitions',
    file: 'broker/kafka/groups/member-sessions.ts',
    find: `isNeeded: isCurrent,`,
    replace: `isNeeded: () => false,`,
    scenario: 'kafka-groups',
  },
  {
    name: 'kafka coordinator: a classic group that empties on a full disk keeps its members',
    file: 'broker/kafka/groups/coordinator.ts',
    find: `this.storeEmpty(group, command)`,
    replace: `this.store(group, command)`,
    scenario: 'kafka-groups',
  },
]
