// Cases that the random migrations of model.test.ts reach rarely or never.

import { expect, it } from 'vitest'
import { HiddenTopic } from '../../../../broker/cli/import/hidden-topic.ts'
import { idleMs } from '../../../../broker/cli/import/migration.ts'
import type { Frame } from '../../../../wire/frames/frame.ts'
import { zeroUuid } from '../../../../wire/kafka/messages/records.ts'
import type { Transaction } from './model-batch.ts'
import type { ModelGroup } from './model-cluster.ts'
import { endsOf, logOf, setUp } from './set-up.ts'

it('gives up on an unreadable partition, although each attempt reads a marker again', async () => {
  const { addTopic, run } = await setUp()
  const [readable, unreadable] = [logOf(['a'], true), logOf(['a'])]
  readable.endTransaction(readable.open[0] as Transaction, 'commit', 1)
  unreadable.batches = []
  addTopic('t', 'delete', readable, unreadable)
  expect(String(await run(migration => migration.copy()))).toContain('t[1]: Kafka returned no')
})

it('accepts that the cleaner has removed a copied record without a key', async () => {
  const { addTopic, run } = await setUp()
  const log = logOf([null, 'a'])
  addTopic('t', 'compact', log)
  expect(await run(({ importer }) => importer.round())).toBeUndefined()
  log.compact(log.end, 0, 0)
  expect(await run(migration => migration.copy())).toBeUndefined()
})

it.each(['delete', 'compact,delete'])(
  'accepts that another importer applies a deletion during a comparison (%s)',
  async policy => {
    const { addTopic, run, broker } = await setUp()
    const log = logOf('abcdefgh'.split(''))
    const { id: sourceId, config } = addTopic('t', policy, log)
    expect(await run(({ importer }) => importer.round())).toBeUndefined()
    // With compaction, the third read is the search for lost tombstones.
    let readsLeft = policy === 'delete' ? 1 : 3
    const deleteRecords = async (op: string): Promise<void> => {
      if (op !== 'readImport' || --readsLeft !== 0) return
      log.deleteBefore(6)
      const partitions = [{ start: 6, end: 6, leaderEpoch: 0 }]
      await new HiddenTopic(broker, 'c', 't').write(
        { sourceId, config, copiedAt: 0, partitions },
        [0],
      )
    }
    expect(await run(migration => migration.copy(), deleteRecords)).toBeUndefined()
    expect(log.start).toBe(6)
  },
)

it('finds by its last records that a topic was recreated, if its id does not show it', async () => {
  const { addTopic, run } = await setUp()
  const { partitions } = addTopic('t', 'delete', logOf('ab'.split('')))
  expect(await run(({ importer }) => importer.round())).toBeUndefined()
  partitions[0] = logOf('cdefghij'.split(''))
  expect(await run(migration => migration.copy())).toMatchObject({ code: 'SOURCE_CHANGED' })
})

it.each([
  [0, { id: zeroUuid }],
  [1, { id: zeroUuid }],
  [1, {}],
])(
  'finds that an empty copy starts too late, after %i leader changes (%j)',
  async (elections, fields) => {
    const { addTopic, run } = await setUp()
    const log = logOf('abcd'.split(''))
    log.deleteBefore(4)
    const { partitions } = Object.assign(addTopic('t', 'delete', log), fields)
    expect(await run(({ importer }) => importer.round())).toBeUndefined()
    const other = logOf([])
    if (elections > 0) other.elect(1)
    for (const key of 'efghijkl')
      other.append({
        producerId: -1,
        records: [{ offset: other.end, timestamp: 1, key, value: key, headers: [] }],
      })
    partitions[0] = other
    expect(await run(migration => migration.copy())).toMatchObject({ code: 'SOURCE_CHANGED' })
  },
)

it('reports a topic that Kafka got while the cutover published the others', async () => {
  const { addTopic, run } = await setUp()
  addTopic('t', 'delete', logOf(['a']))
  const error = await run(
    migration => migration.cutOver(0),
    op => op === 'finishRestore' && addTopic('late', 'delete', logOf(['a'])),
  )
  expect(error).toMatchObject({ code: 'SOURCE_ACTIVE', message: expect.stringContaining('late') })
})

it('waits for a group that no node lists at the end of the idle period', async () => {
  const offsets = [{ topic: 't', partition: 0, offset: 1, metadata: '' }]
  const idle = { coordinatorId: 1, movingUntil: 0, subscription: [], pending: undefined }
  const group: ModelGroup = { ...idle, name: 'g', type: 'classic', offsets }
  const { addTopic, run, world, broker } = await setUp([group])
  addTopic('t', 'delete', logOf(['a']))
  world.clock.at(idleMs - 500, () => (group.movingUntil = idleMs + 1000))
  expect(await run(migration => migration.cutOver(30_000))).toBeUndefined()
  expect(await broker.call('fetchOffsets', { group: 'g' })).toMatchObject({ offsets })
})

