// Well-formed but invalid requests each get one coded error and have no effect. A producer runs on another connection
// throughout, and every record acknowledged to it is read back at the end.

import { assert, property, uint8Array } from 'fast-check'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { itemHeader } from '../../../broker/core/snapshot/items.ts'
import { groupRow, packPage, topicRow } from '../../../broker/core/snapshot/rows.ts'
import { operations } from '../../../broker/gateway/operations.ts'
import { type RunningBroker, startBroker } from '../../../broker/index.ts'
import {
  type Frame,
  pack,
  RawClient,
  rawBatch,
  withCrc,
} from '../../support/broker/gateway/raw-client.ts'
import {
  deadLetterOperations,
  jobOperations,
  streamOperations,
} from '../../support/fuzz/request-generator.ts'

const covered = [
  ...operations.keys(),
  ...deadLetterOperations,
  ...jobOperations,
  ...streamOperations,
]

let broker: RunningBroker
let client: RawClient
let writer: Writer

/** Publishes continuously and tracks the acknowledged records. */
class Writer {
  readonly acked: number[] = []
  private readonly client: RawClient
  private readonly done: Promise<void>
  private stopped = false

  constructor(client: RawClient) {
    this.client = client
    this.done = this.run()
  }

  /** Resolves when at least one more record has been acknowledged. */
  async progress(): Promise<void> {
    const before = this.acked.length
    await expect.poll(() => this.acked.length, { interval: 1 }).toBeGreaterThan(before)
  }

  async stop(): Promise<void> {
    this.stopped = true
    await this.done
  }

  private async run(): Promise<void> {
    for (let n = 0; !this.stopped; n++) {
      const records = [{ topic: 'acked', value: `${n}` }]
      const { offsets } = await this.client.call('publish', { records })
      this.acked.push((offsets as Frame[])[0]?.['offset'] as number)
    }
  }
}

beforeAll(async () => {
  broker = await startBroker({ loglet: 'memory', port: 0, autoCreateTopicsEnable: false })
  client = await RawClient.connect(broker.url)
  await client.call('createTopic', { topic: 'acked' })
  await client.call('createTopic', { topic: 'bad', partitions: 2 })
  writer = new Writer(await RawClient.connect(broker.url))
})

afterAll(async () => {
  await writer.stop()
  await client.close()
  await broker.close()
})

const restoredTopic = {
  topic: 'restored',
  config: {},
  createdAt: 0,
  epochs: [[1, []]] as const,
  ranges: [[0, 1]] as const,
}
const restoredGroup = { group: 'restored', assignor: 'sticky' as const, offsets: [] }

function restoredItems(): Uint8Array {
  const batch = rawBatch([{ value: 'v' }])
  const header = itemHeader({ offset: 0, next: 1, timestamp: 0, batch })
  return Buffer.concat([header, batch])
}

