// The largest allowed request of each operation, on a broker with a large state. An operation without a case fails the
// test.

import { encodeBatch, wireLimits } from '../../../wire/index.ts'
import type { Frame } from '../../support/broker/gateway/raw-client.ts'
import { jobCommands } from './job-commands.ts'
import { streamCommands } from './stream-commands.ts'
import type { ThreadClient } from './thread-client.ts'
import type { World } from './world.ts'

export interface Case {
  /** What is large. Default: the broker's state. */
  readonly what?: string
  /** Sets up the case before timing starts; called for each attempt. */
  readonly fields: (world: World, client: ThreadClient) => Frame | Promise<Frame>
  /** The expected error, which occurs only after most of the work. */
  readonly refused?: string
  /** Cleans up state that would otherwise accumulate. */
  readonly after?: (world: World, reply: Frame, client: ThreadClient) => Promise<unknown>
}

const close = async (world: World, { snapshot }: Frame): Promise<unknown> =>
  (await world.client()).call('closeSnapshot', { snapshot })

const dropImports = async (world: World): Promise<unknown> =>
  (await world.client()).call('dropRestore', { restore: 'import' })

const plain: readonly Case[] = [{ fields: () => ({}) }]
const member = { memberId: 'm' }

/** As many partitions as a request may name, or as exist. */
const wideRows = ({ sizes }: World, more: Frame = {}): Frame[] =>
  Array.from({ length: Math.min(2400, sizes.partitions) }, (_, partition) => ({
    topic: 'wide',
    partition,
    ...more,
  }))

const manyRecords = (count: number, key: string | null): Uint8Array =>
  encodeBatch(
    Array.from({ length: count }, () => ({ key, value: '' })),
    { now: 1 },
  )

function joinedBatches(topic: string, records: number): Frame {
  const batch = manyRecords(records, null)
  const to = Array.from({ length: wireLimits.batchesPerProduceMax }, (_, partition) => partition)
  return { topics: [{ topic, to }], batches: Buffer.concat(to.map(() => batch)) }
}

function slots(topic: string, page: number): Frame[] {
  const length = 1990
  return Array.from({ length }, (_, partition) => {
    return { slot: page * length + partition, topic, partition, from: 'end' }
  })
}

const newSet = (topic: string): Frame => ({ credit: 64 << 20, partitions: slots(topic, 0) })

const unsubscribe = (_world: World, { sub }: Frame, client: ThreadClient): Promise<unknown> =>
  client.call({ op: 'unsubscribe', sub })()

/** A topic with many small batches. */
async function deep(world: World): Promise<{ readonly topic: string; readonly topicId: number }> {
  const topic = world.name('deep')
  const topicId = await world.topic(topic, 1)
  await world.produce(
    topicId,
    world.numbers().map(() => 0),
  )
  return { topic, topicId }
}

/** A share group with a member that has acquired the maximum number of records. */
async function holding(world: World): Promise<{ readonly group: string; readonly topic: string }> {
  const { topic, topicId } = await deep(world)
  const group = world.name('queue')
  await world.shareGroup(group, topicId)
  await world.propose({
    type: 'acquireRecords',
    group,
    ...member,
    partitions: [[topicId, 0]],
    maxRecords: 2000,
    maxBytes: 1 << 30,
    lockMs: 60_000,
  })
  return { group, topic }
}

