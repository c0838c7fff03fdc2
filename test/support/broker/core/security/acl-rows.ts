// The ACL matrix: every protocol operation against every way of having or lacking a permission. The required
// permissions are restated here independently, from protocol.md 12.3. acl-matrix.ts runs the cells.

import { operationsOn } from '../../../../../broker/core/security/acl.ts'
import {
  type AclOperation,
  aclOperations,
  implies,
  type ResourceType,
} from '../../../../../broker/core/security/grant.ts'
import { type Frame, rawBatch } from '../../gateway/raw-client.ts'

export type Need = readonly [resource: ResourceType, name: string, operation: AclOperation]

/** Resource names that are unique to one cell. */
export interface Names {
  readonly topic: string
  /** A second topic. */
  readonly second: string
  readonly group: string
  /** The caller's API key. */
  readonly key: string
}

export interface Row {
  readonly op: string
  readonly needs: (names: Names) => readonly Need[]
  readonly fields: (names: Names) => Frame
  /** State that must exist in addition to the topics. */
  readonly given?: 'offsets' | 'share' | 'table' | 'jobs' | 'stream' | 'no topic'
  /** Errors that an authorized request may fail with for other reasons. */
  readonly may?: readonly string[]
}

const none = (): readonly Need[] => []
const topic =
  (operation: AclOperation) =>
  (names: Names): readonly Need[] => [['topic', names.topic, operation]]
const group =
  (operation: AclOperation) =>
  (names: Names): readonly Need[] => [['group', names.group, operation]]
const cluster = (operation: AclOperation) => (): readonly Need[] => [
  ['cluster', 'logloom', operation],
]
const groupAndTopic =
  (operation: AclOperation) =>
  (names: Names): readonly Need[] => [
    ['group', names.group, operation],
    ['topic', names.topic, 'read'],
  ]
const topicAndFailed =
  (operation: AclOperation, onFailed: AclOperation) =>
  (names: Names): readonly Need[] => [
    ['topic', names.topic, operation],
    ['topic', `${names.topic}.failed`, onFailed],
  ]
const worker = (names: Names): readonly Need[] => [
  ['topic', names.topic, 'read'],
  ['group', `${names.topic}.workers`, 'read'],
]
const jobs =
  (fields: Frame) =>
  (names: Names): Frame => ({ topic: names.topic, ...fields })
const stream =
  (operation: AclOperation) =>
  (names: Names): readonly Need[] => [['topic', `/${names.topic}`, operation]]
const inStream =
  (fields: Frame) =>
  (names: Names): Frame => ({ stream: names.topic, ...fields })
const jobAction =
  (action: Frame) =>
  (names: Names): Frame => ({ jobs: [{ topic: names.topic, id: 'a', ...action }] })
const nothing = (): Frame => ({})
const batch = rawBatch([{ value: 'v' }])
const record = ({ topic: name }: Names): Frame => ({ topic: name, value: 'v' })
const member = (names: Names): Frame => ({ group: names.group, memberId: 'm' })
const writes = [{ key: 'k', value: 'v' }]
const noMember = ['UNKNOWN_MEMBER', 'UNKNOWN_GROUP']
const hold = {
  snapshot: 'x'.repeat(16),
  restore: 'x'.repeat(16),
  index: 0,
  partition: 0,
  after: 0,
  topics: 0,
  items: new Uint8Array(1),
}
const pageNumber = { ...hold, page: 0 }
const pageBytes = { ...hold, page: new Uint8Array(1) }
const importRow = { ...pageBytes, sourceId: 's', leaderEpochs: new Uint8Array(8), copiedAt: 0 }
const wrongFields = ['INVALID_REQUEST', 'SNAPSHOT_EXPIRED', 'RESTORE_CONFLICT']

