// The seeds of each scenario that run for every commit, from seed 1. There are two tables of similar cost, one for each
// of two test workers.

export interface FirstSeeds {
  readonly seeds: number
  /** States that these seeds must reach at least once; a run that never reaches them proves little. */
  readonly states: readonly string[]
}

export type SeedTable = Readonly<Record<string, FirstSeeds>>

/** Run by determinism.long.test.ts. */
export const otherSeeds: SeedTable = {
  log: {
    seeds: 60,
    states: [
      'crash: torn',
      'crash: process only',
      'cas mismatch',
      'append unknown LOGLET_FLAKY',
      'reconfigured installed takeover',
      'gap lost',
    ],
  },
  operator: {
    seeds: 10,
    states: [
      'remove succeeded',
      'removeAtOnce succeeded',
      'disk replaced',
      'the log is full',
      'a client left an isolated node',
      'all replicas found while health is ok',
    ],
  },
  moves: {
    seeds: 65,
    states: [
      'moved true',
      'moved false',
      'copied with a filler marker',
      'move LOGLET_FLAKY',
      'given up true',
      'gap trimmed',
      'crash: torn',
    ],
  },
  broker: {
    seeds: 25,
    states: [
      'crash: torn',
      'produce duplicate',
      'produce unknown',
      'publish conflict',
      'rebuilt',
      'switch',
    ],
  },
  interval: {
    seeds: 30,
    states: [
      'crash: torn',
      'crash: nothing kept',
      'crash: process only',
      'gap lost',
      'produce duplicate',
      'switch',
    ],
  },
  'brokers-interval': {
    seeds: 25,
    states: [
      'same state everywhere',
      'crash: torn',
      'crash: nothing kept',
      'gap lost',
      'fault: majority',
      'produce duplicate',
      'switch',
    ],
  },
  bucket: {
    seeds: 11,
    states: [
      'checkpoints',
      'fault: all disks',
      'incomplete copy rejected',
      'no garbage',
      'trimmed',
    ],
  },
  register: {
    seeds: 100,
    states: [
      'write ok',
      'write lost',
      'members changed',
      'write METASTORE_UNAVAILABLE',
      'fault: all',
      'fault: cut one way',
      'crash: torn',
      'crash: nothing kept',
    ],
  },
  blocks: {
    seeds: 30,
    states: [
      'a copy came too late',
      'append unknown LOGLET_SEALED',
      'append unknown LOGLET_UNAVAILABLE',
      'copied a segment',
      'cas mismatch',
      'crash: torn',
      'fault: pause',
      'gap filler',
      'reconfigured lost-race operator',
      'truncated',
    ],
  },
  'block-loglet': {
    seeds: 60,
    states: [
      'append refused LOGLET_REFUSED',
      'append unknown LOGLET_LOST',
      'append unknown LOGLET_UNAVAILABLE',
      'fault: crash',
      'fault: full store',
      'fault: pause',
      'gap trimmed',
    ],
  },
  zookeeper: {
    seeds: 50,
    states: [
      'fault: no leader',
      'fault: quota',
      'fault: sessions expired',
      'stale read',
      'took effect after the connection was lost',
      'copied a segment',
      'append unknown LOGLET_SEALED',
      'cas mismatch',
      'reconfigured lost-race operator',
      'truncated',
    ],
  },
  cluster: {
    seeds: 50,
    states: [
      'fault: all',
      'fault: cut one way',
      'fault: new disk',
      'fault: pause',
      'fault: flap',
      'fault: fsync',
      'fault: full disk',
      'fault: slow disk',
      'node ended by its disk',
      'crash: torn',
      'cas mismatch',
      'append unknown LOGLET_SEALED',
      'append unknown LOGLET_UNAVAILABLE',
      'reconfigured installed failure',
      'reconfigured installed takeover',
      'reconfigured lost-race failure',
      'gap filler',
      'truncated',
    ],
  },
  upgrade: {
    seeds: 10,
    states: [
      'at level 1',
      'at level 11',
      'at level 22',
      'level 2 UNSUPPORTED_VERSION',
      'level 20 UNSUPPORTED_VERSION',
      'replayed all levels',
      'checkpoint checked',
      'crash: torn',
    ],
  },
  records: {
    seeds: 8,
    states: [
      'produce STORAGE_FULL',
      'produceMany CONNECTION_CLOSED',
      'produceMany STORAGE_FULL',
      'publish CONNECTION_CLOSED',
      'subscribe ok',
      'switchLog ok',
      'trimLog TRIM_BLOCKED',
    ],
  },
}

