// Undo with a large state, and of a statement that takes many commits.
//
// Areas: broker/applications/tables, broker/applications/sql

import { expect, it } from 'vitest'
import { useSnapshotFixture } from '../../../support/broker/core/snapshot/fixture.ts'
import { setUpUndo, undoLatest } from '../../../support/broker/service/undo/undo-scene.ts'
import { metric } from '../../../support/metrics-page.ts'

const scene = useSnapshotFixture()
const historyMs = 3_600_000

it('a bulk UPDATE is one event, whose undo keeps each write that has run beside it', async () => {
  const { admin, client, history } = await setUpUndo(scene, { historyMs, sql: true })
  const count = 5000
  await client.sql('create table stock (sku text primary key, n int)')
  const bulk = { bulk: true }
  await client.sql(`insert into stock select 's' || i, i + 1 from range(${count}) t(i)`, [], bulk)
  const model = new Map(Array.from({ length: count }, (_, i) => [`s${i}`, i + 1]))
  const table = client.table('stock')
  const stopped = new AbortController()
  let written = 0
  const writing = (async () => {
    // The step is coprime to the count, so the writes are spread over all commits.
    for (; !stopped.signal.aborted; written++) {
      const [sku, n] = [`s${(written * 997) % count}`, -1 - written]
      await table.put(sku, JSON.stringify({ sku, n }))
      model.set(sku, n)
    }
  })()
  const before = written
  await client.sql('update stock set n = 0', [], bulk)
  expect(written).toBeGreaterThan(before)
  expect((await history()).events.filter(({ kind }) => kind === 'rewriteRows')).toHaveLength(1)
  const { topics: [report] = [] } = await undoLatest(admin)
  stopped.abort()
  await writing
  expect(report?.changedRows?.count).toBeGreaterThan(0)
  expect((report?.records ?? 0) + (report?.changedRows?.count ?? 0)).toBe(count)
  const { rows } = await client.sql<{ sku: string; n: number }>('select sku, n from stock')
  expect(new Map(rows.map(({ sku, n }) => [sku, n]))).toEqual(model)
})

it('a small topic is undeleted while the state is at 60% of its limit', async () => {
  const { running, admin, client, recordsOf } = await setUpUndo(scene, {
    historyMs,
    memoryLimitBytes: 64 << 20,
  })
  const share = async (): Promise<number> =>
    (await metric(running, 'logloom_state_heap_bytes')) /
    (await metric(running, 'logloom_state_heap_limit_bytes'))
  for (let i = 0; (await share()) < 0.6; i++)
    await admin.createTopic(`wide-${i}`, { partitions: 400 })
  // A replay compares the sizes once in 1,000 entries.
  for (let i = 0; i < 1100; i++) await client.producer().send('orders', { value: 'tea' })
  await admin.deleteTopic('orders')
  await undoLatest(admin)
  expect(await recordsOf('orders')).toBe(1100)
})
