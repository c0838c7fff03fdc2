// Where Logloom's responses differ from Kafka's, and why. The reasons are written for users.

/** The case and field as in the report, with `*` as a wildcard, then the values of Kafka and Logloom. */
export type Row = readonly [
  where: string,
  field: string,
  kafka: unknown,
  logloom: unknown,
  isRare?: typeof sometimes,
]

export interface KnownDifference {
  readonly reason: string
  readonly rows: readonly Row[]
}

/** The difference depends on timing in Kafka, or on whether its controller quorum is static. */
export const sometimes = Symbol('sometimes')
/** Any value. */
export const any = Symbol('any')
const there = 'an element'
const missing = 'nothing'

const versions = 'ApiVersions: the supported versions'
const notOffered = (...keys: readonly number[]): readonly Row[] =>
  keys.map(key => [versions, `apiKeys[${key}]`, there, missing])
const featureMissing = (...names: readonly string[]): readonly Row[] =>
  names.flatMap((name): readonly Row[] => [
    [versions, `supportedFeatures[${name}]`, there, missing],
    [versions, `finalizedFeatures[${name}]`, there, missing],
  ])

export const knownDifferences: readonly KnownDifference[] = [
  // Supported features
  {
    reason: 'Produce, OffsetCommit, OffsetFetch and TxnOffsetCommit name topics, not topic ids.',
    rows: [
      [versions, 'apiKeys[0].maxVersion', 13, 12],
      [versions, 'apiKeys[8].maxVersion', 10, 9],
      [versions, 'apiKeys[9].maxVersion', 10, 9],
      [versions, 'apiKeys[28].maxVersion', 6, 5],
    ],
  },
  {
    reason: 'The inter-broker versions of AddPartitionsToTxn are not supported.',
    rows: [[versions, 'apiKeys[24].maxVersion', 5, 3]],
  },
  {
    reason: 'Clients cannot require a specific cluster or node when they connect (ApiVersions 5).',
    rows: [['ApiVersions: *', '*apiKeys[18].maxVersion', 5, 4]],
  },
  {
    reason:
      'The leader epoch is always 0 and is not checked. A position with an epoch of another cluster is never truncated.',
    rows: [
      ['OffsetForLeaderEpoch: a future leader epoch', '*.errorCode', 75, 0],
      ['OffsetForLeaderEpoch: an epoch of another cluster', '*', -1, any],
      ['Fetch: a future leader epoch', '*.errorCode', 75, 0],
      ['ListOffsets: a future leader epoch', '*.errorCode', 75, 0],
    ],
  },
  {
    reason:
      'There are no KRaft controllers and none of their features: `logloom` administers the cluster.',
    rows: [
      ['DescribeQuorum: the metadata log', '*.replicaDirectoryId', any, any, sometimes],
      ['DescribeQuorum: the metadata log', '*.listeners[*]', any, any],
      ...notOffered(57, 64, 80, 81, 94),
      [versions, 'supportedFeatures[kraft.version]', there, missing],
      [versions, 'finalizedFeatures[kraft.version]', there, missing, sometimes],
      ...featureMissing('metadata.version', 'eligible.leader.replicas.version'),
    ],
  },
  {
    reason: 'There are no delegation tokens: use API keys.',
    rows: notOffered(38, 39, 40, 41),
  },
  {
    reason: 'The state of share groups is in the log, so there is no share coordinator.',
    rows: [
      ...notOffered(83, 84, 85, 86, 87),
      ['FindCoordinator: a share group', '*.errorCode', any, 42],
    ],
  },
  {
    reason: 'The broker writes no dead letters for share groups (KIP-1191); SDK workers do.',
    rows: [
      [versions, '*Features[share.version].*', 2, 1],
      ['IncrementalAlterConfigs: a dead letter topic', '*.errorCode', 0, 40],
    ],
  },
  {
    reason: 'Kafka Streams runs with `group.protocol=classic`, its default.',
    rows: [...notOffered(88, 89, 93), ...featureMissing('streams.version')],
  },
  {
    reason: '`group.protocol=consumer` is always on, so it is not shown as a feature.',
    rows: featureMissing('group.version'),
  },
  {
    reason: 'The client software name is not validated.',
    rows: [['ApiVersions: a client *', 'errorCode', 42, 0]],
  },

  // Topics
  {
    reason:
      'A duplicate topic or partition in a request gets two results; Kafka returns one, or an error.',
    rows: [
      ['*', '*again 2]', missing, there],
      ['ListOffsets: a partition twice', '*.errorCode', 42, 0],
    ],
  },
  {
    reason: 'An illegal topic name is rejected as invalid; Kafka reports an unknown topic.',
    rows: [['*not allowed', '*.errorCode', 3, 17]],
  },
  {
    reason: '`a.b` and `a_b` may both be topics.',
    rows: [['CreateTopics: a name that differs only in a dot', '*.errorCode', 17, 0]],
  },
  {
    reason:
      'Replication factors and replica assignments are accepted but ignored: replication is set per log.',
    rows: [
      ['CreateTopics: more replicas than brokers', '*.errorCode', 38, 0],
      ['CreateTopics: a replica assignment *', '*.errorCode', 39, 0],
      ['CreatePartitions: too few replica assignments', '*.errorCode', 39, 0],
      ['AlterPartitionReassignments: to a broker that does not exist', '*.errorCode', 39, 0],
    ],
  },
  {
    reason: 'A topic that is only validated has no id.',
    rows: [['CreateTopics: a topic, validate only', '*.topicId', any, any]],
  },
  {
    reason: 'Metadata finds topics by id from version 10 on, in Kafka from 12 on.',
    rows: [
      ['Metadata: a topic by its id', '*.errorCode', 42, 0],
      ['Metadata: an unknown id', '*.errorCode', 42, 100],
    ],
  },
  {
    reason: 'Offsets and transactions are in the log, not in internal topics.',
    rows: [['Metadata: all topics', 'internalTopics[__*]', any, missing]],
  },

  // Records
  {
    reason:
      'Responses end with a complete batch; Kafka truncates the last one, which clients discard.',
    rows: [['Fetch: one batch and a bit', '*.records[1]', there, missing]],
  },
  {
    reason:
      'Compressed batches are stored without decompression, so only consumers detect a corrupt one.',
    rows: [['Produce: invalid gzip', '*.errorCode', -1, 0]],
  },
  {
    reason: 'Malformed batches are rejected with different, non-retriable error codes.',
    rows: [
      ['Produce: an unknown codec', '*.errorCode', -1, 76],
      ['Produce: magic 3', '*.errorCode', 2, 87],
      ['Produce: records that cannot be read', '*.errorCode', -1, 87],
      ['Produce: a length that is too short', '*.errorCode', 2, 87],
      ['Produce: the LogAppendTime bit', '*.errorCode', 0, 87],
    ],
  },
  {
    reason:
      'Kafka does not respond to Produce with null records, or to AlterConfigs with a duplicate topic.',
    rows: [
      ['Produce: null for records', 'none', 'silent', missing],
      ['AlterConfigs: a topic twice', 'none', 'silent', missing],
    ],
  },
  {
    reason: 'The response to a rejected batch always includes the log start offset.',
    rows: [['Produce: *', '*.logStartOffset', -1, 0]],
  },
  {
    reason: 'A duplicate batch gets the original response, without a timestamp.',
    rows: [['Produce: a duplicate batch', '*.logAppendTimeMs', 'some', -1]],
  },
  {
    reason: 'Producers must use ids that Logloom issued.',
    rows: [['Produce: a producer id that was never issued', '*.errorCode', 0, 59]],
  },

  {
    reason: 'Batches with zstd are accepted in all request versions.',
    rows: [['Produce: zstd', '*.errorCode', 76, 0]],
  },
  {
    reason:
      'Deletion is immediate, also for the max timestamp and the old id of a recreated topic.',
    rows: [
      ['ListOffsets: after all records were deleted', '*', any, -1],
      ['Fetch: the id of a recreated topic', '*.errorCode', 0, 100, sometimes],
      ['Fetch: a topic that is deleted', '*.errorCode', 0, any, sometimes],
    ],
  },
  {
    // Kafka's `Partition.readRecords` reads these offsets before the records, and does not block appends in between.
    reason:
      'The high watermark and last stable offset of a fetch cover its records. During a write, Kafka’s can be older.',
    rows: [
      ['Fetch: records that arrive during a long poll', '*.highWatermark', 0, 2, sometimes],
      ['Fetch: records that arrive during a long poll', '*.lastStableOffset', 0, 2, sometimes],
    ],
  },

  // Share groups
  {
    reason: 'A member whose share group was lost in a recovery must join again instead of failing.',
    rows: [['ShareGroupHeartbeat: an epoch without having joined', 'errorCode', 69, 25]],
  },
  {
    reason: 'Share groups read only committed records.',
    rows: [
      [
        'DescribeConfigs: *',
        '*[share.isolation.level].value',
        'read_uncommitted',
        'read_committed',
      ],
    ],
  },
  {
    reason: 'Group settings have wider ranges, and the default heartbeat interval is shorter.',
    rows: [
      ['IncrementalAlterConfigs: a group setting below the broker’s minimum', '*.errorCode', 40, 0],
      ['DescribeConfigs: *', '*[consumer.heartbeat.interval.ms].value', '5000', '3000'],
    ],
  },
  {
    reason: 'The unused field for the new leader is -1; Kafka sends 0.',
    rows: [['Share*', '*.currentLeader.*', any, -1]],
  },
  {
    reason: 'A share fetch responds for each partition that it names, even without records.',
    rows: [['Share*', '*topics[topic #1]', missing, there]],
  },
  {
    reason: 'An unknown topic id or partition gets its own result; Kafka fails or never responds.',
    rows: [
      ['ShareFetch: an unknown topic id', 'errorCode', -1, 0],
      ['DescribeShareGroupOffsets: an unknown partition', '*', any, any],
    ],
  },
  {
    reason: 'A share group cannot start past the end of a partition.',
    rows: [['AlterShareGroupOffsets: past the end', '*.errorCode', 0, 1]],
  },

  // Groups
  {
    reason: 'Where an empty group name or transactional id is an error, the code may differ.',
    rows: [
      ['DeleteGroups: no name', '*.errorCode', 69, 24],
      ['ConsumerGroupDescribe: no name', '*.errorCode', 24, 69],
      ['ConsumerGroupHeartbeat: no group', 'errorCode', 42, 24],
      ['DescribeTransactions: no name', '*.errorCode', 42, 105],
      ['AddPartitionsToTxn: an empty transactional id', '*.errorCode', 42, 49],
    ],
  },
  {
    reason: 'The epochs of a consumer group may have other numbers.',
    rows: [['JoinGroup: a group of the other kind', 'generationId', 2, 3]],
  },
  {
    reason: 'DescribeGroups shows groups of both kinds.',
    rows: [['DescribeGroups: a group of the other kind', '*', any, any]],
  },
  {
    reason: 'Incomplete heartbeats are accepted, with default values.',
    rows: [
      ['ConsumerGroupHeartbeat: a member without an id', 'errorCode', 42, 0],
      ['ConsumerGroupHeartbeat: no *', 'errorCode', 42, 0],
      ['ConsumerGroupHeartbeat: partitions that it cannot have yet', 'errorCode', 42, 0],
      ['ConsumerGroupHeartbeat: an epoch below -2', 'errorCode', 42, 0],
      ['ConsumerGroupHeartbeat: a temporary leave without an instance id', 'errorCode', 42, 0],
      ['ConsumerGroupHeartbeat: a pattern', 'assignment', null, missing],
    ],
  },
  {
    reason: 'A member of a group that no longer exists must rejoin.',
    rows: [['ConsumerGroupHeartbeat: an epoch without having joined', 'errorCode', 69, 25]],
  },
  {
    reason: 'A heartbeat with an old epoch returns the current one; commits check the epoch.',
    rows: [['ConsumerGroupHeartbeat: an old epoch', 'errorCode', 110, 0]],
  },

  // Transactions
  {
    reason: 'Transaction markers take no offset; in Kafka each takes one.',
    rows: [
      ['ListOffsets: after a transaction', '*.offset', 2, 1],
      ['Produce: a transaction without added partitions', '*.baseOffset', 2, 1],
    ],
  },
  {
    reason:
      'Kafka returns either of two error codes for requests that arrive after a transaction has ended.',
    rows: [
      ['EndTxn: a batch that comes late', 'Produce errorCode', 120, 48, sometimes],
      ['TxnOffsetCommit: a group that was not added', '*.errorCode', 120, 48, sometimes],
      ['Produce: a transaction*', '*.errorCode', 48, 120, sometimes],
    ],
  },
  {
    reason: 'Abandoning an open transaction increments the epoch by one, not two.',
    rows: [
      ['InitProducerId: an open transaction', 'producerEpoch', 2, 1],
      ['InitProducerId: a fenced producer', 'producerEpoch', 3, 2],
    ],
  },
  {
    reason: 'Only an open transaction has a start time.',
    rows: [
      ['DescribeTransactions: an open one', '*.startTimeMs', 'some', -1],
      ['DescribeTransactions: an unknown one', '*', any, -1],
    ],
  },

  // Settings
  {
    reason: '`max.message.bytes` counts a few bytes more, so that Kafka’s largest batch fits.',
    rows: [['*', '*configs[max.message.bytes].value', '1048588', '1048640']],
  },
  {
    reason:
      'Broker settings are fixed at startup: none is shown as dynamic, and none has synonyms.',
    rows: [
      ['*', '*configs[min.insync.replicas].source', 3, 5],
      ['DescribeConfigs: the defaults of all brokers', '*configs[*]', there, missing],
      ['DescribeConfigs: a broker setting', '*.source', 5, 4],
      ['DescribeConfigs: *', '*.synonyms[*]', missing, there],
    ],
  },
  {
    reason: 'Loggers and client metrics have no settings.',
    rows: [
      ['DescribeConfigs: settings of *', '*.configs[*]', there, missing],
      ['ListConfigResources: a type that does not exist', 'errorCode', 35, 0],
    ],
  },
  {
    reason: 'A topic has a `cleanup.policy`, delete or compact or both.',
    rows: [['IncrementalAlterConfigs: subtracting from a list', '*.errorCode', 0, 40]],
  },

  // Permissions
  {
    reason:
      'An ACL that is malformed or names a host by its name is an invalid request; such a filter matches nothing.',
    rows: [
      ['CreateAcls: a host name', '*.errorCode', 0, 42],
      ['CreateAcls: any *', '*.errorCode', -1, 42],
      ['CreateAcls: a filter-only pattern type', '*.errorCode', -1, 42],
      ['*: a type that does not exist', '*results[0].errorCode', 42, 0],
      ['*: an operation that does not exist', '*results[0].errorCode', 42, 0],
    ],
  },
]
