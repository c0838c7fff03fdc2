// For each flag of apply, the commands whose effect depends on it.

import type {
  JobAction,
  JobPublishCommand,
} from '../../../broker/applications/jobs/state/commands.ts'
import { jobState } from '../../../broker/applications/jobs/state/machine.ts'
import { zookeeperState } from '../../../broker/applications/zookeeper/state/machine.ts'
import { commandOf } from '../../../broker/core/state/application.ts'
import type { ApplyFlag } from '../../../broker/core/state/apply-flags.ts'
import type { Command, PartitionBatch } from '../../../broker/core/state/commands.ts'
import { ackTypes } from '../../../broker/core/state/share/commands.ts'
import { encodeBatch, readBatchHeader } from '../../../wire/batches/batch.ts'

/** A log with one session, which was opened at position 0. */
export interface ScenarioLog {
  /** The clock of the broker that appends, ms. */
  stamp: number
  /** Appends one entry for each command. */
  append(...commands: readonly Command[]): void
  /** Appends the session's last sequence number again. */
  appendDuplicate(): void
  openSession(node: string): void
  losePosition(): void
}

type Config = Readonly<Record<string, string>>

const batch = encodeBatch([{ value: 'v' }], { now: 1 })
const recordIn = (topicId: number): PartitionBatch => ({
  topicId,
  partition: 0,
  batch,
  header: readBatchHeader(batch),
})
const produce: Command = { type: 'produce', ...recordIn(1) }
const trim = { type: 'deleteRecords', topicId: 1, partition: 0, before: 1 } satisfies Command

function createTopic(config: Config = {}, partitions = 1, topic = 't'): Command {
  return { type: 'createTopic', topic, partitions, config, ifNotExists: false }
}

/** Restores empty topics. */
function restore(topics: readonly string[], config: Config = {}): readonly Command[] {
  const empty = {
    restore: 'r',
    config,
    createdAt: 1,
    epochs: [[1, []]],
    ranges: new Uint8Array(16),
  } as const
  return [
    ...topics.map((topic, index): Command => ({ type: 'restoreTopic', index, topic, ...empty })),
    { type: 'finishRestore', restore: 'r', topics: topics.length },
  ]
}

const timeouts = { sessionTimeoutMs: 10_000, rebalanceTimeoutMs: 10_000 }

function join(memberId: string, more: { group?: string; readsAtOnce?: true } = {}): Command {
  return {
    type: 'joinGroup',
    group: 'g',
    memberId,
    topics: ['t'],
    assignor: 'sticky',
    ...timeouts,
    ...more,
  }
}

/** Version 0 of Kafka's ConsumerProtocolSubscription, with the topic `t`. */
const subscription = Uint8Array.fromHex('000000000001000174ffffffff')
const classicGroup: Command = {
  type: 'arrangeClassicGroup',
  group: 'g',
  term: 0,
  generation: 1,
  protocolType: 'consumer',
  protocol: 'range',
  leader: 'k',
  members: [['k', null, 'client', 'host', 10_000, 10_000, subscription, new Uint8Array()]],
}

const producer = { transactionalId: 'x', producerId: 1, producerEpoch: 0 }
const initTransactions = {
  type: 'initTransactions',
  transactionalId: 'x',
  timeoutMs: 1000,
} as const

const worker = { group: 't.workers', memberId: 'w' }
const openWorkers: Command = {
  type: 'openShareGroup',
  group: worker.group,
  topics: [1],
  reset: 'earliest',
  deliveryCountLimit: 5,
  keepsDead: false,
}
const acquire = {
  type: 'acquireRecords',
  ...worker,
  partitions: [[1, 0]],
  maxRecords: 10,
  maxBytes: 1 << 20,
  lockMs: 30_000,
  isolation: 'skipSuspects',
} as const

const createQueue = (config: Config = {}): Command =>
  createTopic({ 'logloom.jobs': 'true', ...config })
const createFailed = createTopic({ 'logloom.jobs': 'failed' }, 1, 't.failed')

