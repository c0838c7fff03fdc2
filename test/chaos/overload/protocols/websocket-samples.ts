// Field values for the WebSocket operations. An operation gets those that its parser reads, so a new one needs an entry
// only if it has a field with a new structure.

import { encodeBatch } from '../../../../wire/batches/batch.ts'
import { type Names, namesFor, payloadBytes, rowKey, scratch, verifiableTopic } from '../names.ts'
import type { Fields } from '../protocol.ts'
import { withSmallForm } from '../shapes.ts'

/** For other fields, by the start of the type's name in a parser's error. */
export const valuesByType: Fields = {
  'a string': 'x',
  'an integer': 0,
  'a boolean': false,
  binary: Buffer.from('x'),
  'a map': { x: 'x' },
  'an array': ['x'],
}

export function batchOfSize(bytes: number): Uint8Array {
  return encodeBatch([{ value: Buffer.alloc(bytes, 'x') }], { now: Date.now() })
}

const batch = withSmallForm(batchOfSize(payloadBytes), batchOfSize(1))
const value = withSmallForm(Buffer.from(JSON.stringify('x'.repeat(200_000))), Buffer.from('1'))
const bytesMax = 64 << 20
const otherPrincipal = 'User:other'
/** Invalid as a loglet spec and as a URL, so the broker neither changes its log nor connects anywhere. */
const invalidAddress = 'none'
const firstPartitions = [0, 1, 2, 3, 4, 5, 6, 7]

/** `lsn` is a position at which the fixture exists. */
export function sampleValues(operation: string, lsn: number): Fields {
  const names = namesFor(operation)
  const isShare = /share/i.test(operation)
  const { topic } = names
  return {
    topic: operation.endsWith('Jobs') ? names.jobs : topic,
    topics: [topic],
    partition: 0,
    group: isShare ? names.queue : names.group,
    memberId: 'member',
    table: names.table,
    stream: names.stream,
    from: 0,
    at: 'beginning',
    batch,
    offsets: [{ partition: 0, topic, offset: 0, metadata: 'x' }],
    config: { 'retention.ms': '86400000' },
    maxBytes: bytesMax,
    maxRecords: 2000,
    maxWaitMs: 0,
    credit: bytesMax,
    limit: 1000,
    ttlMs: 2000,
    spec: invalidAddress,
    peerUrl: invalidAddress,
    principal: otherPrincipal,
    ...ownValues(names, lsn)[operation],
  }
}

function ownValues({ topic, table, jobs }: Names, lsn: number): Readonly<Record<string, Fields>> {
  const location = { partition: 0, topic, offset: 0 }
  const letters = { from: 0, to: 1000, offsets: undefined, key: undefined }
  const tables = [{ table, checks: [], writes: [{ key: rowKey, value }] }]
  const binding = { name: 'x', principal: otherPrincipal, resource: 'topic', operation: 'read' }
  const secret = Buffer.alloc(32)
  const verifiable = { topic: verifiableTopic, level: 'entries', index: 0 }
  const ranges = firstPartitions.map(partition => ({ partition, from: 0, to: 1000 }))
  const failedJobs = { all: true, from: undefined }
  return {
    publish: { records: [{ topic, key: 'k', value, headers: { a: 'b' } }] },
    publishIdempotent: { records: [{ topic, value, idempotencyKey: 'k', headers: [['a', 'b']] }] },
    produceMany: { topics: [{ topic, to: [0] }], batches: batch },
    fetch: { format: 'records' },
    fetchMany: { asOf: lsn, partitions: ranges },
    subscribeMany: {
      partitions: firstPartitions.map(slot => ({ slot, topic, partition: slot, from: 0 })),
    },
    searchRecords: { text: 'x' },
    openDeadLetters: { topic: 'letters', source: topic },
    keepDeadLetters: { topicId: 1, records: [{ offset: 0, deliveryCount: 1, message: 'x' }] },
    listDeadLetters: letters,
    replayDeadLetters: { ...letters, error: 'absent' },
    decodeRecords: { records: [{ value: Buffer.from('x') }] },
    readRegistry: { route: 'GET /schemas', subject: undefined, version: undefined },
    changeRegistry: {
      route: 'PUT /config',
      subject: undefined,
      version: undefined,
      body: { compatibility: 'FULL' },
    },
    listOffsets: { partition: undefined },
    createTopic: { topic: 'created' },
    listGroups: { topic: undefined },
    joinGroup: { group: 'members' },
    releasePartitions: { partitions: [{ partition: 0, topic, generation: 0 }] },
    commitOffsets: { group: scratch.group, memberId: undefined },
    reportFailures: { failures: [{ ...location, kind: 'retried', count: 1 }] },
    resetOffsets: { to: 'end', offsets: undefined },
    shareAcknowledge: { records: [{ ...location, type: 'release' }] },
    leaveShareGroup: { except: [location] },
    findPosition: { asOf: { time: 0 } },
    openPastSnapshot: { asOf: { position: lsn } },
    readPastBatches: { partitions: ranges },
    startRestore: { asOf: { position: lsn }, rename: { [topic]: 'restored' }, dryRun: true },
    cancelRestore: { restoreId: 1 },
    finishRestore: { topics: 0 },
    changeMirror: { action: 'pause', spec: undefined },
    createToken: { tokenId: 'a'.repeat(16), hash: secret },
    mintToken: {
      grants: [{ name: topic, resource: 'topic', pattern: 'literal', operations: ['read'] }],
    },
    authenticate: { auth: { token: 'x' } },
    createAcls: { bindings: [binding] },
    deleteAcls: { filter: { principal: otherPrincipal } },
    setQuota: { quota: { connections: 1 } },
    setClientQuota: { entity: { clientId: 'other' }, quota: null },
    setScramCredential: {
      mechanism: 'SCRAM-SHA-256',
      password: { iterations: 4096, salt: secret, saltedPassword: secret },
    },
    createTable: { table: 'created-rows', config: { 'segment.ms': '86400000' } },
    lookup: { from: undefined },
    commit: { tables },
    sql: { text: `select * from ${table} where $1 <> '' limit 50`, values: ['x'] },
    fetchCheckpoint: verifiable,
    fetchTile: verifiable,
    resetOrigin: verifiable,
    commitJobs: { jobs: [{ type: 'add', id: 'job', topic: jobs, value }] },
    getJobs: { ids: ['job'] },
    describeJobs: { topic: undefined, workers: true },
    listJobs: { state: 'waiting', limit: 200 },
    retryJobs: failedJobs,
    discardJobs: failedJobs,
    removeFinishedJobs: { all: true },
    createStream: { stream: `${scratch.stream}.new` },
    appendStream: { values: [value] },
    heartbeatStreams: { topicIds: [1] },
  }
}
