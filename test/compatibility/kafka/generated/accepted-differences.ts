// The differences from Kafka that generated sequences may show. Each has a sentence in "What differs" of
// docs/reference/kafka.md, which test/repo/docs/kafka.test.ts checks.

import { absent, type FieldDifference } from '../compare/differences.ts'
import type { Flat } from '../compare/normalize.ts'
import type { Fact } from './facts.ts'
import { isAcceptedOnlyByKafka, isAcceptedOnlyByLogloom } from './setting-differences.ts'
import type { OperationName, Step } from './step.ts'

export interface Observed extends FieldDifference {
  readonly step: Step
  readonly facts: ReadonlySet<Fact>
  /** All fields of the step's two results. */
  readonly fields: readonly [kafka: Flat, logloom: Flat]
}

/** All of its conditions must hold. */
export interface Rule {
  readonly ops: readonly OperationName[]
  readonly path: RegExp
  /** The values that each broker may have. Default: any. */
  readonly kafka?: readonly unknown[]
  readonly logloom?: readonly unknown[]
  readonly fact?: Fact
  readonly when?: (observed: Observed) => boolean
}

export interface AcceptedDifference {
  /** Its words in the manual. */
  readonly manual: string
  /** Why Logloom does not do the same as Kafka. */
  readonly reason: string
  readonly rules: readonly Rule[]
  /** The brokers are then in different states, so the rest of the sequence cannot be compared. */
  readonly endsSequence?: true
}

const errorCode = /errorCode$/
const writes = ['produce', 'retryProduce'] as const
const commits = ['commitOffsets', 'commitInTransaction'] as const
const settingChanges = ['createTopic', 'alterSettings', 'replaceSettings'] as const
/** The operations that can complete a JoinGroup. */
const rebalancing = ['join', 'leave'] as const
const element = 'an element'
/** INVALID_PRODUCER_EPOCH, INVALID_TXN_STATE and TRANSACTION_ABORTABLE. */
const transactionCodes = [47, 48, 120]
const unused = 'a group has neither members nor offsets'