export const rows: readonly Row[] = [
  { op: 'produce', needs: topic('write'), fields: n => ({ topic: n.topic, partition: 0, batch }) },
  {
    op: 'produce',
    given: 'no topic',
    needs: n => [
      ['topic', n.topic, 'write'],
      ['topic', n.topic, 'create'],
    ],
    fields: n => ({ topic: n.topic, partition: 0, batch }),
  },
  {
    op: 'produceMany',
    needs: topic('write'),
    fields: n => ({ topics: [{ topic: n.topic, to: [0] }], batches: batch }),
  },
  {
    op: 'produceMany',
    given: 'no topic',
    needs: n => [
      ['topic', n.topic, 'write'],
      ['topic', n.topic, 'create'],
    ],
    fields: n => ({ topics: [{ topic: n.topic, to: [0] }], batches: batch }),
  },
  {
    op: 'publishIdempotent',
    needs: topic('write'),
    fields: n => ({ records: [{ ...record(n), idempotencyKey: n.topic }] }),
  },
  { op: 'publish', needs: topic('write'), fields: n => ({ records: [record(n)] }) },
  {
    op: 'publish',
    needs: topic('write'),
    fields: n => ({ batches: [{ topic: n.topic, partition: 0, batch }] }),
  },
  {
    op: 'publish',
    needs: n => [
      ['topic', n.topic, 'write'],
      ['topic', n.second, 'write'],
    ],
    fields: n => ({ records: [record(n), { topic: n.second, value: 'v' }] }),
  },
  {
    op: 'publish',
    needs: n => [
      ['topic', n.topic, 'write'],
      ['topic', n.second, 'describe'],
    ],
    fields: n => ({
      records: [record(n)],
      expect: [{ topic: n.second, partition: 0, offset: 0 }],
    }),
  },
  {
    op: 'publish',
    needs: n => [
      ['topic', n.topic, 'write'],
      ['group', n.group, 'read'],
      ['topic', n.second, 'read'],
    ],
    fields: n => ({
      records: [record(n)],
      commit: { group: n.group, offsets: [{ topic: n.second, partition: 0, offset: 0 }] },
    }),
  },
  {
    op: 'publish',
    given: 'share',
    needs: n => [
      ['topic', n.second, 'write'],
      ['group', n.group, 'read'],
      ['topic', n.topic, 'read'],
    ],
    fields: n => ({
      records: [{ topic: n.second, value: 'v' }],
      ack: { ...member(n), records: [{ topic: n.topic, partition: 0, offset: 0, type: 'accept' }] },
    }),
    may: ['RECORD_NOT_HELD', 'INVALID_RECORD_STATE', 'UNKNOWN_MEMBER'],
  },
  { op: 'initProducer', needs: none, fields: nothing },
  { op: 'initProducer', needs: none, fields: () => ({ transactionalId: 'tx' }) },
  {
    op: 'decodeRecords',
    needs: topic('read'),
    fields: n => ({ topic: n.topic, records: [] }),
    may: ['INVALID_CONFIG'],
  },
  {
    op: 'fetch',
    needs: topic('read'),
    fields: n => ({ topic: n.topic, partition: 0, from: 'beginning', maxWaitMs: 0 }),
  },
  {
    op: 'fetch',
    needs: topic('read'),
    fields: n => ({ topic: n.topic, partition: 0, from: 'beginning', asOf: 1 }),
    // The topic did not exist at that position.
    may: ['UNKNOWN_TOPIC'],
  },
  {
    op: 'subscribe',
    needs: topic('read'),
    fields: n => ({ topic: n.topic, partition: 0, from: 'end', credit: 0 }),
  },
  {
    op: 'subscribeMany',
    needs: topic('read'),
    fields: n => ({ credit: 0, partitions: [{ slot: 0, topic: n.topic, partition: 0, from: 0 }] }),
  },
  {
    op: 'unsubscribe',
    needs: none,
    fields: () => ({ sub: 999_999 }),
    may: ['UNKNOWN_SUBSCRIPTION'],
  },
  {
    op: 'createTopic',
    given: 'no topic',
    needs: topic('create'),
    fields: n => ({ topic: n.topic }),
  },
  {
    op: 'createTopic',
    given: 'no topic',
    needs: cluster('create'),
    fields: n => ({ topic: n.topic }),
  },
  { op: 'deleteTopic', needs: topic('delete'), fields: n => ({ topic: n.topic }) },
  {
    op: 'alterTopic',
    needs: topic('alter'),
    fields: n => ({ topic: n.topic, config: { 'retention.ms': '60000' } }),
  },
  {
    op: 'alterTopic',
    needs: topic('alter'),
    fields: n => ({ topic: n.topic, partitions: 3 }),
  },
  {
    op: 'deleteRecords',
    needs: topic('delete'),
    fields: n => ({ topic: n.topic, partition: 0, before: 0 }),
  },
  { op: 'describeTopic', needs: topic('describe'), fields: n => ({ topic: n.topic }) },
  {
    op: 'fetchMany',
    needs: topic('read'),
    fields: n => ({ topic: n.topic, asOf: 0, partitions: [] }),
  },
  { op: 'searchRecords', needs: topic('read'), fields: n => ({ topic: n.topic, text: 'v' }) },
  {
    op: 'listDeadLetters',
    needs: topic('read'),
    fields: n => ({ topic: n.topic, partition: 0, from: 0, to: 0 }),
  },
  {
    op: 'replayDeadLetters',
    needs: topic('read'),
    fields: n => ({ topic: n.topic, partition: 0, from: 0, to: 0 }),
  },
  {
    op: 'readRegistry',
    needs: topic('describe'),
    fields: n => ({ route: 'GET /subjects/{subject}/versions', subject: `${n.topic}-key` }),
    may: ['UNKNOWN_SCHEMA'],
  },
  {
    op: 'changeRegistry',
    needs: topic('delete'),
    fields: n => ({ route: 'DELETE /subjects/{subject}', subject: `${n.topic}-value` }),
    may: ['UNKNOWN_SCHEMA'],
  },
  { op: 'listOffsets', needs: topic('describe'), fields: n => ({ topic: n.topic, at: 'end' }) },
  {
    op: 'joinGroup',
    needs: groupAndTopic('read'),
    fields: n => ({ ...member(n), topics: [n.topic] }),
  },
  { op: 'leaveGroup', needs: group('read'), fields: member, may: noMember },
  {
    op: 'releasePartitions',
    needs: group('read'),
    fields: n => ({ ...member(n), partitions: [] }),
    may: noMember,
  },
  {
    op: 'commitOffsets',
    needs: groupAndTopic('read'),
    fields: n => ({ group: n.group, offsets: [{ topic: n.topic, partition: 0, offset: 0 }] }),
  },
  { op: 'reportFailures', needs: group('read'), fields: n => ({ group: n.group, failures: [] }) },
  { op: 'describeFailures', needs: group('describe'), fields: n => ({ group: n.group }) },
  { op: 'fetchOffsets', needs: group('describe'), fields: n => ({ group: n.group }) },
  {
    op: 'openShareGroup',
    needs: groupAndTopic('read'),
    fields: n => ({ group: n.group, topics: [n.topic] }),
  },
  {
    op: 'shareFetch',
    given: 'share',
    needs: groupAndTopic('read'),
    fields: n => ({ ...member(n), topics: [n.topic], maxWaitMs: 0 }),
  },
  {
    op: 'shareFetch',
    given: 'share',
    needs: groupAndTopic('read'),
    fields: n => ({ ...member(n), maxWaitMs: 0 }),
  },
  {
    op: 'shareAcknowledge',
    given: 'share',
    needs: groupAndTopic('read'),
    fields: n => ({
      ...member(n),
      records: [{ topic: n.topic, partition: 0, offset: 0, type: 'accept' }],
    }),
  },
  {
    op: 'keepDeadLetters',
    given: 'share',
    needs: groupAndTopic('read'),
    fields: n => ({ ...member(n), topic: n.topic, topicId: 1, partition: 0, records: [] }),
  },
  {
    op: 'openDeadLetters',
    needs: n => [...groupAndTopic('read')(n), ['topic', n.second, 'write']],
    fields: n => ({ topic: n.second, group: n.group, source: n.topic }),
  },
  { op: 'leaveShareGroup', given: 'share', needs: group('read'), fields: member },
  {
    op: 'describeGroup',
    given: 'offsets',
    needs: group('describe'),
    fields: n => ({ group: n.group }),
  },
  {
    op: 'describeGroup',
    given: 'share',
    needs: group('describe'),
    fields: n => ({ group: n.group }),
  },
  {
    op: 'resetOffsets',
    needs: groupAndTopic('alter'),
    fields: n => ({ group: n.group, to: 'end', topics: [n.topic] }),
  },
  {
    op: 'resetOffsets',
    given: 'offsets',
    needs: groupAndTopic('alter'),
    fields: n => ({ group: n.group, to: 'end' }),
  },
  {
    op: 'resetOffsets',
    given: 'share',
    needs: groupAndTopic('alter'),
    fields: n => ({ group: n.group, to: 'end' }),
  },
  {
    op: 'deleteOffsets',
    given: 'offsets',
    needs: groupAndTopic('delete'),
    fields: n => ({ group: n.group, topics: [n.topic] }),
  },
  {
    op: 'deleteGroup',
    given: 'offsets',
    needs: group('delete'),
    fields: n => ({ group: n.group }),
  },
  { op: 'describeLog', needs: cluster('describe'), fields: nothing },
  { op: 'snapshot', needs: none, fields: nothing },
  { op: 'findPosition', needs: none, fields: () => ({ asOf: { time: 0 } }) },
  { op: 'openSnapshot', needs: cluster('alter'), fields: nothing, may: ['LIMIT_EXCEEDED'] },
  {
    op: 'openPastSnapshot',
    needs: cluster('alter'),
    fields: () => ({ asOf: { event: 2 ** 40 } }),
    may: ['HISTORY_UNAVAILABLE', 'LIMIT_EXCEEDED'],
  },
  { op: 'readPastBatches', needs: cluster('alter'), fields: () => hold, may: wrongFields },
  {
    op: 'startRestore',
    needs: cluster('alter'),
    fields: () => ({ asOf: { event: 2 ** 40 } }),
    may: ['HISTORY_UNAVAILABLE'],
  },
  { op: 'listRestores', needs: cluster('alter'), fields: nothing },
  {
    op: 'cancelRestore',
    needs: cluster('alter'),
    fields: () => ({ restoreId: 2 ** 40 }),
    may: ['INVALID_REQUEST'],
  },
  { op: 'describeHistory', needs: cluster('describe'), fields: nothing },
  { op: 'setHistory', needs: cluster('alter'), fields: () => ({ windowMs: 0 }) },
  { op: 'readSnapshot', needs: cluster('alter'), fields: () => pageNumber, may: wrongFields },
  { op: 'renewSnapshot', needs: cluster('alter'), fields: () => hold, may: wrongFields },
  { op: 'closeSnapshot', needs: cluster('alter'), fields: () => hold, may: wrongFields },
  { op: 'restoreTopic', needs: cluster('alter'), fields: () => pageBytes, may: wrongFields },
  { op: 'restoreBatches', needs: cluster('alter'), fields: () => hold, may: wrongFields },
  { op: 'restoreState', needs: cluster('alter'), fields: () => hold, may: wrongFields },
  { op: 'describeRestore', needs: cluster('alter'), fields: () => hold, may: wrongFields },
  { op: 'finishRestore', needs: cluster('alter'), fields: () => hold, may: wrongFields },
  { op: 'dropRestore', needs: cluster('alter'), fields: () => hold, may: wrongFields },
  { op: 'importTopic', needs: cluster('alter'), fields: () => importRow, may: wrongFields },
  {
    op: 'readImport',
    needs: cluster('alter'),
    fields: () => ({ ...hold, partition: 0, from: 0, to: 1 }),
    may: ['UNKNOWN_TOPIC'],
  },
  { op: 'switchLog', needs: cluster('alter'), fields: () => ({ spec: 'memory' }) },
  { op: 'confirmTime', needs: cluster('alter'), fields: () => ({ time: Date.now() }) },
  { op: 'sealLog', needs: cluster('alter'), fields: nothing },
  { op: 'changeMirror', needs: cluster('alter'), fields: () => ({ action: 'remove' }) },
  {
    op: 'moveSegment',
    needs: cluster('alter'),
    fields: () => ({ index: 0, spec: 'memory' }),
    may: ['INVALID_SPEC'],
  },
  {
    op: 'drainLogDir',
    needs: cluster('alter'),
    fields: () => ({ dir: '/none' }),
    may: ['INVALID_REQUEST'],
  },
  { op: 'trimLog', needs: cluster('alter'), fields: () => ({ lsn: 0 }) },
  {
    op: 'retirePrefix',
    needs: cluster('alter'),
    fields: () => ({ spec: 'memory' }),
    may: ['INVALID_SPEC'],
  },
  { op: 'verifyLog', needs: cluster('alter'), fields: nothing },
  { op: 'describeCluster', needs: cluster('describe'), fields: nothing },
  { op: 'checkSwitch', needs: cluster('alter'), fields: () => ({ spec: 'memory' }) },
  { op: 'adviseLog', needs: cluster('describe'), fields: nothing },
  { op: 'describeLoad', needs: cluster('describe'), fields: nothing },
  { op: 'describeBroker', needs: cluster('describe'), fields: nothing },
  { op: 'listConnections', needs: cluster('describe'), fields: nothing },
  { op: 'listTransactions', needs: cluster('describe'), fields: nothing },
  { op: 'abortTransaction', needs: cluster('alter'), fields: () => ({ transaction: 2 ** 40 }) },
  { op: 'closeConnection', needs: cluster('alter'), fields: () => ({ connection: 2 ** 40 }) },
  {
    op: 'addNode',
    needs: cluster('alter'),
    fields: () => ({ node: 'n9', peerUrl: 'ws://127.0.0.1:1' }),
    may: ['INVALID_REQUEST'],
  },
  {
    op: 'drainNode',
    needs: cluster('alter'),
    fields: () => ({ node: 'n9' }),
    may: ['INVALID_REQUEST'],
  },
  {
    op: 'describeDrain',
    needs: cluster('describe'),
    fields: () => ({ node: 'n9' }),
    may: ['INVALID_REQUEST'],
  },
  {
    op: 'removeNode',
    needs: cluster('alter'),
    fields: () => ({ node: 'n9' }),
    may: ['INVALID_REQUEST'],
  },
  {
    op: 'createToken',
    needs: cluster('alter'),
    fields: n => ({
      tokenId: n.topic.padEnd(16, '0').replaceAll('-', '0'),
      hash: Buffer.alloc(32),
      principal: 'User:made',
    }),
  },
  { op: 'listTokens', needs: cluster('describe'), fields: nothing },
  {
    op: 'revokeToken',
    needs: cluster('alter'),
    fields: () => ({ tokenId: 'z'.repeat(16) }),
    may: ['UNKNOWN_TOKEN'],
  },
  {
    op: 'revokeSubject',
    needs: cluster('alter'),
    fields: () => ({ subject: 'ann', minter: 'User:other' }),
  },
  {
    op: 'createAcls',
    needs: cluster('alter'),
    fields: n => ({
      bindings: [
        { principal: 'User:made', resource: 'topic', name: n.topic, operation: 'describe' },
      ],
    }),
  },
  {
    op: 'deleteAcls',
    needs: cluster('alter'),
    fields: () => ({ filter: { principal: 'User:made' } }),
  },
  { op: 'listAcls', needs: cluster('describe'), fields: nothing },
  {
    op: 'setQuota',
    needs: cluster('alter'),
    fields: () => ({ principal: 'User:made', quota: { connections: 9 } }),
  },
  { op: 'listQuotas', needs: cluster('describe'), fields: nothing },
  {
    op: 'setClientQuota',
    needs: cluster('alter'),
    fields: () => ({ entity: { clientId: 'made' }, quota: { producerByteRate: 9 } }),
  },
  { op: 'listClientQuotas', needs: cluster('describe'), fields: nothing },
  {
    op: 'setScramCredential',
    needs: cluster('alter'),
    fields: () => ({ principal: 'User:made', mechanism: 'SCRAM-SHA-256', password: null }),
    may: ['UNKNOWN_TOKEN'],
  },
  { op: 'listScramCredentials', needs: cluster('describe'), fields: nothing },
  {
    op: 'authenticate',
    needs: none,
    fields: n => ({ auth: { token: n.key } }),
  },
  {
    op: 'mintToken',
    needs: none,
    fields: n => ({
      grants: [{ resource: 'topic', pattern: 'literal', name: n.topic, operations: ['read'] }],
    }),
    // A scoped token cannot mint a wider one.
    may: ['AUTHORIZATION_FAILED'],
  },
  {
    op: 'createTable',
    given: 'no topic',
    needs: topic('create'),
    fields: n => ({ table: n.topic }),
  },
  { op: 'lookup', given: 'table', needs: topic('read'), fields: n => ({ table: n.topic }) },
  {
    op: 'watch',
    given: 'table',
    needs: topic('read'),
    fields: n => ({ table: n.topic, credit: 0 }),
  },
  {
    op: 'commit',
    given: 'table',
    needs: topic('write'),
    fields: n => ({ tables: [{ table: n.topic, writes }] }),
  },
  {
    op: 'commit',
    given: 'table',
    needs: n => [
      ['topic', n.topic, 'read'],
      ['topic', n.second, 'write'],
    ],
    fields: n => ({
      tables: [{ table: n.topic, checks: [{ key: 'k', revision: null }] }],
      batches: [{ topic: n.second, partition: 0, batch }],
    }),
  },
  {
    op: 'commit',
    needs: groupAndTopic('read'),
    fields: n => ({
      tables: [],
      commit: { group: n.group, offsets: [{ topic: n.topic, partition: 0, offset: 0 }] },
    }),
  },
  ...['fetchCheckpoint', 'fetchTile', 'resetOrigin'].map(op => ({
    op,
    needs: op === 'resetOrigin' ? cluster('alter') : topic('read'),
    fields: (n: { readonly topic: string }) => ({
      topic: n.topic,
      partition: 0,
      level: 0,
      index: 0,
    }),
    may: ['NOT_VERIFIABLE'],
  })),
  { op: 'openJobs', needs: topic('describe'), fields: jobs({}) },
  {
    op: 'openJobs',
    given: 'no topic',
    needs: n => [
      ['topic', n.topic, 'create'],
      ['topic', n.topic, 'describe'],
    ],
    fields: jobs({}),
  },
  {
    op: 'openJobs',
    given: 'jobs',
    needs: topicAndFailed('describe', 'write'),
    fields: jobs({ worker: true }),
  },
  ...[
    { type: 'add', value: batch },
    { type: 'add', value: batch, delayMs: 3_600_000 },
    { type: 'repeat', value: batch, everyMs: 3_600_000 },
    { type: 'replaceWithMaxDelay', value: batch, maxDelayMs: 1000 },
    { type: 'cancel' },
    { type: 'runNow' },
  ].map(action => ({ op: 'commitJobs', needs: topic('write'), fields: jobAction(action) })),
  ...[{ type: 'start' }, { type: 'progress', progress: '1' }, { type: 'complete' }].map(action => ({
    op: 'commitJobs',
    needs: worker,
    fields: jobAction({ ...action, partition: 0, offset: 0 }),
    // It lacks the acknowledgment.
    may: action.type === 'complete' ? ['INVALID_REQUEST'] : [],
  })),
  {
    op: 'commitJobs',
    given: 'jobs',
    needs: n => [...worker(n), ['topic', `${n.topic}.failed`, 'write']],
    fields: n => ({
      ...jobAction({ type: 'fail', error: 'e', partition: 0, offset: 0 })(n),
      batches: [{ topic: `${n.topic}.failed`, partition: 0, batch }],
    }),
    may: ['INVALID_REQUEST'],
  },
  {
    op: 'commitJobs',
    given: 'table',
    needs: n => [
      ['topic', n.topic, 'write'],
      ['topic', n.second, 'write'],
    ],
    fields: n => ({
      tables: [{ table: n.topic, writes }],
      jobs: [{ type: 'add', topic: n.second, value: batch }],
    }),
  },
  { op: 'createStream', needs: stream('create'), fields: inStream({}) },
  ...(
    [
      ['appendStream', 'write', { values: [Uint8Array.of(1)] }],
      ['describeStream', 'describe', {}],
      ['deleteStream', 'delete', {}],
    ] as const
  ).map(
    ([op, operation, fields]): Row => ({
      op,
      given: 'stream',
      needs: stream(operation),
      fields: inStream(fields),
    }),
  ),
  {
    op: 'subscribe',
    given: 'stream',
    needs: stream('read'),
    fields: names => ({ topic: `/${names.topic}`, partition: 0, from: 0, credit: 1 }),
  },
  { op: 'heartbeatStreams', needs: none, fields: () => ({ pipe: 'p' }) },
  { op: 'listStreams', needs: none, fields: nothing },
  { op: 'getJobs', needs: topic('read'), fields: jobs({ ids: ['a'] }) },
  { op: 'describeJobs', needs: topic('describe'), fields: jobs({}) },
  { op: 'listJobs', needs: topic('read'), fields: jobs({ state: 'scheduled' }) },
  {
    op: 'listJobs',
    given: 'jobs',
    needs: topicAndFailed('read', 'read'),
    fields: jobs({ state: 'failed' }),
  },
  ...['retryJobs', 'discardJobs'].map(
    (op): Row => ({
      op,
      given: 'jobs',
      needs: topicAndFailed('write', 'read'),
      fields: jobs({ all: true }),
    }),
  ),
  ...['clearJobs', 'removeFinishedJobs'].map(
    (op): Row => ({ op, given: 'jobs', needs: topic('delete'), fields: jobs({ all: true }) }),
  ),
  { op: 'grantLease', needs: none, fields: () => ({ ttlMs: 3_600_000 }) },
  { op: 'renewLease', needs: none, fields: () => ({ lease: 'x' }), may: ['LEASE_EXPIRED'] },
  { op: 'endLease', needs: none, fields: () => ({ lease: 'x' }) },
  { op: 'sqlFetch', needs: none, fields: () => ({ cursor: 1 }), may: ['INVALID_REQUEST'] },
  { op: 'sqlClose', needs: none, fields: () => ({ cursor: 1 }) },
  { op: 'health', needs: none, fields: nothing },
  { op: 'ping', needs: none, fields: nothing },
]