/** Run by commands.long.test.ts. Together they must apply every command type. */
export const commandSeeds: SeedTable = {
  clocks: {
    seeds: 12,
    states: [
      'clocks: outage',
      'clocks: longOutage',
      'clocks: wrongConfirmation',
      'a record ended on time',
      'a row ended on time',
      'a job ended on time',
    ],
  },
  brokers: {
    seeds: 70,
    states: [
      'same state everywhere',
      'states compared',
      'read only a head',
      'checkpoint checked',
      'client crash',
      'produce duplicate',
      'publish conflict',
      'failover',
      'fault: all',
      'fault: new disk',
      'crash: torn',
      'node ended by its disk',
      'trimmed',
      'switch',
      'reconfigured installed failure',
      'reconfigured lost-race failure',
    ],
  },
  tables: {
    seeds: 12,
    states: [
      'rows compared with the topic',
      'commit',
      'commit of expiring rows',
      'commit CONFLICT',
      'commit LEASE_EXPIRED',
      'table batch produced',
      'table compacted',
      'table trimmed',
      'table deleted',
      'moves: 1',
      'checkpoint checked',
      'crash: torn',
      'switch',
    ],
  },
  kafka: {
    seeds: 16,
    states: [
      'Produce kafkaStorageError',
      'transaction committed (commit)',
      'transaction aborted (abort)',
      'transaction aborted (timeout)',
      'transaction aborted (takeover)',
      'transaction aborted (operator)',
      'share records acknowledged',
      'applied abortedRemoved',
      'applied compacted',
      'switch',
    ],
  },
  groups: {
    seeds: 8,
    states: [
      'joinGroup CONNECTION_CLOSED',
      'releasePartitions ok',
      'leaveShareGroup ok',
      'applied sweepGroups',
    ],
  },
  'kafka-groups': {
    seeds: 16,
    states: [
      'JoinGroup notCoordinator',
      'ConsumerGroupHeartbeat coordinatorNotAvailable',
      'member died',
      'member left',
      'former owner fenced',
      'applied deleteOffsets',
    ],
  },
  'full-disk': {
    seeds: 12,
    states: [
      'propose STORAGE_FULL',
      'switch STORAGE_FULL',
      'logged: cannot store the state: the disk is full',
      'crash: torn',
      'rebuilt',
    ],
  },
  watermark: {
    seeds: 4,
    states: [
      'one directory',
      'several directories',
      'produce STORAGE_FULL',
      'restart while full',
      'relocated',
    ],
  },
  'zookeeper-server': {
    seeds: 10,
    states: [
      'session moved',
      'connect SessionExpired',
      'NodeDataChanged',
      'setWatches Ok',
      'lock NodeExists',
      'write delayed',
      'a write on the previous connection ConnectionLoss',
    ],
  },
  admin: {
    seeds: 8,
    states: [
      'applied alterTopic',
      'applied revokeSubject',
      'applied sweepTokens',
      'hello AUTHENTICATION_FAILED',
    ],
  },
  snapshots: {
    seeds: 10,
    states: [
      'restore during faults',
      'finishRestore RESTORE_INCOMPLETE',
      'restored a cleaned topic: retained',
      'restored a cleaned topic: table',
    ],
  },
  jobs: {
    seeds: 8,
    states: [
      'duplicate id',
      'cancelled true',
      'cancelled false',
      'start rejected',
      'commitJobs CONNECTION_CLOSED',
      'commitJobs INVALID_RECORD_STATE',
      'jobs were trimmed',
      'row expired',
      'switch',
    ],
  },
  streams: {
    seeds: 6,
    states: [
      'appendStream CONNECTION_CLOSED',
      'appendStream STREAM_CLOSED',
      'appendStream UNKNOWN_TOPIC',
      'a subscription STREAM_FAILED',
      'a subscription UNKNOWN_TOPIC',
      'created with content: true',
      'archived a deleted stream',
      'stream restored',
      'rebuilt from a checkpoint',
      'applied relocate',
      'switch',
    ],
  },
  verifiable: {
    seeds: 6,
    states: ['fetchTile ok', 'resetOrigin ok', 'applied retain', 'applied verifiable.registerCopy'],
  },
}
