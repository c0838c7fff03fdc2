// The rules of apply that have changed between releases. An entry is always applied by the rules of the feature level
// that the log had at its position, because old entries are replayed: after a crash, on a node that lags, from a
// checkpoint, a mirror or a bucket, and for undo. So a flag is never removed, and its level never changes.
//
// Apply reads these flags, and never the level. Each flag has a recorded log in test/fixtures/apply-flags, whose replay
// fails if the flag is flipped.

/** The level of a log without a `finalizeLevel` command: that of release 0.2.0. */
export const baseLevel = 11

/** The level from which each flag is set. */
export const applyFlagLevels = {
  /** The end of each transaction leaves a row, for reads as of a log position. */
  recordsTransactionEnds: 12,
  /** Kafka's commands to commit and delete offsets also work in groups that the broker assigns. */
  servesBothProtocols: 12,
  /** Kafka's members of such groups have epochs (groups/member-epoch.ts). */
  tracksMemberEpochs: 12,
  /** The index tells the jump of an unreadable range from that of a power cut (topics/lost-ranges.ts). */
  marksUnexpectedLosses: 12,
  /** The state hash covers the details of a rejection. At no level does it cover the message. */
  hashesErrorDetails: 13,
  /** Applications own topics, and can reject changes to them. */
  runsTopicHooks: 17,
  /** A running group can change between Kafka's two protocols. */
  migratesGroups: 18,
  /** With the sticky assignor, a member gives up its highest partitions first. */
  keepsLowestPartitions: 18,
  /** Applications are told about lost log positions. */
  reportsLosses: 20,
  /** A share group counts and reports the records that were trimmed before it finished them. */
  countsExpired: 22,
  /** The setting of a job topic protects its records and its workers' group, and can pause them. */
  enforcesJobTopics: 22,
  /** Log time advances with each new session. */
  ticksAtOpen: 24,
  /** The stamp of a duplicate entry does not count: it may be from before a correction of the time. */
  ignoresDuplicateStamps: 24,
  /** A transactional producer that resumes after its last epoch gets a new id. */
  replacesExhaustedProducers: 24,
  /** A consumer group cannot take the name that an application has reserved for a share group. */
  reservesGroups: 25,
  /** The keys of jobs enter the state hash as text, which is cheaper. */
  hashesJobKeysAsText: 25,
  /** A job's lock shows that it may have started, without a report from its worker. */
  infersJobStart: 25,
  /** A schedule remembers the record of its last run. */
  tracksLastRun: 25,
  /** The row of a queued job has no entry in the index of expiry times. */
  keepsQueuedJobs: 25,
  /** The concurrency and rate limits of a job topic apply to deliveries. */
  limitsJobDeliveries: 25,
  /** A cancelled job is not delivered. */
  skipsCancelledJobs: 25,
  /** The workers' group of a queue without a topic of failed jobs does not expire either. */
  keepsWorkersGroup: 25,
  /** A restored stream fails if a pipe was writing to it. */
  failsRestoredPipes: 26,
  /** A client that takes over a transactional id ends the fenced client's right to resume. */
  forgetsFormerProducer: 29,
  /** A replaced job's failure is also resolved if the clock was ahead when its topic was created. */
  resolvesFailureAfterClockJump: 30,
  /** A job that has left its queue does not run after a reset of the workers' group. */
  storesSkippedJobs: 31,
  /** The row of a failed job names its record in the queue. */
  storesFailedRecord: 31,
  /** The record of a replaced job, which `maxDelayMs` has kept in the queue, is cancelled with its successor. */
  cancelsKeptJobs: 31,
  /** A restore accepts the replay topics of consumer groups. */
  restoresReplayTopics: 33,
  /** A restore fences the classic groups that subscribe to its topics. */
  fencesGroupsAtRestore: 34,
  /** A share group remembers whether its latest records went to a Kafka client. */
  marksKafkaShareGroups: 35,
  /** The state has the position of the last deletion, and the retention times that brokers have chosen. */
  storesDeletionState: 35,
  /** An event has what an undo in place needs, and a second trim of a partition is an event of its own. */
  recordsUndoDetails: 36,
  /** A pattern does not match a copy, and a group remembers the copies that it has used (topics/copies.ts). */
  isolatesCopies: 36,
  /** A hidden topic has the time of its client's latest request (restore/activity.ts). */
  tracksRestoreActivity: 36,
}

export type ApplyFlag = keyof typeof applyFlagLevels
export type ApplyFlags = Readonly<Record<ApplyFlag, boolean>>

export function applyFlagsAt(level: number): ApplyFlags {
  const flags = Object.entries(applyFlagLevels).map(([name, from]) => [name, level >= from])
  return Object.fromEntries(flags) as ApplyFlags
}