it.each([
  ['importTopic', 'SOURCE_CHANGED'],
  ['restoreBatches', 'PRODUCER_FENCED'],
])(
  "another importer's append from before a truncation, just before %s: %s",
  async (moment, code) => {
    const { addTopic, run, broker } = await setUp()
    const log = logOf('abc'.split(''))
    addTopic('t', 'delete', log)
    let late: Frame | undefined
    await run(
      ({ importer }) => importer.round(),
      (op, fields) =>
        op === 'restoreBatches' && Promise.reject(new Error(op, { cause: (late = fields) })),
    )
    log.truncate(0, 1)
    for (const key of 'defghijk')
      log.append({
        producerId: -1,
        records: [{ offset: log.end, timestamp: 1, key, value: key, headers: [] }],
      })
    let rejection: unknown
    const error = await run(
      migration => migration.copy(),
      async op => {
        if (op !== moment || late === undefined) return
        const [fields] = [late, (late = undefined)]
        await broker.call('restoreBatches', fields).catch(cause => (rejection = cause))
      },
    )
    expect([error, rejection].filter(Boolean)).toMatchObject([{ code }])
  },
)

it.each(['compact', 'delete'])('finds a lost tombstone, with the policy now %s', async policy => {
  const { addTopic, run } = await setUp()
  const log = logOf('abcdefgh'.split(''))
  const { config } = addTopic('t', 'compact', log)
  expect(await run(({ importer }) => importer.round())).toBeUndefined()
  for (const [key, value] of [
    ['a', null],
    ['z', 'v'],
  ] as const)
    log.append({
      producerId: -1,
      records: [{ offset: log.end, timestamp: 1, key, value, headers: [] }],
    })
  for (const now of [1, 2]) log.compact(log.end, now, 0)
  Object.assign(config, { 'cleanup.policy': policy })
  expect(String(await run(migration => migration.copy()))).toContain('Kafka has deleted 1 key')
})

it('accepts a new leader that has not deleted the same records yet', async () => {
  const { addTopic, run, broker } = await setUp()
  const log = logOf('abcd'.split(''))
  log.deleteBefore(2)
  const { partitions } = addTopic('t', 'delete', log)
  expect(await run(({ importer }) => importer.round())).toBeUndefined()
  partitions[0] = logOf('abcd'.split(''))
  partitions[0].elect(1)
  expect(await run(({ importer }) => importer.round())).toBeUndefined()
  expect(await run(migration => migration.cutOver(0))).toBeUndefined()
  expect(await endsOf(broker)).toEqual([[2, 4]])
})

it.each([
  ['compact', 1],
  ['delete', 10],
])('with the policy %s, repeats a fetch after %i empty responses', async (policy, count) => {
  const { addTopic, run, broker } = await setUp()
  addTopic('t', policy, Object.assign(logOf(['a', 'b']), { emptyFetchesLeft: count }))
  expect(await run(({ importer }) => importer.round())).toBeUndefined()
  expect(await endsOf(broker)).toEqual([[0, 2]])
})

it('fails if Kafka redirects the reads of a compacted topic to a follower', async () => {
  const { addTopic, run } = await setUp()
  addTopic('t', 'compact', Object.assign(logOf(['a']), { preferredReadReplica: 2 }))
  expect(String(await run(migration => migration.copy()))).toContain('unset replica.selector.class')
})

it('finishes the search for lost tombstones while Kafka deletes segments, and stores that', async () => {
  const { addTopic, run, broker } = await setUp()
  const logs = [logOf('abab'.split('')), logOf('abcabc'.split(''))] as const
  for (const log of logs) log.compact(log.end, 0, 0)
  addTopic('t', 'compact,delete', ...logs)
  const error = await run(
    ({ importer }) => importer.round(),
    op => op === 'readImport' && logs[1].deleteBefore(4),
  )
  expect(error).toBeUndefined()
  expect(await endsOf(broker)).toEqual([
    [0, 4],
    [4, 6],
  ])
  expect((await new HiddenTopic(broker, 'c', 't').describe())?.copiedAt).toBeGreaterThan(0)
})

it('cuts over without an offset that Kafka has kept for a removed partition', async () => {
  const offsets = [0, 5].map(partition => ({ topic: 't', partition, offset: 1, metadata: '' }))
  const idle = { coordinatorId: 1, movingUntil: 0, subscription: [], pending: undefined }
  const { addTopic, run, broker } = await setUp([{ ...idle, name: 'g', type: 'classic', offsets }])
  addTopic('t', 'delete', logOf(['a']))
  expect(await run(migration => migration.cutOver(0))).toBeUndefined()
  expect(await broker.call('fetchOffsets', { group: 'g' })).toMatchObject({ offsets: [offsets[0]] })
})

it.each([
  ['a timestamp in nanoseconds', { timestamp: 2 ** 60 }, 'a timestamp above 2^53 - 1'],
  ['16 MiB', { value: 'v'.repeat(2 ** 24) }, 'the limit is 157'],
])('names the batch that it cannot store: %s', async (_, fields, reason) => {
  const { addTopic, run } = await setUp()
  const log = logOf(['a'])
  const record = { offset: 1, timestamp: 1, key: null, value: 'v', headers: [], ...fields }
  log.append({ producerId: -1, records: [record] })
  addTopic('t', 'delete', log)
  const { message } = (await run(migration => migration.copy())) as Error
  expect(message).toMatch(/t\[0\].* offset 1 /)
  expect(message).toContain(reason)
})