/** A valid request for each operation that has fields. Tests replace one field at a time. */
const valid: Readonly<Record<string, () => Frame>> = {
  produce: () => ({ topic: 'bad', partition: 0, batch: rawBatch([{ value: 'v' }]) }),
  produceMany: () => ({ topics: [{ topic: 'bad', to: [0] }], batches: rawBatch([{ value: 'v' }]) }),
  publish: () => ({ records: [{ topic: 'bad', value: 'v' }] }),
  publishIdempotent: () => ({ records: [{ topic: 'bad', value: 'v', idempotencyKey: 'k' }] }),
  initProducer: () => ({ producerId: 1, producerEpoch: 0 }),
  fetch: () => ({ topic: 'bad', partition: 0, from: 'beginning', maxWaitMs: 0 }),
  subscribe: () => ({ topic: 'bad', partition: 0, from: 'beginning', credit: 0 }),
  subscribeMany: () => ({ credit: 0, partitions: [] }),
  unsubscribe: () => ({ sub: 1 }),
  createTopic: () => ({ topic: 'bad', ifNotExists: true }),
  deleteTopic: () => ({ topic: 'bad' }),
  alterTopic: () => ({ topic: 'bad', config: { 'max.message.bytes': '1000' } }),
  deleteRecords: () => ({ topic: 'bad', partition: 0, before: 0 }),
  listTopics: () => ({}),
  describeTopic: () => ({ topic: 'bad' }),
  decodeRecords: () => ({ topic: 'bad', records: [] }),
  fetchMany: () => ({ topic: 'bad', asOf: 0, partitions: [] }),
  searchRecords: () => ({ topic: 'bad', text: 'v' }),
  openDeadLetters: () => ({ topic: 'bad.dlq', group: 's' }),
  keepDeadLetters: () => ({
    group: 's',
    memberId: 'm',
    topic: 'bad',
    topicId: 1,
    partition: 0,
    records: [],
  }),
  listDeadLetters: () => ({ topic: 'bad', partition: 0, from: 0, to: 1 }),
  replayDeadLetters: () => ({ topic: 'bad', partition: 0, from: 0, to: 1 }),
  listOffsets: () => ({ topic: 'bad', at: 'end' }),
  joinGroup: () => ({ group: 'g', memberId: 'm', topics: ['bad'] }),
  leaveGroup: () => ({ group: 'g', memberId: 'm' }),
  releasePartitions: () => ({ group: 'g', memberId: 'm', partitions: [] }),
  commitOffsets: () => ({ group: 'h', offsets: [] }),
  reportFailures: () => ({
    group: 'g',
    failures: [{ kind: 'hung', count: 1, topic: 'bad', partition: 0, offset: 0 }],
  }),
  describeFailures: () => ({ group: 'g' }),
  fetchOffsets: () => ({ group: 'g' }),
  openShareGroup: () => ({ group: 's', topics: ['bad'] }),
  shareFetch: () => ({ group: 's', memberId: 'm', maxWaitMs: 0 }),
  shareAcknowledge: () => ({ group: 's', memberId: 'm', records: [] }),
  leaveShareGroup: () => ({ group: 's', memberId: 'm' }),
  listGroups: () => ({}),
  describeGroup: () => ({ group: 'g' }),
  resetOffsets: () => ({ group: 'h', to: 'end', topics: ['bad'] }),
  deleteOffsets: () => ({ group: 'h', topics: ['bad'] }),
  deleteGroup: () => ({ group: 'h' }),
  describeLog: () => ({}),
  snapshot: () => ({}),
  openSnapshot: () => ({}),
  findPosition: () => ({ asOf: { time: 0 } }),
  openPastSnapshot: () => ({ asOf: { event: 2 ** 40 } }),
  readPastBatches: () => ({ snapshot: 's', topic: 'any', partitions: [] }),
  startRestore: () => ({ asOf: { event: 2 ** 40 } }),
  listRestores: () => ({}),
  cancelRestore: () => ({ restoreId: 2 ** 40 }),
  describeHistory: () => ({}),
  setHistory: () => ({ windowMs: 0 }),
  readSnapshot: () => ({ snapshot: 's', page: 0 }),
  renewSnapshot: () => ({ snapshot: 's' }),
  closeSnapshot: () => ({ snapshot: 's' }),
  restoreTopic: () => ({ restore: 'r', index: 0, page: packPage([topicRow(restoredTopic)]) }),
  restoreBatches: () => ({
    restore: 'r',
    index: 9,
    partition: 0,
    after: 0,
    items: restoredItems(),
  }),
  restoreState: () => ({ restore: 'r', kind: 'groups', page: packPage([groupRow(restoredGroup)]) }),
  finishRestore: () => ({ restore: 'none', topics: 0 }),
  dropRestore: () => ({ restore: 'r' }),
  describeRestore: () => ({ restore: 'r' }),
  importTopic: () => ({
    restore: 'i',
    page: packPage([topicRow({ ...restoredTopic, topic: 'imported' })]),
    sourceId: 'source',
    leaderEpochs: new Uint8Array(8),
    copiedAt: 0,
  }),
  readImport: () => ({ restore: 'i', partition: 0, from: 0, to: 1 }),
  switchLog: () => ({ spec: 'memory' }),
  sealLog: () => ({}),
  changeMirror: () => ({ action: 'remove' }),
  confirmTime: () => ({ time: Date.now() }),
  drainLogDir: () => ({ dir: '/none' }),
  moveSegment: () => ({ index: 0, spec: 'memory' }),
  trimLog: () => ({ lsn: 0 }),
  retirePrefix: () => ({ spec: 'memory' }),
  verifyLog: () => ({}),
  describeCluster: () => ({}),
  checkSwitch: () => ({ spec: 'memory' }),
  adviseLog: () => ({}),
  describeLoad: () => ({ since: 0 }),
  describeBroker: () => ({}),
  listConnections: () => ({ limit: 10 }),
  closeConnection: () => ({ connection: 2 ** 40 }),
  listTransactions: () => ({ limit: 10 }),
  abortTransaction: () => ({ transaction: 2 ** 40 }),
  addNode: () => ({ node: 'n4', peerUrl: 'ws://127.0.0.1:1' }),
  drainNode: () => ({ node: 'n4', cancel: true }),
  describeDrain: () => ({ node: 'n4' }),
  removeNode: () => ({ node: 'n4' }),
  authenticate: () => ({ auth: { token: 'x' } }),
  mintToken: () => ({
    grants: [{ resource: 'topic', pattern: 'literal', name: 'bad', operations: ['read'] }],
  }),
  createToken: () => ({ tokenId: 'k'.repeat(16), hash: Buffer.alloc(32), principal: 'User:a' }),
  listTokens: () => ({}),
  revokeToken: () => ({ tokenId: 'k'.repeat(16) }),
  revokeSubject: () => ({ subject: 'ann' }),
  createAcls: () => ({
    bindings: [{ principal: 'User:a', resource: 'topic', name: 'bad', operation: 'read' }],
  }),
  deleteAcls: () => ({ filter: {} }),
  listAcls: () => ({}),
  setQuota: () => ({ principal: 'User:a', quota: { requestRate: 1 } }),
  listQuotas: () => ({}),
  setClientQuota: () => ({ entity: { clientId: 'a' }, quota: { producerByteRate: 1 } }),
  listClientQuotas: () => ({}),
  setScramCredential: () => ({
    principal: 'User:a',
    mechanism: 'SCRAM-SHA-256',
    password: { iterations: 4096, salt: Buffer.alloc(16), saltedPassword: Buffer.alloc(32) },
  }),
  listScramCredentials: () => ({}),
  openJobs: () => ({ topic: 'bad' }),
  commitJobs: () => ({ jobs: [{ type: 'cancel', topic: 'bad', id: 'a' }] }),
  getJobs: () => ({ topic: 'bad', ids: ['a'] }),
  describeJobs: () => ({}),
  listJobs: () => ({ topic: 'bad', state: 'waiting' }),
  retryJobs: () => ({ topic: 'bad', all: true }),
  discardJobs: () => ({ topic: 'bad', all: true }),
  clearJobs: () => ({ topic: 'bad' }),
  removeFinishedJobs: () => ({ topic: 'bad', all: true }),
  createStream: () => ({ stream: 'bad', ifNotExists: true }),
  appendStream: () => ({ stream: 'bad', values: [Buffer.from('v')] }),
  heartbeatStreams: () => ({ pipe: 'p' }),
  describeStream: () => ({ stream: 'bad' }),
  deleteStream: () => ({ stream: 'bad' }),
  listStreams: () => ({}),
  health: () => ({}),
  ping: () => ({}),
}

