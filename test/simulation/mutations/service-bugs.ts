// Planted bugs for the scenarios in test/simulation/service/.

import type { PlantedBug } from './bugs.ts'

export const serviceBugs: readonly PlantedBug[] = [
  {
    name: 'service: a position without a read barrier',
    file: 'broker/service/admin/log-admin.ts',
    find: `  await broker.fresh()
  return { position: broker.applied }`,
    replace: `  return { position: broker.applied }`,
    scenario: 'records',
  },
  {
    name: 'service: a fetch reads past its position',
    file: 'broker/service/read/fetch.ts',
    find: `const until = past?.end`,
    replace: `const until = undefined`,
    scenario: 'records',
  },
  {
    name: 'service: a disconnect does not detach the member',
    file: 'broker/service/groups/membership.ts',
    find: `caller.onClosing(() => this.detach())`,
    replace: `caller.onClosing(() => this.end())`,
    scenario: 'groups',
  },
  {
    name: 'service: an admin command loses its producer id',
    file: 'broker/service/propose.ts',
    find: `run({ producer }, prepared)`,
    replace: `run({}, prepared)`,
    scenario: 'admin',
  },
  {
    name: 'service: a deleted ACL does not end subscriptions',
    file: 'broker/gateway/gateway.ts',
    find: `for (const connection of this.connections) connection.reauthorize()`,
    replace: ``,
    scenario: 'admin',
  },
  {
    name: 'snapshot: a hold does not pause cleaning',
    file: 'broker/state/restore/holds.ts',
    find: `if (until > time) return true`,
    replace: `if (until < time) return true`,
    scenario: 'snapshots',
  },
  {
    name: 'snapshot: omits the unfinished records of a queue',
    file: 'broker/snapshot/state-copy.ts',
    find: `state.records.size === 0`,
    replace: `state.records.size >= 0`,
    scenario: 'snapshots',
  },
  {
    name: 'restore: a resumed request appends its batches again',
    file: 'broker/state/restore/restore-machine.ts',
    find: `if (offset < partition.next || to > end) return`,
    replace: `if (to > end) return`,
    scenario: 'snapshots',
  },
  {
    name: 'restore: finishes with missing batches',
    file: 'broker/state/restore/restore-machine.ts',
    find: `if (start === end || next === end) continue`,
    replace: `if (start === end || next <= end) continue`,
    scenario: 'snapshots',
  },
  {
    name: 'jobs: a failed job can be retried twice',
    file: 'broker/applications/jobs/state/machine.ts',
    find: `nextUnresolved(this.store, failedTopicId, offset) !== offset`,
    replace: `offset < 0`,
    scenario: 'jobs',
  },
  {
    name: 'jobs: retention does not wait for the first worker',
    file: 'broker/applications/jobs/state/topic-rules.ts',
    find: `?.topics.has(topic.id) !== true) return 0`,
    replace: `?.topics.has(topic.id) !== true) return Infinity`,
    scenario: 'jobs',
  },
  {
    name: 'jobs: the scheduler appends jobs that are almost due',
    file: 'broker/applications/jobs/scheduler.ts',
    find: `dueKey({ dueAt: now + 1, sequence: 0 })`,
    replace: `dueKey({ dueAt: now + 100, sequence: 0 })`,
    scenario: 'jobs',
  },
  {
    name: 'streams: a retry after the close is rejected',
    file: 'broker/applications/streams/state/stream-machine.ts',
    find: `if (isRetry || isClosedAgain`,
    replace: `if ((isRetry && !isClosedStream(topic)) || isClosedAgain`,
    scenario: 'streams',
  },
  {
    name: 'streams: an append does not restart the TTL',
    file: 'broker/applications/streams/state/stream-machine.ts',
    find: `else this.touch(topic, time)`,
    replace: ``,
    scenario: 'streams',
  },
  {
    name: 'streams: a snapshot does not delay a deletion',
    file: 'broker/applications/streams/state/stream-machine.ts',
    find: `if (this.host.isHeld(time)) {`,
    replace: `if (time < 0) {`,
    scenario: 'streams',
  },
  {
    name: 'streams: a subscription ends before the last value',
    file: 'broker/gateway/partition-stream.ts',
    find: `topic.status === 'closed' && this.next >= this.state.next`,
    replace: `topic.status === 'closed'`,
    scenario: 'streams',
  },
  {
    name: 'streams: a request ignores its topic id',
    file: 'broker/applications/streams/directory.ts',
    find: `topic !== undefined && topic.id === (topicId ?? topic.id)`,
    replace: `topic !== undefined`,
    scenario: 'streams',
  },
  {
    name: 'verifiable: a lagging broker signs an old tree',
    file: 'broker/applications/verifiable/operations.ts',
    find: `looks like a rollback.
    await context.broker.fresh()`,
    replace: `looks like a rollback.`,
    scenario: 'verifiable',
  },
]