export interface ScopeGrant {
  readonly resource: ResourceType
  readonly pattern: 'literal' | 'prefixed'
  readonly name: string
  readonly operations: readonly AclOperation[]
  readonly readKey?: string
}

export interface Cell {
  readonly column: string
  readonly acls: readonly Frame[]
  readonly scope?: readonly ScopeGrant[]
  readonly allowed: boolean
  readonly missing?: boolean
}

export const alice = 'User:alice'
/** A grant that covers nothing that any row needs. */
export const elsewhere: ScopeGrant = {
  resource: 'topic',
  pattern: 'literal',
  name: 'elsewhere',
  operations: aclOperations,
}

const allow = ([resource, name, operation]: Need, more: Frame = {}): Frame => ({
  principal: alice,
  resource,
  name,
  operation,
  ...more,
})
const prefixed = (need: Need): Frame =>
  need[0] === 'cluster'
    ? allow(need, { name: '*' })
    : allow(need, { pattern: 'prefixed', name: need[1].slice(0, -1) })
const granted = ([resource, name, operation]: Need): ScopeGrant => ({
  resource,
  pattern: 'literal',
  name,
  operations: [operation],
})
const otherName = ([resource, name]: Need): string => (resource === 'cluster' ? name : `${name}x`)

/** All cells of a row. If it needs several permissions, each is withheld once. */
export function cellsOf(needs: readonly Need[]): readonly Cell[] {
  const exact = needs.map(need => allow(need))
  const isOpen = needs.length === 0
  const cells: Cell[] = [
    { column: 'allowed exactly', acls: exact, allowed: true },
    { column: 'allowed by prefix', acls: needs.map(prefixed), allowed: true },
    { column: 'allowed by *', acls: needs.map(need => allow(need, { name: '*' })), allowed: true },
    {
      column: 'allowed for all principals',
      acls: needs.map(need => allow(need, { principal: 'User:*' })),
      allowed: true,
    },
    {
      column: 'within its scope',
      acls: exact,
      scope: isOpen ? [elsewhere] : needs.map(granted),
      allowed: true,
    },
    { column: 'no rule', acls: [], allowed: isOpen },
    { column: 'no rule, nothing there', acls: [], allowed: isOpen, missing: true },
    {
      column: 'a rule for another principal',
      acls: needs.map(need => allow(need, { principal: 'User:bob' })),
      allowed: isOpen,
    },
  ]
  if (isOpen) {
    const all = aclOperations.map(operation =>
      allow(['topic', '*', operation], { permission: 'deny' }),
    )
    cells.push({ column: 'denied of all topics', acls: all, allowed: true })
    return cells
  }
  for (const [i, need] of needs.entries()) {
    const [resource, name, operation] = need
    const others = exact.filter((_, j) => j !== i)
    const which = needs.length === 1 ? '' : ` (${operation} ${resource})`
    const lacking = (column: string, acls: readonly Frame[], more: Partial<Cell> = {}): void => {
      cells.push({ column: column + which, acls, allowed: false, ...more })
    }
    const deny = { permission: 'deny' }
    lacking('denied', [...exact, allow(need, deny)])
    lacking('denied by *', [...exact, allow(need, { ...deny, name: '*' })])
    lacking('denied for all principals', [...exact, allow(need, { ...deny, principal: 'User:*' })])
    lacking('denied by prefix', [...exact, { ...prefixed(need), ...deny }])
    // Keep the permissions that the row's other needs require on the same name.
    const isElse = (held: AclOperation): boolean =>
      !implies(held, operation) &&
      !needs.some(([r, n, o], j) => j !== i && r === resource && n === name && o === held)
    const wrong = operationsOn[resource].filter(isElse)
    lacking('wrong operation', [...others, ...wrong.map(held => allow([resource, name, held]))])
    const wrongNames = resource === 'cluster' ? [] : operationsOn[resource]
    const wrongTypes = (['topic', 'group'] as const).filter(type => type !== resource)
    lacking('wrong resource', [
      ...others,
      ...wrongNames.map(held => allow([resource, otherName(need), held])),
      ...wrongTypes
        .filter(type => !needs.some(([r, n]) => r === type && n === name))
        .flatMap(type => operationsOn[type].map(held => allow([type, name, held]))),
    ])
    const rest = needs.filter((_, j) => j !== i).map(granted)
    lacking('scope too narrow', exact, { scope: [...rest, elsewhere] })
    lacking('super user, scope too narrow', [], { scope: [...rest, elsewhere] })
    if (resource === 'topic' && operation === 'read')
      lacking('scope with a read key', exact, {
        scope: [...rest, { ...granted(need), readKey: 'k' }],
      })
  }
  return cells
}