const required: Readonly<Record<string, readonly string[]>> = {
  produce: ['topic', 'partition', 'batch'],
  produceMany: ['topics', 'batches'],
  publish: ['records'],
  publishIdempotent: ['records'],
  initProducer: [],
  fetch: ['topic', 'partition', 'from'],
  subscribe: ['topic', 'partition', 'from', 'credit'],
  subscribeMany: ['credit', 'partitions'],
  unsubscribe: ['sub'],
  createTopic: ['topic'],
  deleteTopic: ['topic'],
  alterTopic: ['topic'],
  deleteRecords: ['topic', 'partition', 'before'],
  listTopics: [],
  describeTopic: ['topic'],
  decodeRecords: ['topic', 'records'],
  fetchMany: ['topic', 'asOf', 'partitions'],
  searchRecords: ['topic'],
  openDeadLetters: ['topic', 'group'],
  keepDeadLetters: ['group', 'memberId', 'topic', 'topicId', 'partition', 'records'],
  listDeadLetters: ['topic', 'partition', 'from', 'to'],
  replayDeadLetters: ['topic', 'partition', 'from', 'to'],
  listOffsets: ['topic', 'at'],
  joinGroup: ['group', 'memberId'],
  leaveGroup: ['group', 'memberId'],
  releasePartitions: ['group', 'memberId', 'partitions'],
  commitOffsets: ['group', 'offsets'],
  reportFailures: ['group', 'failures'],
  describeFailures: ['group'],
  fetchOffsets: ['group'],
  openShareGroup: ['group', 'topics'],
  shareFetch: ['group', 'memberId'],
  shareAcknowledge: ['group', 'memberId', 'records'],
  leaveShareGroup: ['group', 'memberId'],
  listGroups: [],
  describeGroup: ['group'],
  resetOffsets: ['group', 'to'],
  deleteOffsets: ['group', 'topics'],
  deleteGroup: ['group'],
  describeLog: [],
  snapshot: [],
  openSnapshot: [],
  findPosition: ['asOf'],
  openPastSnapshot: ['asOf'],
  readPastBatches: ['snapshot', 'topic', 'partitions'],
  startRestore: ['asOf'],
  listRestores: [],
  cancelRestore: ['restoreId'],
  describeHistory: [],
  setHistory: ['windowMs'],
  readSnapshot: ['snapshot', 'page'],
  renewSnapshot: ['snapshot'],
  closeSnapshot: ['snapshot'],
  restoreTopic: ['restore', 'index', 'page'],
  restoreBatches: ['restore', 'index', 'partition', 'after', 'items'],
  restoreState: ['restore'],
  finishRestore: ['restore', 'topics'],
  dropRestore: ['restore'],
  describeRestore: [],
  importTopic: ['restore', 'page', 'sourceId', 'leaderEpochs', 'copiedAt'],
  readImport: ['restore', 'partition', 'from', 'to'],
  switchLog: ['spec'],
  sealLog: [],
  changeMirror: ['action'],
  confirmTime: ['time'],
  drainLogDir: ['dir'],
  moveSegment: ['index', 'spec'],
  trimLog: ['lsn'],
  retirePrefix: ['spec'],
  verifyLog: [],
  describeCluster: [],
  checkSwitch: ['spec'],
  adviseLog: [],
  describeLoad: [],
  describeBroker: [],
  listConnections: [],
  closeConnection: ['connection'],
  listTransactions: [],
  abortTransaction: ['transaction'],
  addNode: ['node', 'peerUrl'],
  drainNode: ['node'],
  describeDrain: ['node'],
  removeNode: ['node'],
  authenticate: [],
  mintToken: ['grants'],
  createToken: ['tokenId', 'hash', 'principal'],
  listTokens: [],
  revokeToken: ['tokenId'],
  revokeSubject: ['subject'],
  createAcls: ['bindings'],
  deleteAcls: ['filter'],
  listAcls: [],
  setQuota: ['principal'],
  listQuotas: [],
  setClientQuota: ['entity'],
  listClientQuotas: [],
  setScramCredential: ['principal', 'mechanism'],
  listScramCredentials: [],
  openJobs: ['topic'],
  commitJobs: ['jobs'],
  getJobs: ['topic', 'ids'],
  describeJobs: [],
  listJobs: ['topic', 'state'],
  retryJobs: ['topic', 'all'],
  discardJobs: ['topic', 'all'],
  clearJobs: ['topic'],
  removeFinishedJobs: ['topic', 'all'],
  createStream: ['stream'],
  appendStream: ['stream'],
  heartbeatStreams: ['pipe'],
  describeStream: ['stream'],
  deleteStream: ['stream'],
  listStreams: [],
  health: [],
  ping: [],
}