/** A publish whose action may append `owned`. */
function publishJobs(
  command: JobPublishCommand,
  owned: readonly PartitionBatch[] = [],
  others: readonly PartitionBatch[] = [],
): Extract<Command, { type: 'publish' }> {
  const { code, payload } = commandOf(jobState, command)
  const action = { code, payload, batches: owned.length }
  return { type: 'publish', batches: [...others, ...owned], expect: [], action }
}

const changeJob = (action: JobAction, owned?: readonly PartitionBatch[]): Command =>
  publishJobs({ type: 'changeJobs', actions: [action] }, owned)

const job = { topicId: 1, id: 'a' }
const schedule = { id: job.id, value: Uint8Array.of(1), headers: [] }
const addJob = changeJob({ type: 'append', ...job, keepMs: 1000 }, [recordIn(1)])
const cancelJob = changeJob({ type: 'cancel', ...job })
const replacement = {
  type: 'replace',
  topicId: 1,
  dueAt: 1e9,
  isDue: false,
  keepMs: 1000,
  schedule,
} as const
const failure = {
  type: 'fail',
  ...job,
  position: { partition: 0, offset: 0 },
  error: 'e',
  deadLetter: 0,
} as const
const failJob: Command = {
  ...publishJobs({ type: 'changeJobs', actions: [failure] }, [], [recordIn(2)]),
  ack: { ...worker, acks: [[1, 0, 0, 1, ackTypes.reject, 0]] },
}

