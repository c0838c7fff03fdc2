// Sources without topic ids or leader epochs, that omit idle groups, or that return no records under load.

import { expect, it } from 'vitest'
import { HiddenTopic } from '../../../../broker/cli/import/hidden-topic.ts'
import type { Migration } from '../../../../broker/cli/import/migration.ts'
import type { ModelGroup } from './model-cluster.ts'
import { append, endsOf, groupAt, logOf, setUp } from './set-up.ts'

it.each(['1.0', '2.7'] as const)(
  'copies nothing from a topic that was recreated between rounds (%s)',
  async version => {
    const { addTopic, run, broker } = await setUp([], { version })
    const { partitions } = addTopic('t', 'delete', logOf('abc'.split('')))
    const error = await run(async ({ importer }) => {
      await importer.round()
      partitions[0] = logOf('defghijklm'.split(''))
      await importer.round()
    })
    expect(error).toMatchObject({ code: 'SOURCE_CHANGED' })
    expect(await endsOf(broker)).toEqual([[0, 3]])
  },
)

it.each(['delete', 'compact'])(
  'does not publish a topic that was recreated during a round (%s)',
  async policy => {
    const { addTopic, run, broker } = await setUp([], { version: '1.0' })
    const log = logOf('abc'.split(''))
    const { partitions } = addTopic('t', policy, log)
    let isArmed = false
    const follow = async ({ importer }: Migration): Promise<void> => {
      await importer.round()
      append(log, 'defghijklm')
      isArmed = true
      await importer.round()
    }
    // The round has just read the last copied records from the source.
    const recreate = (op: string): void => {
      if (isArmed && op === 'readImport') partitions[0] = logOf('nopqrstuvwxyz'.split(''))
    }
    expect(await run(follow, recreate)).toBeUndefined()
    expect(await endsOf(broker)).toEqual([[0, 13]])
    expect(await run(migration => migration.cutOver(0))).toMatchObject({
      code: 'SOURCE_CHANGED',
      message: expect.stringContaining('at offset 0'),
    })
  },
)

it('reports a recreated topic by its older leader, instead of retrying forever', async () => {
  const { addTopic, run } = await setUp([], { version: '2.7' })
  const log = logOf(['a'])
  log.elect(1)
  const { partitions } = addTopic('t', 'delete', log)
  expect(await run(({ importer }) => importer.round())).toBeUndefined()
  partitions[0] = logOf('bcd'.split(''))
  expect(await run(migration => migration.follow())).toMatchObject({ code: 'SOURCE_CHANGED' })
})

it.each([
  ['a quota', 50, 100],
  ['a slow read from tiered storage', 10, 0],
])(
  'does not take the empty responses of %s for compaction',
  async (_, emptyFetchesLeft, throttleMs) => {
    const { addTopic, run, broker, world } = await setUp()
    world.fetchThrottleMs = throttleMs
    addTopic('t', 'compact', Object.assign(logOf(['a', 'b']), { emptyFetchesLeft }))
    expect(await run(({ importer }) => importer.round())).toBeUndefined()
    expect(await endsOf(broker)).toEqual([[0, 2]])
  },
)

it('reads an assumed gap again once a record follows it', async () => {
  const { addTopic, run, broker } = await setUp()
  const log = logOf(['a'])
  addTopic('t', 'compact', log).config['delete.retention.ms'] = '86400000'
  const error = await run(async migration => {
    const { importer } = migration
    await importer.round()
    // No lookup by timestamp finds this record.
    append(log, 'b').emptyFetchesLeft = 2
    await importer.round()
    expect(importer.lag).toBe(0)
    append(log, 'cdefgh')
    await importer.round()
  })
  expect(error).toBeUndefined()
  const { batches } = await new HiddenTopic(broker, 'c', 't').readPage(0, 0, 3)
  expect(batches.map(({ offset }) => offset)).toEqual([0, 1, 2])
})

it('copies up to an open transaction that follows offsets which the source never returns', async () => {
  const { addTopic, run, broker } = await setUp([], { version: '2.7' })
  const log = logOf(['a', 'hidden'])
  const transaction = log.transactionOf(2)
  log.append({
    producerId: 2,
    transaction,
    records: [{ offset: 2, timestamp: 1, key: 'c', value: 'v', headers: [] }],
  })
  log.batches.splice(1, 1)
  addTopic('t', 'delete', log)
  expect(await run(migration => migration.copy())).toBeUndefined()
  expect(await endsOf(broker)).toEqual([[0, 2]])
})

it('copies a group that is no longer listed once its members have left', async () => {
  const group: ModelGroup = { ...groupAt(1), subscription: ['t'] }
  const { addTopic, run, broker, world } = await setUp([group], {
    version: '1.0',
    listsOnlyActiveGroups: true,
  })
  addTopic('t', 'delete', logOf('abc'.split('')))
  const { offsets } = groupAt(2)
  world.clock.at(10_000, () => Object.assign(group, { subscription: [], offsets }))
  expect(await run(migration => migration.cutOver(30_000))).toBeUndefined()
  expect(await broker.call('fetchOffsets', { group: 'g' })).toMatchObject({ offsets })
})

it('looks up named groups that are not listed, and rejects one without offsets', async () => {
  const { addTopic, run, broker } = await setUp([groupAt(1)], {
    version: '1.0',
    listsOnlyActiveGroups: true,
  })
  addTopic('t', 'delete', logOf(['a']))
  const cutOver = (...groups: string[]) =>
    run(migration => migration.cutOver(0), undefined, { groups })
  expect(await cutOver('g', 'typo')).toMatchObject({
    code: 'UNKNOWN_GROUP',
    message: expect.stringMatching(/group typo$/),
  })
  expect(await cutOver('g')).toBeUndefined()
  expect(await broker.call('fetchOffsets', { group: 'g' })).toMatchObject({
    offsets: groupAt(1).offsets,
  })
  expect(await cutOver('g')).toBeUndefined()
})