/** Optional fields, which must have the right type if present. */
const optional: Readonly<Record<string, readonly string[]>> = {
  produce: ['expect', 'acks', 'partitions', 'autoCreate'],
  produceMany: ['acks'],
  publish: ['expect', 'acks', 'producer'],
  initProducer: ['producerId', 'producerEpoch'],
  fetch: ['maxBytes', 'minBytes', 'maxWaitMs', 'format', 'codecs', 'asOf'],
  fetchMany: ['maxBytes'],
  subscribe: ['format', 'codecs', 'asOf', 'until', 'topicId'],
  subscribeMany: ['format', 'codecs', 'asOf'],
  unsubscribe: ['slots'],
  createTopic: ['partitions', 'config', 'ifNotExists', 'producer'],
  deleteTopic: ['producer'],
  alterTopic: ['config', 'unset', 'partitions', 'producer'],
  listGroups: ['topic'],
  searchRecords: [
    'text',
    'order',
    'partition',
    'from',
    'after',
    'cursor',
    'limit',
    'recordBytesMax',
  ],
  openDeadLetters: ['source'],
  listDeadLetters: ['since', 'until', 'group'],
  replayDeadLetters: ['since', 'until', 'group'],
  listOffsets: ['partition', 'asOf'],
  openShareGroup: ['autoOffsetReset', 'deliveryCountLimit', 'keepsDead'],
  shareFetch: ['topics', 'maxRecords', 'maxBytes', 'maxWaitMs', 'recordLockDurationMs', 'codecs'],
  shareAcknowledge: ['producer'],
  leaveShareGroup: ['except'],
  openSnapshot: ['holdMs', 'security'],
  openPastSnapshot: ['snapshot', 'holdMs', 'security', 'force'],
  readPastBatches: ['maxBytes'],
  startRestore: ['topics', 'groups', 'rename', 'replaceOffsets', 'dryRun'],
  listRestores: ['restoreId', 'waitMs'],
  describeHistory: ['limit', 'topic', 'group'],
  setHistory: ['mirrorWindowMs'],
  renewSnapshot: ['holdMs'],
  restoreState: ['kind', 'page', 'nextProducerId'],
  describeRestore: ['restore', 'from'],
  switchLog: ['expectedIndex'],
  changeMirror: ['spec', 'acks'],
  trimLog: ['force', 'cutHistory'],
  authenticate: ['auth'],
  mintToken: ['ttlMs'],
  createToken: ['expiresAt', 'ttlMs', 'producer'],
  listTokens: ['limit'],
  revokeToken: ['producer'],
  revokeSubject: ['minter', 'jwtLifetimeMs'],
  createAcls: ['producer'],
  deleteAcls: ['producer'],
  listAcls: ['filter'],
  setQuota: ['quota', 'producer'],
  setClientQuota: ['quota', 'producer'],
  setScramCredential: ['password', 'producer'],
  openJobs: ['worker'],
  commitJobs: ['tables', 'batches', 'ack', 'producer'],
  getJobs: ['maxWaitMs'],
  describeJobs: ['topic'],
  listJobs: ['cursor', 'limit'],
  retryJobs: ['jobId', 'from', 'to'],
  discardJobs: ['jobId', 'from', 'to'],
  clearJobs: ['cursor'],
  removeFinishedJobs: ['jobId', 'olderThanMs', 'cursor'],
  createStream: ['contentType', 'ttlMs', 'expiresAt', 'requestId', 'ifNotExists'],
  appendStream: ['topicId', 'values', 'key', 'close', 'writer', 'pipe'],
  heartbeatStreams: ['topicIds'],
  describeStream: ['topicId'],
  deleteStream: ['topicId'],
  listStreams: ['prefix', 'after'],
}