export const scenarios: Readonly<Record<ApplyFlag, (log: ScenarioLog) => void>> = {
  recordsTransactionEnds: log =>
    log.append(
      createTopic(),
      initTransactions,
      { type: 'addToTransaction', ...producer, partitions: [[1, 0]], groups: [] },
      { type: 'endTransaction', ...producer, commits: true, transaction: 1, bumps: false },
    ),
  servesBothProtocols: log =>
    log.append(createTopic(), join('a'), {
      type: 'deleteOffsets',
      group: 'g',
      term: 0,
      partitions: [[1, 0]],
    }),
  tracksMemberEpochs: log =>
    log.append(
      createTopic({}, 4),
      join('a', { readsAtOnce: true }),
      join('b', { readsAtOnce: true }),
    ),
  marksUnexpectedLosses(log) {
    log.append(createTopic(), produce)
    log.losePosition()
  },
  hashesErrorDetails: log => log.append(createTopic(), createTopic()),
  runsTopicHooks: log =>
    log.append(createTopic({ 'logloom.table': 'true', 'cleanup.policy': 'delete' })),
  migratesGroups: log => log.append(createTopic(), classicGroup, join('a')),
  keepsLowestPartitions: log => log.append(createTopic({}, 4), join('a'), join('b')),
  reportsLosses(log) {
    const session = { session: 1, isNew: true, passwordHash: new Uint8Array(32), timeoutMs: 10_000 }
    log.append(commandOf(zookeeperState, { type: 'zkAttach', ...session }))
    log.losePosition()
  },
  countsExpired: log => log.append(createTopic(), openWorkers, produce, produce, trim, acquire),
  enforcesJobTopics: log => log.append(createQueue(), produce, trim),
  ticksAtOpen(log) {
    log.append(createTopic())
    log.stamp -= 500
    log.openSession('other')
  },
  ignoresDuplicateStamps(log) {
    log.append(createTopic())
    log.stamp += 60_000
    log.appendDuplicate()
    log.stamp -= 60_000
    log.append(produce)
  },
  replacesExhaustedProducers(log) {
    const last = { ...producer, producerEpoch: 32_766 }
    const restored = { id: 1, epoch: last.producerEpoch - 2, transactionalId: 'x' }
    log.append(
      createTopic(),
      { type: 'restoreState', restore: 'r', producers: [restored], nextProducerId: 2 },
      initTransactions,
      { type: 'addToTransaction', ...last, partitions: [[1, 0]], groups: [] },
      { type: 'abortTransaction', transactionalId: 'x', transaction: 1, isOverdue: false },
      { ...initTransactions, ...last },
    )
  },
  reservesGroups: log => log.append(createQueue(), join('a', { group: worker.group })),
  hashesJobKeysAsText: log => log.append(createQueue(), addJob),
  infersJobStart: log => log.append(createQueue(), openWorkers, addJob, acquire, cancelJob),
  tracksLastRun(log) {
    const repeating = { ...schedule, repeat: { everyMs: 1000 } }
    const jobs = [{ dueAt: 1, sequence: 0, nextAt: 1001 }]
    log.append(
      createQueue(),
      changeJob({ type: 'repeat', topicId: 1, dueAt: 1, keepMs: 1000, schedule: repeating }),
      publishJobs({ type: 'deliverJobs', topicId: 1, jobs }, [recordIn(1)]),
    )
  },
  keepsQueuedJobs: log => log.append(createQueue(), addJob),
  limitsJobDeliveries: log =>
    log.append(
      createQueue({ 'logloom.jobs.concurrency': '1' }),
      openWorkers,
      produce,
      produce,
      acquire,
    ),
  skipsCancelledJobs: log => log.append(createQueue(), openWorkers, addJob, cancelJob, acquire),
  keepsWorkersGroup(log) {
    log.append(createQueue(), openWorkers)
    log.stamp += 60_000
    log.append({ type: 'sweepShareGroups', groups: [worker.group], retentionMs: 1000 })
  },
  failsRestoredPipes: log =>
    log.append(
      ...restore(['/stream/s'], { 'logloom.stream': 'open', 'logloom.stream.piped': 'true' }),
    ),
  forgetsFormerProducer(log) {
    const resume = { ...initTransactions, ...producer }
    log.append(initTransactions, resume, { type: 'initProducer', transactionalId: 'x' }, resume)
  },
  resolvesFailureAfterClockJump(log) {
    log.append(createQueue(), openWorkers)
    const time = log.stamp
    log.stamp += 3_600_000
    log.append(createFailed)
    log.stamp = time
    log.append(
      { type: 'correctTime', epoch: 0, time, jump: { toleranceMs: 1000, isDowntime: false } },
      addJob,
      acquire,
      failJob,
      changeJob(replacement),
    )
  },
  storesSkippedJobs: log => log.append(createQueue(), openWorkers, addJob, cancelJob, acquire),
  storesFailedRecord: log =>
    log.append(createQueue(), createFailed, openWorkers, addJob, acquire, failJob),
  cancelsKeptJobs(log) {
    const start = log.stamp
    const debounce = (now: number): Command =>
      changeJob({ ...replacement, burst: { now, maxDelayMs: 100 } }, [recordIn(1)])
    log.append(
      createQueue(),
      openWorkers,
      debounce(start),
      debounce(start + 200),
      debounce(start + 210),
      cancelJob,
    )
  },
  restoresReplayTopics: log => log.append(...restore(['t', 't/replay.1'])),
  fencesGroupsAtRestore: log => log.append(classicGroup, ...restore(['t'])),
  marksKafkaShareGroups(log) {
    const kafka = { wholeBatches: false, locksMax: 100, uncommitted: false }
    log.append(createTopic(), openWorkers, produce, { ...acquire, kafka })
  },
  storesDeletionState: log => log.append(createTopic(), produce, trim),
  tracksRestoreActivity: log => log.append(...restore(['t']).slice(0, -1)),
  isolatesCopies: log =>
    log.append(
      { ...join('m'), topics: [], pattern: 't.*' } as Command,
      ...restore(['t'], { 'logloom.copy.of': 'original' }),
      openWorkers,
    ),
  recordsUndoDetails(log) {
    const event = { kind: 'trimTopic' } as const
    log.append(
      createTopic(),
      produce,
      produce,
      produce,
      { ...trim, event },
      { ...trim, before: 2, event },
      { type: 'deleteTopic', topicId: 1, event: { kind: 'deleteTopic' } },
    )
  },
}