export const commands: Readonly<Record<string, readonly Case[]>> = {
  produceMany: [
    { what: 'many batches', fields: () => joinedBatches('wide', 1000) },
    { what: 'many rejected batches', fields: () => joinedBatches('not a name', 1) },
  ],
  produce: [
    {
      what: 'a batch of many records',
      fields: () => ({ topic: 't0', partition: 0, batch: manyRecords(150_000, null) }),
    },
    {
      what: 'a batch of many records to a compacted topic',
      fields: async world => {
        const topic = world.name('compacted')
        const config = { 'cleanup.policy': 'compact' }
        await world.propose({
          type: 'createTopic',
          topic,
          partitions: 1,
          config,
          ifNotExists: false,
        })
        return { topic, partition: 0, batch: manyRecords(100_000, 'k') }
      },
    },
  ],
  publishIdempotent: [
    {
      what: 'records to as many topics',
      fields: () => ({
        records: Array.from({ length: 500 }, (_, i) => ({
          topic: `t${i}`,
          value: 'v',
          idempotencyKey: `${i}`,
        })),
      }),
    },
  ],
  publish: [
    {
      what: 'records to as many topics',
      fields: () => ({
        records: Array.from({ length: 1000 }, (_, i) => ({ topic: `t${i}`, value: 'v' })),
      }),
    },
    {
      what: 'batches to as many partitions',
      fields: world => {
        const batch = manyRecords(1, null)
        return { batches: wideRows(world, { batch }) }
      },
    },
  ],
  initProducer: [{ fields: world => ({ transactionalId: world.name('tx') }) }],
  fetch: [
    {
      what: 'small batches',
      fields: async world => {
        const { topic } = await deep(world)
        return { topic, partition: 0, from: 'beginning', maxBytes: 4 << 20 }
      },
    },
    {
      what: 'small batches as records',
      fields: async world => {
        const { topic } = await deep(world)
        return { topic, partition: 0, from: 'beginning', maxBytes: 4 << 20, format: 'records' }
      },
    },
  ],
  subscribe: [
    {
      fields: async world => {
        const { topic } = await deep(world)
        return { topic, partition: 0, from: 'beginning', credit: 64 << 20 }
      },
    },
  ],
  subscribeMany: [
    { what: 'many partitions', fields: () => newSet('wide'), after: unsubscribe },
    { what: 'many missing partitions', fields: () => newSet('missing'), after: unsubscribe },
    {
      what: 'many partitions over subscriptionsMax',
      fields: async (_world, client) => {
        const add = client.call({ op: 'subscribeMany', ...newSet('wide') })
        const sub = (await add()).frame?.['sub']
        for (const page of [1, 2, 3, 4])
          await client.call({ op: 'subscribeMany', sub, partitions: slots('wide', page) })()
        return { sub, partitions: slots('wide', 5) }
      },
      after: unsubscribe,
    },
  ],
  unsubscribe: [{ fields: () => ({ sub: 999_999 }), refused: 'UNKNOWN_SUBSCRIPTION' }],
  createTopic: [
    { fields: world => ({ topic: world.name('t'), partitions: world.sizes.partitions }) },
  ],
  deleteTopic: [
    {
      what: 'many partitions that groups have read',
      fields: async world => {
        const topic = world.name('t')
        const id = await world.topic(topic)
        await world.produce(id, world.numbers())
        await world.group(world.name('g'), id)
        await world.shareGroup(world.name('q'), id)
        return { topic }
      },
    },
    { what: 'many batches', fields: async world => ({ topic: (await deep(world)).topic }) },
  ],
  alterTopic: [
    {
      fields: async world => {
        const topic = world.name('t')
        const { partitions } = world.sizes
        const half = partitions / 2
        await world.group(world.name('g'), await world.topic(topic, half), half)
        return { topic, partitions }
      },
    },
  ],
  deleteRecords: [
    {
      fields: async world => ({
        topic: (await deep(world)).topic,
        partition: 0,
        before: world.sizes.partitions - 1,
      }),
    },
  ],
  listTopics: plain,
  describeTopic: [{ fields: () => ({ topic: 'wide' }) }],
  decodeRecords: [
    {
      fields: () => ({
        topic: 'wide',
        records: Array.from({ length: 1000 }, () => ({ value: new Uint8Array(1000) })),
      }),
    },
  ],
  fetchMany: [
    {
      fields: async world => ({
        topic: 'wide',
        asOf: (await (await world.client()).call('snapshot'))['position'],
        partitions: wideRows(world, { from: 0, to: 1 }).slice(0, 1990),
      }),
    },
  ],
  searchRecords: [
    { what: 'newest', fields: () => ({ topic: 'wide', order: 'newest' }) },
    { what: 'text', fields: async world => ({ topic: (await deep(world)).topic, text: 'absent' }) },
  ],
  listDeadLetters: [
    {
      fields: async world => ({ topic: (await deep(world)).topic, partition: 0, from: 0, to: 1e9 }),
    },
  ],
  replayDeadLetters: [
    {
      fields: async world => ({ topic: (await deep(world)).topic, partition: 0, from: 0, to: 1e9 }),
    },
  ],
  listOffsets: [
    { what: 'ends', fields: () => ({ topic: 'wide', at: 'end' }) },
    { what: 'times', fields: () => ({ topic: 'wide', at: { timestamp: 1 } }) },
  ],
  joinGroup: [{ fields: world => ({ group: world.name('g'), ...member, topics: ['t0'] }) }],
  leaveGroup: [{ fields: () => ({ group: 'g0', ...member }), refused: 'UNKNOWN_MEMBER' }],
  releasePartitions: [
    {
      fields: world => ({ group: 'g0', ...member, partitions: wideRows(world, { generation: 1 }) }),
      refused: 'UNKNOWN_MEMBER',
    },
  ],
  commitOffsets: [
    { fields: world => ({ group: world.name('g'), offsets: wideRows(world, { offset: 1 }) }) },
  ],
  reportFailures: [
    {
      fields: world => ({
        group: 'wide',
        // A row and its five fields count as six elements.
        failures: wideRows(world, { kind: 'retried', count: 1, offset: 1 }).slice(0, 1660),
      }),
    },
  ],
  describeFailures: [{ fields: () => ({ group: 'wide' }) }],
  fetchOffsets: [{ fields: () => ({ group: 'wide' }) }],
  openShareGroup: [
    {
      fields: world => ({ group: world.name('q'), topics: ['wide'], autoOffsetReset: 'earliest' }),
    },
  ],
  shareFetch: [
    {
      what: 'many partitions',
      fields: () => ({ group: 'wide-queue', ...member, maxRecords: 2000, maxWaitMs: 0 }),
    },
    {
      what: 'many small batches',
      fields: async world => {
        const { topicId } = await deep(world)
        const group = world.name('queue')
        await world.shareGroup(group, topicId)
        return { group, ...member, maxRecords: 2000, maxWaitMs: 0 }
      },
    },
  ],
  openDeadLetters: [{ fields: () => ({ topic: 'wide.dlq', group: 'g', source: 'wide' }) }],
  keepDeadLetters: [
    {
      fields: async world => {
        const { group, topic } = await holding(world)
        const { topicId } = await (await world.client()).call('describeTopic', {
          topic,
          brief: true,
        })
        const failure = { deliveryCount: 1, message: 'x'.repeat(1024), stack: 'x'.repeat(4096) }
        const records = Array.from({ length: 100 }, (_, offset) => ({ offset, ...failure }))
        return { group, ...member, topic, topicId, partition: 0, records }
      },
    },
  ],
  shareAcknowledge: [
    {
      fields: async world => {
        const { group, topic } = await holding(world)
        const all = { topic, partition: 0, offset: 0, count: 2000 }
        return { group, ...member, records: [{ ...all, type: 'release', delayMs: 1000 }] }
      },
    },
    {
      what: 'records that it has not acquired',
      fields: async world => {
        const { group, topic } = await holding(world)
        const none = { topic, partition: 0, offset: 5000, count: 10_000, type: 'accept' }
        return { group, ...member, records: [none] }
      },
    },
  ],
  leaveShareGroup: [
    { fields: async world => ({ group: (await holding(world)).group, ...member }) },
  ],
  listGroups: plain,
  describeGroup: [
    { what: 'a consumer group', fields: () => ({ group: 'wide' }) },
    { what: 'a share group', fields: () => ({ group: 'wide-queue' }) },
  ],
  resetOffsets: [
    {
      what: 'a consumer group',
      fields: () => ({ group: 'wide', topics: ['wide'], to: 'beginning' }),
    },
    {
      what: 'a share group',
      fields: async world => {
        const group = world.name('q')
        await world.shareGroup(group, world.running.broker.topicByName('wide')?.id ?? 0)
        return { group, topics: ['wide'], to: 'beginning' }
      },
    },
  ],
  deleteOffsets: [
    {
      fields: async world => {
        const group = world.name('g')
        await world.group(group, world.running.broker.topicByName('wide')?.id ?? 0)
        return { group, topics: ['wide'] }
      },
    },
  ],
  deleteGroup: [
    {
      what: 'a consumer group',
      fields: async world => {
        const group = world.name('g')
        await world.group(group, world.running.broker.topicByName('wide')?.id ?? 0)
        return { group }
      },
    },
    {
      what: 'a share group',
      fields: async world => {
        const group = world.name('q')
        await world.shareGroup(group, world.running.broker.topicByName('wide')?.id ?? 0)
        return { group }
      },
    },
  ],
  describeLog: plain,
  snapshot: plain,
  openSnapshot: [{ fields: () => ({ security: true }), after: close }],
  // Loading the past state is one step, whose pause docs/operate/undo.md gives as a limit.
  findPosition: [{ fields: () => ({ asOf: { time: Date.now() } }) }],
  openPastSnapshot: [{ fields: () => ({ asOf: { event: 1e9 } }), refused: 'HISTORY_UNAVAILABLE' }],
  readPastBatches: [
    {
      fields: () => ({ snapshot: 'none', topic: 'none', partitions: [] }),
      refused: 'SNAPSHOT_EXPIRED',
    },
  ],
  // A restore loads the past state in the same way.
  startRestore: [{ fields: () => ({ asOf: { event: 1e9 } }), refused: 'HISTORY_UNAVAILABLE' }],
  listRestores: plain,
  cancelRestore: [{ fields: () => ({ restoreId: 1e9 }), refused: 'INVALID_REQUEST' }],
  describeHistory: [{ fields: () => ({ limit: 1000 }) }],
  setHistory: [
    {
      fields: () => ({ windowMs: 3_600_000 }),
      after: async world => (await world.client()).call('setHistory', { windowMs: 0 }),
    },
  ],
  readSnapshot: [
    {
      fields: async world => ({ snapshot: await world.snapshot(), page: 0 }),
      after: world => world.closeSnapshots(),
    },
  ],
  renewSnapshot: [
    {
      fields: async world => ({ snapshot: await world.snapshot() }),
      after: world => world.closeSnapshots(),
    },
  ],
  closeSnapshot: [{ fields: async world => ({ snapshot: await world.snapshot() }) }],
  restoreTopic: [
    {
      fields: async world => ({
        restore: world.name('r'),
        index: 0,
        page: await world.restoredPage(),
      }),
    },
  ],
  restoreBatches: [
    {
      fields: () => ({ restore: 'r', index: 0, partition: 0, after: 0, items: new Uint8Array(9) }),
      refused: 'INVALID_REQUEST',
    },
  ],
  restoreState: [
    {
      what: 'groups',
      fields: async world => ({
        restore: world.name('r'),
        kind: 'groups',
        page: await world.statePage('groups'),
      }),
    },
  ],
  finishRestore: [
    {
      fields: async world => ({ restore: await world.restored(), topics: 1 }),
      refused: 'RESTORE_INCOMPLETE',
    },
  ],
  dropRestore: [{ fields: async world => ({ restore: await world.restored() }) }],
  describeRestore: [{ fields: async world => ({ restore: await world.restored() }) }],
  importTopic: [
    { what: 'a new topic', fields: world => world.importRow(), after: dropImports },
    { what: 'an update', fields: world => world.imported(), after: dropImports },
  ],
  readImport: [
    {
      fields: async world => {
        const { restore } = await world.imported()
        return { restore, partition: 0, from: 0, to: Number.MAX_SAFE_INTEGER }
      },
      after: dropImports,
    },
  ],
  switchLog: [{ fields: () => ({ spec: 'memory' }) }],
  sealLog: plain,
  changeMirror: [{ fields: () => ({ action: 'remove' }) }],
  confirmTime: [{ fields: () => ({ time: Date.now() }) }],
  drainLogDir: [{ fields: () => ({ dir: '/none' }), refused: 'any' }],
  moveSegment: [{ fields: () => ({ index: 0, spec: 'memory' }), refused: 'any' }],
  trimLog: [{ fields: () => ({ lsn: 1 }) }],
  retirePrefix: [{ fields: () => ({ spec: 'memory' }), refused: 'any' }],
  verifyLog: plain,
  describeCluster: plain,
  checkSwitch: [{ fields: () => ({ spec: 'memory' }) }],
  describeLoad: plain,
  adviseLog: plain,
  describeBroker: plain,
  listConnections: plain,
  closeConnection: [{ fields: () => ({ connection: 999_999 }) }],
  listTransactions: plain,
  abortTransaction: [{ fields: () => ({ transaction: 999_999 }) }],
  addNode: [{ fields: world => ({ node: 'n', peerUrl: world.url }), refused: 'any' }],
  drainNode: [{ fields: () => ({ node: 'n' }), refused: 'any' }],
  describeDrain: [{ fields: () => ({ node: 'n' }), refused: 'any' }],
  removeNode: [{ fields: () => ({ node: 'n' }), refused: 'any' }],
  createToken: [
    {
      fields: world => ({
        tokenId: world.name('token').replace('-', '').padEnd(16, 'x'),
        principal: 'User:u',
        hash: new Uint8Array(32),
      }),
    },
  ],
  listTokens: plain,
  revokeToken: [{ fields: () => ({ tokenId: 'z'.repeat(16) }), refused: 'UNKNOWN_TOKEN' }],
  revokeSubject: [{ fields: () => ({ subject: 's'.repeat(200) }), refused: 'INVALID_REQUEST' }],
  createAcls: [
    {
      fields: () => ({
        bindings: Array.from({ length: 500 }, (_, i) => ({
          principal: `User:u${i}`,
          resource: 'topic',
          name: `t${i}`,
          operation: 'read',
        })),
      }),
    },
  ],
  deleteAcls: [
    { what: 'a dry run', fields: () => ({ filter: {}, dryRun: true }) },
    { fields: () => ({ filter: { resource: 'topic', operation: 'read' } }) },
  ],
  listAcls: plain,
  setQuota: [{ fields: () => ({ principal: 'User:u1', quota: { connections: 9 } }) }],
  listQuotas: plain,
  setClientQuota: [
    { fields: () => ({ entity: { clientId: 'c1' }, quota: { producerByteRate: 9 } }) },
  ],
  listClientQuotas: plain,
  setScramCredential: [
    {
      fields: () => ({
        principal: 'User:u1',
        mechanism: 'SCRAM-SHA-256',
        password: {
          iterations: 4096,
          salt: new Uint8Array(16),
          saltedPassword: new Uint8Array(32),
        },
      }),
    },
  ],
  listScramCredentials: plain,
  authenticate: [{ fields: () => ({ auth: { token: 'x' } }) }],
  mintToken: [
    {
      fields: () => ({
        grants: [{ resource: 'topic', pattern: 'literal', name: 't', operations: ['read'] }],
      }),
      refused: 'any',
    },
  ],
  ...jobCommands,
  ...streamCommands,
  health: plain,
  ping: plain,
}