/** Values of many types, so that each field rejects some of them. */
const wrongValues: readonly unknown[] = [[1], { a: [] }, Buffer.from('x'), -1, 0.5, '\u0000?', true]
/** Which of those values a field accepts. */
const accepts: Readonly<Record<string, (value: unknown) => boolean>> = {
  ifNotExists: v => v === true,
  force: v => v === true,
  cutHistory: v => v === true,
  replaceOffsets: v => v === true,
  dryRun: v => v === true,
  'describeHistory.topic': v => typeof v === 'string',
  'readPastBatches.topic': v => typeof v === 'string',
  // These may name a replay topic.
  'keepDeadLetters.topic': v => typeof v === 'string',
  'openDeadLetters.source': v => typeof v === 'string',
  acks: v => v === -1,
  codecs: v => Array.isArray(v),
  slots: v => Array.isArray(v),
  keepsDead: v => v === true,
  autoCreate: v => v === true,
  worker: v => v === true,
  all: v => v === true,
  'listJobs.cursor': () => false,
  'appendStream.key': v => v instanceof Uint8Array,
  'heartbeatStreams.pipe': v => typeof v === 'string',
  'heartbeatStreams.topicIds': v => Array.isArray(v),
  'listStreams.prefix': v => typeof v === 'string',
  requestId: v => typeof v === 'string',
  // Authentication is off here.
  auth: v => typeof v === 'object' && !Array.isArray(v) && !(v instanceof Uint8Array),
  security: v => v === true,
  batch: v => v instanceof Uint8Array,
  'searchRecords.after': v => v instanceof Uint8Array,
  cursor: v => v instanceof Uint8Array,
  text: v => typeof v === 'string',
  group: v => typeof v === 'string',
}

/** Error codes that identify an invalid field. */
const fieldCodes = [
  'INVALID_REQUEST',
  'NUMBER_OUT_OF_RANGE',
  'INVALID_TOPIC_NAME',
  'INVALID_GROUP',
  'INVALID_CONFIG',
  'INVALID_SPEC',
  'INVALID_PARTITIONS',
]

function expectClear(error: Frame): void {
  expect((error['message'] as string).length).toBeGreaterThan(10)
  expect((error['hint'] as string).length).toBeGreaterThan(10)
  expect(error['retriable']).toBe(false)
}

describe('every operation', () => {
  it('is covered by the tables of this test', () => {
    expect(Object.keys(valid).sort()).toEqual(covered.toSorted())
    expect(Object.keys(required).sort()).toEqual(covered.toSorted())
  })

  for (const op of covered) {
    for (const field of required[op] ?? [])
      it(`${op} reports a missing ${field}`, async () => {
        for (const empty of [undefined, null]) {
          const request = { ...valid[op]?.() }
          if (empty === null) request[field] = null
          else delete request[field]
          const error = await client.errorOf(op, request)
          expect(fieldCodes).toContain(error.code)
          expect(error.message).toContain(field)
          expectClear(error)
        }
        await writer.progress()
      })

    for (const field of [...(required[op] ?? []), ...(optional[op] ?? [])])
      it(`${op} reports a wrong type for ${field}`, async () => {
        for (const value of wrongValues) {
          if ((accepts[`${op}.${field}`] ?? accepts[field])?.(value) === true) continue
          const error = await client.errorOf(op, { ...valid[op]?.(), [field]: value })
          expect(fieldCodes, `${op}.${field} ${JSON.stringify(value)}: ${error.code}`).toContain(
            error.code,
          )
          expectClear(error)
        }
      })
  }
})