export const acceptedDifferences: readonly AcceptedDifference[] = [
  // Records and transactions
  {
    manual: 'With `read_committed`, offset lookups by timestamp skip them',
    reason: 'The result is a record that the consumer can read.',
    rules: [
      {
        ops: ['listOffsets'],
        path: /^(offset|timestamp|leaderEpoch)$/,
        fact: 'the record is aborted',
      },
    ],
  },
  {
    manual: 'With `read_committed`, it also skips the records of open transactions',
    reason: 'Kafka finds nothing if an open transaction has that timestamp.',
    rules: [
      {
        ops: ['listOffsets'],
        path: /^(offset|timestamp|leaderEpoch)$/,
        kafka: [-1],
        fact: 'the partition has an open transaction',
        when: ({ step }) => 'time' in step && step.time === -3,
      },
    ],
  },
  {
    manual: 'The lookup of the largest timestamp skips deleted records',
    reason: 'Kafka returns an offset that cannot be fetched, until it deletes the segment.',
    rules: [
      {
        ops: ['listOffsets'],
        path: /^(offset|timestamp|leaderEpoch)$/,
        fact: 'the record is deleted',
      },
    ],
  },
  {
    manual: 'A late batch that was rejected does not affect the next transaction',
    reason: 'Kafka remembers its sequence number, and rejects the next batch as out of order.',
    rules: [
      {
        ops: writes,
        path: errorCode,
        kafka: [45],
        logloom: [0],
        fact: 'a late batch of the producer was rejected',
      },
    ],
    endsSequence: true,
  },
  {
    manual: 'The last stable offset is never below the log start offset',
    reason: 'In Kafka it can be, after DeleteRecords has removed the start of an open transaction.',
    rules: [
      {
        ops: ['fetch', 'openSession', 'pollSession'],
        path: /\.lastStableOffset$/,
        when: isRaisedToLogStart,
      },
    ],
  },
  {
    manual: 'A retried batch is acknowledged without a timestamp',
    reason: 'Kafka reports the batch’s own timestamp as an append time.',
    rules: [
      { ops: writes, path: /logAppendTimeMs$/, logloom: [-1], fact: 'the batch is a duplicate' },
    ],
  },
  {
    manual: 'even after its transaction has ended',
    reason: 'Duplicates are detected first. Nothing is appended.',
    rules: [
      { ops: writes, path: errorCode, kafka: [48, 120], logloom: [0], when: isDuplicateInLogloom },
    ],
  },
  {
    manual: 'A request that is invalid in several ways may get a different error',
    reason: 'Logloom validates a request before the log decides on its transaction or group.',
    rules: [
      {
        ops: writes,
        path: errorCode,
        kafka: transactionCodes,
        logloom: [10, 32, 45, 87],
        fact: 'the batch is transactional',
      },
      { ops: commits, path: errorCode, kafka: [22, 25, 47, 48, 113, 120], logloom: [12] },
      { ops: settingChanges, path: /^errorCode$/, kafka: [40, 42], logloom: [3, 37, 40] },
      {
        ops: ['commitInTransaction'],
        path: errorCode,
        kafka: [47, 48, 120],
        logloom: [22, 25, 82],
      },
      {
        ops: ['endTransaction'],
        path: errorCode,
        kafka: [90],
        logloom: [48],
        when: isLate,
      },
    ],
  },
  {
    manual:
      'A write outside its transaction gets `TRANSACTION_ABORTABLE` or `INVALID_TXN_STATE`, depending on the version',
    reason:
      'Kafka verifies concurrent writes together, and picks the code for the version of one of them.',
    rules: [
      {
        ops: [...writes, 'commitInTransaction'],
        path: errorCode,
        kafka: [48, 120],
        logloom: [48, 120],
      },
    ],
  },
  {
    manual: 'A rejected write does not begin a transaction or add a partition to it',
    reason: 'One log command does both. The client has to abort, which works in either state.',
    rules: [
      {
        ops: ['describeTransaction'],
        path: /^(state|startTimeMs|topics\[.*)$/,
        fact: 'the transaction has a rejected write',
      },
      {
        ops: ['listTransactions'],
        path: /^transactions\[/,
        fact: 'the transaction has a rejected write',
      },
    ],
  },
  {
    manual:
      'A producer’s first batch in a partition may have any sequence number, also with KIP-890',
    reason:
      'An expired producer can continue. If an earlier batch has failed, the client aborts anyway.',
    rules: [
      {
        ops: writes,
        path: errorCode,
        kafka: [45],
        logloom: [0],
        fact: 'the producer has not written to the partition',
      },
    ],
    endsSequence: true,
  },
  {
    manual:
      'If that batch was rejected with a retriable error, the next few batches on its connection get the same error',
    reason: 'Otherwise they would overtake it, and its retry would be out of order.',
    rules: [
      {
        ops: writes,
        path: errorCode,
        kafka: [0, 45],
        logloom: [3],
        fact: 'an earlier batch found no partition',
      },
    ],
    endsSequence: true,
  },
  {
    manual: 'A fenced producer that initializes again does not abort its successor’s transaction',
    reason: 'Kafka aborts before it checks the epoch.',
    rules: [{ ops: ['initProducer'], path: /^hasAborted$/, kafka: [true], logloom: [false] }],
    endsSequence: true,
  },
  {
    manual: 'Its EndTxn request is never mistaken for a retry by the successor',
    reason: 'Kafka takes any request with the previous epoch for a retry.',
    rules: [
      {
        ops: ['endTransaction'],
        path: errorCode,
        kafka: [0, 48],
        logloom: [90],
        fact: 'the epoch is not current',
      },
    ],
    endsSequence: true,
  },
  {
    manual:
      'InitProducerId with the epoch before the producer’s last bump is a retry, and changes nothing',
    reason:
      'The client has missed the response with its new epoch, or the request is a delayed duplicate.',
    rules: [
      { ops: ['initProducer'], path: errorCode, kafka: [47, 90], logloom: [0], when: isLate },
      { ops: ['initProducer'], path: /^state$/, kafka: ['Empty'], when: isLate },
    ],
    endsSequence: true,
  },
  {
    manual: 'Deleting a topic removes it from open transactions',
    reason: 'A topic with the same name is another topic.',
    rules: [
      {
        ops: ['describeTransaction'],
        path: /^topics\[/,
        logloom: [absent],
        fact: 'a topic was deleted during the transaction',
      },
    ],
  },
  {
    manual: 'A new topic with the same name is not part of those transactions',
    reason: 'A topic with the same name is another topic.',
    rules: [
      {
        ops: writes,
        path: errorCode,
        kafka: [0],
        logloom: [48, 120],
        fact: 'a topic was deleted during the transaction',
      },
    ],
    endsSequence: true,
  },
  {
    manual: 'Only an open transaction has a start time',
    reason: 'Tools use it to find long transactions.',
    rules: [
      {
        ops: ['describeTransaction'],
        path: /^startTimeMs$/,
        logloom: [-1],
        fact: 'the transaction is not open',
      },
    ],
  },
  {
    manual: '**Internal topics** such as `__consumer_offsets` do not exist',
    reason: 'Offsets are in the log.',
    rules: [
      { ops: ['describeTransaction'], path: /^topics\[__consumer_offsets]$/, logloom: [absent] },
    ],
  },
  {
    manual: 'A fetch session reports a deleted topic as `UNKNOWN_TOPIC_ID`',
    reason:
      'Kafka does so only outside a session. Clients refresh their metadata after both codes.',
    rules: [
      {
        ops: ['pollSession'],
        path: errorCode,
        kafka: [3],
        logloom: [100],
        fact: 'a topic was deleted',
      },
    ],
  },

  // Groups
  {
    manual:
      'A transaction’s offsets take effect when it commits, and replace offsets that were committed or deleted',
    reason: 'They stay consistent with its records. Kafka orders offsets by when they were sent.',
    rules: [{ ops: ['fetchOffsets'], path: /^offsets\[/, when: isContested }],
  },
  {
    manual: 'even if their group was deleted',
    reason: 'They stay consistent with the transaction’s records.',
    rules: [
      {
        ops: ['fetchOffsets'],
        path: /^offsets\[/,
        fact: 'a group with pending offsets was deleted',
      },
      {
        ops: ['describeGroup', 'listGroups'],
        path: /^(state|errorCode|groups\[\w+])$/,
        kafka: ['Dead', 69, absent],
        fact: 'a group with pending offsets was deleted',
      },
      {
        ops: ['deleteGroup', 'deleteOffsets', ...commits],
        path: errorCode,
        kafka: [22, 69],
        logloom: [0, 25],
        fact: 'a group with pending offsets was deleted',
      },
    ],
    endsSequence: true,
  },
  {
    manual: 'OffsetDelete checks the members’ latest subscriptions',
    reason:
      'Kafka goes by those of the last generation, and can delete offsets that are about to be used.',
    rules: [
      {
        ops: ['deleteOffsets'],
        path: /]\.errorCode$/,
        kafka: [0, 86],
        logloom: [0, 86],
        fact: 'the group is rebalancing',
      },
      {
        ops: ['deleteOffsets'],
        path: /]\.errorCode$/,
        kafka: [0, 86],
        logloom: [0, 86],
        fact: 'a static member has restarted',
      },
    ],
    endsSequence: true,
  },
  {
    manual: 'The pending SyncGroup of a removed member fails immediately',
    reason: 'Kafka does not respond to it.',
    rules: [
      {
        ops: ['leave'],
        path: /^delayed\.\w+\.errorCode$/,
        kafka: [absent],
        logloom: [25],
        when: ({ fields, path }) => fields[1].get(path.replace('errorCode', 'op')) === 'sync',
      },
    ],
    endsSequence: true,
  },
  {
    manual: 'A group that already reads a topic starts at the beginning of added partitions',
    reason: 'Otherwise it would skip the records that arrive before its next rebalance.',
    rules: [
      {
        ops: ['fetchOffsets'],
        path: /^offsets\[[^\]]*]$/,
        kafka: [absent],
        fact: 'partitions were added',
        when: isAtStart,
      },
      {
        ops: ['fetchOffsets'],
        path: /\.offset$/,
        kafka: [-1],
        logloom: [0],
        fact: 'partitions were added',
      },
    ],
  },
  {
    manual: 'A classic group is stored with its first assignment or committed offset',
    reason: 'A join or a commit that does not complete leaves nothing in the log.',
    rules: [
      {
        ops: ['describeGroup'],
        path: /^state$/,
        kafka: ['Empty'],
        logloom: ['Dead'],
        fact: unused,
      },
      {
        ops: ['describeGroup', 'deleteGroup', 'deleteOffsets'],
        path: /^errorCode$/,
        kafka: [0],
        logloom: [69],
        fact: unused,
      },
      { ops: ['listGroups'], path: /^groups\[\w+]$/, kafka: [element], fact: unused },
      { ops: commits, path: errorCode, kafka: [25], logloom: [22, 69], fact: unused },
      {
        ops: ['describeGroup', 'listGroups'],
        path: /protocolType$/,
        logloom: [''],
        fact: 'a classic member has left',
      },
    ],
  },
  {
    manual: 'A classic member can commit outside a transaction only once it has had an assignment',
    reason:
      'The log checks commits against the stored members. Until then, the member has no partitions.',
    rules: [
      {
        ops: ['commitOffsets'],
        path: errorCode,
        kafka: [0, 12],
        logloom: [25],
        fact: 'the member has had no assignment',
      },
    ],
    endsSequence: true,
  },
  {
    manual: 'A member may rejoin with assignors that it did not offer before',
    reason: 'Kafka also requires one of those that the member offered before.',
    rules: [
      {
        ops: ['join'],
        path: /^delayed\.\w+\.errorCode$/,
        kafka: [23],
        logloom: [0, absent],
        fact: 'a member has changed its assignors',
      },
    ],
    endsSequence: true,
  },
  {
    manual: 'Generations and epochs may have different numbers',
    reason:
      'A rebalance that does not complete is not stored, and consumer groups count their epochs differently.',
    rules: [
      {
        ops: rebalancing,
        path: /generationId$/,
        fact: 'a classic member has left',
        when: arePositive,
      },
      {
        ops: rebalancing,
        path: /generationId$/,
        fact: 'a group has had consumer members',
        when: arePositive,
      },
    ],
  },
  {
    manual: 'If the group’s leader leaves, the oldest member becomes the leader',
    reason: 'Kafka’s choice depends on the hashes of random member ids.',
    rules: [
      {
        ops: rebalancing,
        path: /\.(leader|members\[[^\]]*])$/,
        fact: 'a classic member has left',
        when: haveOtherLeaders,
      },
    ],
    endsSequence: true,
  },
  {
    manual: 'A restarted static member is shown with its new client id',
    reason: 'Kafka keeps that of its first incarnation.',
    rules: [{ ops: ['describeGroup'], path: /^members\[g\di\d #[1-9]\d*]\.clientId$/ }],
  },
  {
    manual: 'a static member may join again with its member id without leaving first',
    reason: 'Clients do so after they were fenced.',
    rules: [
      {
        ops: ['consumerJoin'],
        path: errorCode,
        kafka: [111],
        logloom: [0],
        fact: 'the static member is active',
      },
    ],
    endsSequence: true,
  },
  {
    manual: 'The last member that names an assignor sets it, until the group is empty',
    reason: 'SDK members share these groups, and the log stores one assignor for each.',
    rules: [
      {
        ops: ['reconcile'],
        path: /^(assignorName|sizes)$/,
        fact: 'members have chosen different assignors',
      },
    ],
  },

  // Settings
  {
    manual: 'Settings accept some values that Kafka rejects',
    reason: 'Topics and groups may already have them, and many of the settings have no effect.',
    rules: [
      {
        ops: settingChanges,
        path: /^errorCode$/,
        kafka: [40, 42],
        logloom: [0],
        when: ({ step }) => isAcceptedOnlyByLogloom(step),
      },
    ],
  },
  {
    manual:
      '`cleanup.policy` cannot be empty, `max.message.bytes` is at least 128, and `retention.bytes` at least -1',
    reason: '`retention.ms=-1` keeps all records, and a smaller limit rejects nearly all batches.',
    rules: [
      {
        ops: settingChanges,
        path: /^errorCode$/,
        kafka: [0],
        logloom: [40],
        when: ({ step }) => isAcceptedOnlyByKafka(step),
      },
    ],
  },
  {
    manual:
      'The defaults of `max.message.bytes`, `consumer.heartbeat.interval.ms` and `share.isolation.level` differ',
    reason: 'They are those of the SDK’s producers, consumers and workers.',
    rules: [
      {
        ops: ['describeSettings'],
        path: /\[max\.message\.bytes]\.value$/,
        kafka: ['1048588'],
        logloom: ['1048640'],
      },
      {
        ops: ['describeSettings'],
        path: /\[consumer\.heartbeat\.interval\.ms]\.value$/,
        kafka: ['5000'],
        logloom: ['3000'],
      },
      {
        ops: ['describeSettings'],
        path: /\[share\.isolation\.level]\.value$/,
        kafka: ['read_uncommitted'],
        logloom: ['read_committed'],
      },
    ],
  },
  {
    manual: 'CreateTopics reports values in the same form as DescribeConfigs',
    reason: 'Kafka repeats the text of the request.',
    rules: [
      {
        ops: ['createTopic'],
        path: /^configs\[.*]\.value$/,
        when: ({ fields, logloom, path }) =>
          fields[0].get(path.replace('configs', 'described')) === logloom,
      },
    ],
  },
  {
    manual: 'Appending to a list and subtracting from it ignore spaces and duplicates',
    reason: 'Kafka compares the items with their spaces, so it can add an item twice.',
    rules: [
      {
        ops: ['alterSettings'],
        path: /^described\[(cleanup\.policy|.*\.replicas)]\.value$/,
        fact: 'a list had spaces or duplicates',
        when: ({ step }) =>
          'changes' in step &&
          step.changes.some(([operation]) => operation === 'append' || operation === 'subtract'),
      },
    ],
    endsSequence: true,
  },
  {
    manual: 'No default is shown as a dynamic broker setting',
    reason: 'Broker settings cannot be changed at runtime.',
    rules: [
      {
        ops: ['describeSettings'],
        path: /\[min\.insync\.replicas]\.source$/,
        kafka: [3],
        logloom: [5],
      },
    ],
  },
]

export function findAccepted(observed: Observed): AcceptedDifference | undefined {
  return acceptedDifferences.find(({ rules }) => rules.some(rule => matches(rule, observed)))
}

function matches(rule: Rule, observed: Observed): boolean {
  return (
    rule.ops.includes(observed.step.op) &&
    rule.path.test(observed.path) &&
    (rule.kafka?.includes(observed.kafka) ?? true) &&
    (rule.logloom?.includes(observed.logloom) ?? true) &&
    (rule.fact === undefined || observed.facts.has(rule.fact)) &&
    (rule.when?.(observed) ?? true)
  )
}

function isAtStart({ fields: [, logloom], path }: Observed): boolean {
  return logloom.get(`${path}.offset`) === 0
}

function isContested({ fields, path }: Observed): boolean {
  return fields.some(each => each.get(path.replace(/].*/, '].isContested')) === true)
}

/** The sequence number must be an earlier one. A batch that was appended instead shows in the next fetch. */
function isDuplicateInLogloom({ step }: Observed): boolean {
  return step.op === 'retryProduce' || ('gap' in step && step.gap === -1)
}

function isLate({ step }: Observed): boolean {
  return 'isLate' in step
}

function isRaisedToLogStart({ fields, kafka, logloom, path }: Observed): boolean {
  const start = fields[0].get(path.replace('lastStableOffset', 'logStartOffset'))
  return Number(kafka) < Number(start) && logloom === start
}

function arePositive({ kafka, logloom }: Observed): boolean {
  return Number(kafka) > 0 && Number(logloom) > 0
}

function haveOtherLeaders({ fields: [kafka, logloom] }: Observed): boolean {
  return [...kafka].some(([path, value]) => path.endsWith('.leader') && logloom.get(path) !== value)
}
