// A restore needs little space, keeps its source when space is short, and is rejected if it cannot fit.

import { expect, it } from 'vitest'
import { useSnapshotFixture } from '../../../support/broker/core/snapshot/fixture.ts'
import {
  holdRestore,
  startRestore,
  untilHeld,
} from '../../../support/broker/service/undo/held-restore.ts'
import { setUpUndo, undoLatest } from '../../../support/broker/service/undo/undo-scene.ts'
import { scrape, sumOf } from '../../../support/metrics-page.ts'
import { until } from '../../../support/until.ts'

const scene = useSnapshotFixture()
const logBytes = 16 << 20
const value = new Uint8Array(100_000)

async function setUp() {
  const scope = await setUpUndo(scene, {
    loglet: 'memory',
    memoryLogletBytesMax: logBytes,
    historyMs: 3_600_000,
    backlogBytesMax: 1100 << 10,
  })
  const { client, history, running } = scope
  await until(async () => (await history()).oldest !== undefined)
  const producer = client.producer({ compressionType: 'none' })
  /** @returns the number of records */
  const write = async (topic: string, fraction: number): Promise<number> => {
    const count = Math.ceil((fraction * logBytes) / value.length)
    for (let i = 0; i < count; i++) await producer.send(topic, { value })
    return count
  }
  const appendedBytes = async (): Promise<number> => {
    const page = await scrape(running)
    return sumOf(page, 'logloom_append_bytes_total') - sumOf(page, 'logloom_relocated_bytes_total')
  }
  return { ...scope, write, appendedBytes }
}

it('an undeletion appends a small part of its size, so half of the log can return', async () => {
  const { admin, appendedBytes, recordsOf, write } = await setUp()
  const count = await write('orders', 0.5)
  await admin.deleteTopic('orders')
  const before = await appendedBytes()
  expect(before).toBeGreaterThan(count * value.length)
  await undoLatest(admin)
  expect(await recordsOf('orders')).toBe(count)
  expect((await appendedBytes()) - before).toBeLessThan(0.05 * count * value.length)
})

it('a restore keeps its source when the window gives way', async () => {
  const { running, admin, client, lastEvent, write } = await setUp()
  const count = await write('orders', 0.43)
  await admin.deleteTopic('orders')
  const [before, position] = [await lastEvent(), running.broker.applied]
  const held = await holdRestore(running, client)
  await startRestore(admin, { before: held.before })
  const heldId = await untilHeld(admin)
  await startRestore(admin, { before })
  const isShort = (): boolean => {
    const { available = 0, watermark = 0 } = running.broker['engine'].space.gate.space ?? {}
    return available < 1.5 * watermark
  }
  while (!isShort()) await write('filler', 0.001)
  await admin.deleteTopic('filler')
  await admin.trimLog(position)
  await admin.cancelRestore(heldId)
  await admin.restore({ before })
  const records = client.read('orders', { from: 'beginning', until: 'end', as: 'bytes' })
  expect(await Array.fromAsync(records, each => each.value?.length)).toEqual(
    Array<number>(count).fill(value.length),
  )
})

it.each([true, false])('a copy that cannot fit is rejected; dry run: %s', async dryRun => {
  const { running, admin, appendedBytes, client, write } = await setUp()
  await write('orders', 0.6)
  const request = { asOf: await client.snapshot(), topics: ['orders'], rename: { orders: 'copy' } }
  const before = await appendedBytes()
  await expect(admin.restore({ ...request, dryRun })).rejects.toMatchObject({
    code: 'STORAGE_FULL',
    message: expect.stringMatching(/^the restore needs .*, but the memory loglet has only/),
    retriable: false,
  })
  expect((await appendedBytes()) - before).toBeLessThan(value.length)
  expect([...running.broker.hiddenTopics()]).toEqual([])
  expect(await admin.listTopics()).toMatchObject([{ topic: 'orders' }])
})