describe('a request', () => {
  it('with an unknown op gets UNKNOWN_OP', async () => {
    for (const op of ['nonsense', '', 'constructor', '__proto__', 'x'.repeat(10_000)]) {
      const error = await client.errorOf(op)
      expect(error.code).toBe('UNKNOWN_OP')
      expect(error.message.length).toBeLessThan(200)
      expectClear(error)
    }
  })

  it('without an id gets an error with a nil id', async () => {
    for (const id of [undefined, null, 'x', -1, 1.5]) {
      const seen = client.pushes.length
      client.send({ op: 'ping', ...(id === undefined ? {} : { id }) })
      const pushes = await client.untilPushed(all => all.length > seen)
      expect(pushes.at(-1)).toMatchObject({
        id: null,
        error: { code: expect.stringMatching(/^(INVALID_REQUEST|NUMBER_OUT_OF_RANGE)$/) },
      })
    }
  })

  it('with an invalid topic name gets INVALID_TOPIC_NAME', async () => {
    const names = ['', '.', '..', '../bad', 'a/b', 'a b', 'ü', 'a\u0000', 'x'.repeat(300)]
    for (const topic of names)
      for (const op of ['createTopic', 'produce', 'fetch', 'subscribe', 'describeTopic']) {
        const error = await client.errorOf(op, { ...valid[op]?.(), topic })
        expect(error, `${op} ${topic}`).toMatchObject({ code: 'INVALID_TOPIC_NAME', limit: 249 })
        expect(error.message.length).toBeLessThan(200)
      }
    const records = [{ topic: '../bad', value: 'v' }]
    expect(await client.errorOf('publish', { records })).toMatchObject({
      code: 'INVALID_TOPIC_NAME',
    })
  })

  it('for a missing topic gets UNKNOWN_TOPIC, which says that auto-creation is off', async () => {
    for (const op of ['produce', 'fetch', 'subscribe', 'describeTopic', 'listOffsets'])
      expect(await client.errorOf(op, { ...valid[op]?.(), topic: 'missing' }), op).toMatchObject({
        code: 'UNKNOWN_TOPIC',
        topic: 'missing',
        autoCreate: false,
      })
    for (const op of ['deleteTopic', 'alterTopic'])
      expect(await client.errorOf(op, { ...valid[op]?.(), topic: 'missing' }), op).toMatchObject({
        code: 'UNKNOWN_TOPIC',
      })
    const records = [{ topic: 'missing', value: 'v' }]
    expect(await client.errorOf('publish', { records })).toMatchObject({
      code: 'UNKNOWN_TOPIC',
      autoCreate: false,
    })
  })

  it('for a missing partition gets UNKNOWN_PARTITION', async () => {
    for (const partition of [2, 2 ** 31, 2 ** 32, 2 ** 53 - 1])
      for (const op of ['produce', 'fetch', 'subscribe', 'listOffsets'])
        expect(await client.errorOf(op, { ...valid[op]?.(), partition }), op).toMatchObject({
          code: 'UNKNOWN_PARTITION',
        })
  })

  it('for an offset beyond the end gets OFFSET_OUT_OF_RANGE with the range', async () => {
    for (const from of [1, 2 ** 32, 2 ** 53 - 1])
      for (const op of ['fetch', 'subscribe'])
        expect(await client.errorOf(op, { ...valid[op]?.(), from }), op).toMatchObject({
          code: 'OFFSET_OUT_OF_RANGE',
          start: 0,
          end: 0,
        })
  })

  it('for too many partitions gets INVALID_PARTITIONS', async () => {
    const { batch } = (valid['produce'] as () => Frame)()
    const target = { topic: 'bad', partition: 0, batch }
    for (const partitions of [0, 10_001, 2 ** 53 - 1])
      for (const [op, fields] of [
        ['createTopic', { topic: 'wide', partitions }],
        ['alterTopic', { topic: 'bad', partitions }],
        ['produce', { ...target, partitions }],
        ['publish', { batches: [{ ...target, partitions }] }],
      ] as const)
        expect(await client.errorOf(op, fields), op).toMatchObject({
          code: 'INVALID_PARTITIONS',
          limit: 10_000,
          actual: partitions,
        })
  })

  it('gets INVALID_PARTITIONS for shrinking a topic, and STALE_PARTITIONS for a wrong count', async () => {
    for (const partitions of [1, 2])
      expect(await client.errorOf('alterTopic', { topic: 'bad', partitions })).toMatchObject({
        code: 'INVALID_PARTITIONS',
        limit: 2,
        actual: partitions,
      })
    const { batch } = (valid['produce'] as () => Frame)()
    const target = { topic: 'bad', partition: 0, batch, partitions: 3 }
    const stale = { code: 'STALE_PARTITIONS', retriable: true, partitions: 2, actual: 3 }
    expect(await client.errorOf('produce', target)).toMatchObject(stale)
    expect(await client.errorOf('publish', { batches: [target] })).toMatchObject(stale)
  })

  it('for a position beyond the end of the log gets OFFSET_OUT_OF_RANGE', async () => {
    const { position } = await client.call('snapshot', {})
    // The background producer keeps extending the log.
    for (const asOf of [Number(position) + 10_000, 2 ** 53 - 1])
      for (const op of ['fetch', 'subscribe', 'listOffsets'])
        expect(await client.errorOf(op, { ...valid[op]?.(), asOf }), op).toMatchObject({
          code: 'OFFSET_OUT_OF_RANGE',
          actual: asOf,
        })
  })

  it('that exceeds a share group limit names the limit', async () => {
    await client.call('openShareGroup', { group: 's', topics: ['bad'] })
    const member = { group: 's', memberId: 'm' }
    const record = { topic: 'bad', partition: 0, offset: 0 }
    for (const [op, fields, limit] of [
      ['openShareGroup', { group: 's', topics: ['bad'], deliveryCountLimit: 101 }, 100],
      ['shareFetch', { ...member, maxRecords: 2001 }, 2000],
      ['shareFetch', { ...member, recordLockDurationMs: 3_600_001 }, 3_600_000],
      [
        'shareAcknowledge',
        { ...member, records: [{ ...record, type: 'accept', count: 10_001 }] },
        10_000,
      ],
      [
        'shareAcknowledge',
        { ...member, records: [{ ...record, type: 'release', delayMs: 86_400_001 }] },
        86_400_000,
      ],
      [
        'shareAcknowledge',
        { ...member, records: [{ ...record, type: 'renew', recordLockDurationMs: 0 }] },
        3_600_000,
      ],
    ] as const) {
      const error = await client.errorOf(op, fields)
      expect(error, `${op} ${JSON.stringify(fields)}`).toMatchObject({
        code: 'INVALID_REQUEST',
        limit,
      })
      expectClear(error)
    }
    const many = Array.from({ length: 2 }, () => ({ ...record, type: 'accept', count: 6000 }))
    expect(await client.errorOf('shareAcknowledge', { ...member, records: many })).toMatchObject({
      code: 'LIMIT_EXCEEDED',
      limit: 10_000,
      actual: 12_000,
    })
    const odd = [{ ...record, type: 'done' }]
    expect(await client.errorOf('shareAcknowledge', { ...member, records: odd })).toMatchObject({
      code: 'INVALID_REQUEST',
      field: 'type',
    })
  })

  it('reports a missing share group, a wrong group type, and records that are not held', async () => {
    const record = { topic: 'bad', partition: 0, offset: 0, type: 'accept' }
    const unknownMember = { group: 'none', memberId: 'm', records: [record] }
    for (const op of ['shareFetch', 'shareAcknowledge', 'leaveShareGroup'])
      expect(await client.errorOf(op, unknownMember), op).toMatchObject({ code: 'UNKNOWN_GROUP' })
    await client.call('openShareGroup', { group: 's', topics: ['bad'] })
    await client.call('joinGroup', { group: 'c', memberId: 'm', topics: ['bad'] })
    for (const op of ['openShareGroup', 'shareFetch', 'shareAcknowledge', 'leaveShareGroup'])
      expect(await client.errorOf(op, { ...valid[op]?.(), group: 'c' }), op).toMatchObject({
        code: 'INCONSISTENT_GROUP_PROTOCOL',
        kind: 'consumer',
      })
    for (const [op, fields] of [
      ['joinGroup', { group: 's', memberId: 'm', topics: ['bad'] }],
      ['commitOffsets', { group: 's', offsets: [] }],
    ] as const)
      expect(await client.errorOf(op, fields), op).toMatchObject({
        code: 'INCONSISTENT_GROUP_PROTOCOL',
        kind: 'share',
      })
    const held = { group: 's', memberId: 'm', records: [record] }
    expect(await client.call('shareAcknowledge', held)).toMatchObject({
      refused: [{ topic: 'bad', partition: 0, offset: 0, count: 1 }],
    })
    expect(
      await client.errorOf('publish', { records: [{ topic: 'bad', value: 'v' }], ack: held }),
    ).toMatchObject({ code: 'INVALID_RECORD_STATE', offset: 0 })
    await client.call('leaveGroup', { group: 'c', memberId: 'm' })
  })

  it('with one invalid change to jobs names its field, and adds no job', async () => {
    const add = { type: 'add', topic: 'bad', id: 'a', value: Buffer.from('v') }
    const repeat = { ...add, type: 'repeat' }
    const held = { ...add, partition: 0, offset: 0 }
    for (const [field, action] of [
      ['type', { ...add, type: 'other' }],
      ['id', { ...add, id: '' }],
      ['value', { ...add, value: 'v' }],
      ['headers', { ...add, headers: [['a', 'b']] }],
      ['at', { ...add, at: 1, delayMs: 1 }],
      ['at', { ...add, at: 2 ** 48 }],
      ['delayMs', { ...add, delayMs: 2 ** 42 }],
      ['keepMs', { ...add, keepMs: 2 ** 42 }],
      ['cron', repeat],
      ['cron', { ...repeat, cron: '0 0 30 2 *' }],
      ['timeZone', { ...repeat, cron: '* * * * *', timeZone: 'Mars/Olympus' }],
      ['everyMs', { ...repeat, everyMs: 9 }],
      ['partition', { ...held, type: 'start', partition: 2 ** 31 }],
      ['ack', { ...held, type: 'complete' }],
      ['error', { ...held, type: 'fail' }],
    ] as const) {
      const error = await client.errorOf('commitJobs', { jobs: [add, action] })
      expect(error, JSON.stringify(action)).toMatchObject({ code: 'INVALID_REQUEST', field })
      expectClear(error)
    }
    for (const [op, fields, limit] of [
      ['commitJobs', { jobs: Array.from({ length: 101 }, () => add) }, 100],
      ['commitJobs', { jobs: [add, { ...add, id: 'x'.repeat(257) }] }, 256],
      ['commitJobs', { jobs: [add, { ...add, value: Buffer.alloc(262_145) }] }, 262_144],
      [
        'commitJobs',
        { jobs: [add, { ...held, type: 'progress', progress: 'é'.repeat(513) }] },
        1024,
      ],
      ['getJobs', { topic: 'bad', ids: Array(101).fill('a') }, 100],
    ] as const)
      expect(await client.errorOf(op, fields)).toMatchObject({ code: 'LIMIT_EXCEEDED', limit })
    expect(await client.call('getJobs', { topic: 'bad', ids: ['a'] })).toMatchObject({
      jobs: [null],
    })
  })

  it('with too many records gets LIMIT_EXCEEDED', async () => {
    const records = Array.from({ length: 1001 }, () => ({ topic: 'bad', value: 'v' }))
    expect(await client.errorOf('publish', { records })).toMatchObject({
      code: 'LIMIT_EXCEEDED',
      limit: 1000,
      actual: 1001,
    })
  })

  it('with one invalid record writes no records', async () => {
    const good = { topic: 'bad', value: 'v' }
    const bad = [
      7,
      {},
      { topic: 'bad', partition: 9 },
      { topic: 'bad', value: 7 },
      { topic: 'bad', headers: { h: 7 } },
      { topic: 'bad', timestamp: -1 },
      { topic: 'bad', timestamp: 'now' },
    ]
    for (const each of bad) expectClear(await client.errorOf('publish', { records: [good, each] }))
    expect(await client.errorOf('publish', { records: [] })).toMatchObject({
      code: 'INVALID_REQUEST',
    })
  })
})

