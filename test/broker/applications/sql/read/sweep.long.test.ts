// Scans of a topic with small batches in many partitions.
//
// Areas: broker/applications/sql/session/read, broker/core/engine/read, broker/service

import { afterEach, expect, it, onTestFinished, vi } from 'vitest'
import { LogView } from '../../../../../broker/applications/sql/session/read/log-view.ts'
import type { Requester } from '../../../../../broker/applications/sql/session/read/requester.ts'
import { startBroker } from '../../../../../broker/index.ts'
import { rawBatch } from '../../../../support/broker/gateway/raw-client.ts'
import { countSlices, writeInterleaved } from '../../../../support/broker/interleaved-topic.ts'
import { requesterOf, scanned } from './views.ts'

const records = 12_000

afterEach(() => void vi.restoreAllMocks())

/** `onSweep` runs before each `fetchMany`, and gets its number. */
async function setUp(partitions: number, onSweep?: (n: number, request: Requester) => unknown) {
  const running = await startBroker({ loglet: 'memory', port: 0, tailCacheBytes: 0 })
  onTestFinished(() => running.close())
  const values = await writeInterleaved(running.url, 't', partitions, records)
  const request = await requesterOf(running.url)
  let sweeps = 0
  const view = await LogView.open(async (op, ...rest) => {
    if (op === 'fetchMany') await onSweep?.(sweeps++, request)
    return request(op, ...rest)
  })
  return { view, values }
}

/** A stable sort, which keeps the order within each partition. */
const byPartition = (values: readonly string[]): string[] =>
  values.toSorted((a, b) => Number.parseInt(a, 10) - Number.parseInt(b, 10))

it.each([100, 2500])('reads %i partitions in few slices of the log', async partitions => {
  const { view, values } = await setUp(partitions)
  const slices = countSlices()
  expect(byPartition(await scanned(view, 't'))).toEqual(byPartition(values))
  expect(slices()).toBeLessThan(records / 50)
})

it('reads only the offsets of its filter', async () => {
  const { view, values } = await setUp(100)
  const found = await scanned(view, 't', { fromOffset: 3, toOffset: 110 })
  expect(byPartition(found)).toEqual(byPartition(values.slice(300, 11_000)))
})

it('reads the oldest records of all partitions first, also if their batches are large', async () => {
  const running = await startBroker({ loglet: 'memory', port: 0, tailCacheBytes: 0 })
  onTestFinished(() => running.close())
  const request = await requesterOf(running.url)
  const partitions = 24
  await request('createTopic', { topic: 't', partitions })
  for (let i = 0; i < 5 * partitions; i++) {
    const partition = i % partitions
    const values = Array.from({ length: 100 }, () => ({ value: `${partition}/`.padEnd(4000) }))
    await request('publish', { batches: [{ topic: 't', partition, batch: rawBatch(values) }] })
  }
  const found = await scanned(await LogView.open(request), 't')
  const first = found.slice(0, found.length / 2).map(value => Number.parseInt(value, 10))
  expect([found.length, new Set(first).size]).toEqual([records, partitions])
})

it('fails if records are deleted before it has read them', async () => {
  const { view } = await setUp(
    100,
    (n, request) => n === 1 && request('deleteRecords', { topic: 't', partition: 7, before: 100 }),
  )
  await expect(scanned(view, 't')).rejects.toThrow(/to 99 of t\[7\] have been deleted/)
})