describe('a batch', () => {
  const send = (batch: Uint8Array): Promise<Frame> =>
    client.errorOf('produce', { topic: 'bad', partition: 0, batch })
  /** A valid batch with one modification and a recomputed CRC. */
  const changed = (change: (batch: Buffer) => void): Uint8Array => {
    const batch = rawBatch([{ value: 'one' }, { value: 'two' }])
    change(batch as Buffer)
    return withCrc(batch)
  }

  it('that is truncated anywhere gets BATCH_CORRUPT', async () => {
    const batch = rawBatch([{ value: 'one' }])
    for (let length = 0; length < batch.length; length++)
      expect(await send(batch.subarray(0, length)), `${length}`).toMatchObject({
        code: 'BATCH_CORRUPT',
      })
  })

  it('with any bit flipped is rejected', async () => {
    const batch = rawBatch([{ value: 'one' }])
    for (let bit = 0; bit < batch.length * 8; bit++) {
      const corrupt = Buffer.from(batch)
      corrupt[bit >> 3] = (corrupt[bit >> 3] as number) ^ (1 << (bit & 7))
      const { code } = await send(corrupt)
      // Byte 8 is the codec, which is checked before the CRC.
      const isUnknownCodec = bit >> 3 === 8 && code === 'UNSUPPORTED_CODEC'
      if (!isUnknownCodec) expect(code, `bit ${bit}`).toBe('BATCH_CORRUPT')
    }
    await writer.progress()
  })

  it('with an invalid header and a valid CRC gets BATCH_CORRUPT', async () => {
    const changes: Readonly<Record<string, (batch: Buffer) => void>> = {
      magic: b => b.writeUInt8(0, 0),
      version: b => b.writeUInt8(2, 1),
      'bodyLength too short': b => b.writeUInt32BE(b.length - 65, 12),
      'bodyLength too long': b => b.writeUInt32BE(0xffff_ffff, 12),
      'no records': b => b.writeUInt32BE(0, 16),
      'span below count': b => b.writeUInt32BE(1, 20),
      'span above count': b => b.writeUInt32BE(3, 20),
      'rawLength of another body': b => b.writeUInt32BE(1, 24),
      'unknown flags': b => b.writeUInt8(0x80, 9),
    }
    for (const [name, change] of Object.entries(changes))
      expect(await send(changed(change)), name).toMatchObject({ code: 'BATCH_CORRUPT' })
  })

  it('with an unknown codec gets UNSUPPORTED_CODEC', async () => {
    expect(await send(changed(b => b.writeUInt8(7, 8)))).toMatchObject({
      code: 'UNSUPPORTED_CODEC',
    })
  })

  it('above the size limit gets MESSAGE_TOO_LARGE', async () => {
    expect(await send(rawBatch([{ value: 'x'.repeat(1 << 20) }]))).toMatchObject({
      code: 'MESSAGE_TOO_LARGE',
      limit: (1 << 20) + 64,
    })
  })
})

describe('a thousand random messages', () => {
  it('do not affect other clients', async () => {
    // Randomly truncated and extended requests get much further than pure noise. Some turn out to be valid, so they use
    // their own topic, and destructive operations are excluded.
    await client.call('createTopic', { topic: 'any' })
    const any = rawBatch([{ value: 'v' }])
    const fields: Readonly<Record<string, Frame>> = {
      produce: { topic: 'any', partition: 0, batch: any },
      produceMany: { topics: [{ topic: 'any', to: [0] }], batches: any },
      publish: { records: [{ topic: 'any', value: 'v' }] },
      publishIdempotent: { records: [{ topic: 'any', value: 'v', idempotencyKey: 'k' }] },
    }
    const seeds = covered
      .filter(op => !['deleteTopic', 'alterTopic', 'trimLog'].includes(op))
      .map(op => pack({ op, id: 1, ...(fields[op] ?? { ...valid[op]?.(), topic: 'any' }) }))
    let n = 0
    await assert(
      property(uint8Array({ minLength: 1, maxLength: 300 }), async bytes => {
        const other = await RawClient.connect(broker.url)
        const seed = seeds[n++ % seeds.length] as Uint8Array
        const cut = Uint8Array.from([
          ...seed.subarray(0, 1 + ((bytes[0] ?? 0) % seed.length)),
          ...bytes,
        ])
        other.sendBytes(n % 2 === 0 ? bytes : cut)
        await Promise.race([other.call('ping'), other.closed])
        other.ws.terminate()
        if (n % 100 === 0) await writer.progress()
      }),
      { numRuns: 1000, verbose: 1 },
    )
  })
})

describe('at the end', () => {
  it('every acknowledged record is stored once, and invalid requests have had no effect', async () => {
    await writer.progress()
    await writer.stop()
    const read: number[] = []
    for (let from = 0; from < writer.acked.length; ) {
      const target = { topic: 'acked', partition: 0, from, format: 'records', maxBytes: 4 << 20 }
      const reply = await client.call('fetch', target)
      for (const item of reply['items'] as Frame[]) {
        expect(Number(Buffer.from(item['value'] as Uint8Array).toString())).toBe(item['offset'])
        read.push(item['offset'] as number)
      }
      from = reply['next'] as number
    }
    expect(read).toEqual(writer.acked)
    const { topics } = await client.call('listTopics')
    const records = (name: string): unknown =>
      (topics as Frame[]).find(({ topic }) => topic === name)?.['records']
    expect(records('acked')).toBe(writer.acked.length)
    expect(records('bad')).toBe(0)
  })
})
