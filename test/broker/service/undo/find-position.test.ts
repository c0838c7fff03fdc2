// `findPosition` against the append times in a producer's acks, across switches and after a trim.

import { expect, it } from 'vitest'
import { uint } from '../../../../wire/frames/fields.ts'
import type { AsOf } from '../../../../wire/text/as-of.ts'
import { useSnapshotFixture } from '../../../support/broker/core/snapshot/fixture.ts'
import { setUpUndo } from '../../../support/broker/service/undo/undo-scene.ts'
import { until } from '../../../support/until.ts'

const scene = useSnapshotFixture()

async function setUp(historyMs: number) {
  const undo = await setUpUndo(scene, { historyMs })
  const find = async (asOf: AsOf): Promise<number> =>
    uint(await undo.connection.call('findPosition', { asOf: { ...asOf } }), 'position')
  const valuesAt = async (asOf: AsOf): Promise<readonly unknown[]> =>
    Array.fromAsync(undo.client.read('orders', { asOf: await find(asOf) }), ({ value }) => value)
  return { ...undo, find, valuesAt }
}

it('a read as of a time has exactly the earlier records, in each kind of segment', async () => {
  const { admin, client, valuesAt } = await setUp(3_600_000)
  await admin.createTopic('orders', { partitions: 1 })
  const producer = client.producer({ lingerMs: 0 })
  const sent: { readonly value: string; readonly timestamp: number }[] = []
  for (const spec of ['striped:3:file', 'memory', 'striped:2:file', 'file']) {
    await admin.switchLog(spec)
    for (const value of ['a', 'b', 'c', 'd'].map(letter => `${spec} ${letter}`)) {
      const { timestamp } = await producer.send('orders', { value })
      sent.push({ value, timestamp })
      await until(() => Date.now() > timestamp)
    }
  }
  for (const time of sent.flatMap(({ timestamp }) => [timestamp - 1, timestamp]).slice(1)) {
    const earlier = sent.filter(({ timestamp }) => timestamp <= time)
    expect(await valuesAt({ time })).toEqual(earlier.map(({ value }) => value))
  }
})

it('finds the moment before an event, and before the first entry, but none in the future', async () => {
  const { admin, client, find, lastEvent, valuesAt } = await setUp(3_600_000)
  await client.producer().send('orders', { value: 'before' })
  await admin.alterTopic('orders', { 'retention.ms': '86400000' })
  await client.producer().send('orders', { value: 'after' })
  expect(await valuesAt({ event: await lastEvent() })).toEqual(['before'])
  expect(await find({ time: 0 })).toBe(0)
  await expect(find({ time: Date.now() + 60_000 })).rejects.toMatchObject({
    code: 'INVALID_REQUEST',
  })
})

it('rejects a time that is trimmed, and names one that works', async () => {
  const { admin, client, fill, find, trimPoint } = await setUp(0)
  const { timestamp: time } = await client.producer().send('clicks', { value: 'first' })
  await admin.deleteTopic('clicks')
  await fill('orders', 1000)
  const deleted = (await admin.describeLog()).tail
  await admin.deleteTopic('orders')
  await until(() => trimPoint() >= deleted)
  await fill('orders', 1)
  const error = await find({ time }).catch((error: unknown) => error)
  expect(error).toMatchObject({
    code: 'HISTORY_UNAVAILABLE',
    message: expect.stringMatching(/is trimmed$/),
  })
  const [from = ''] = /\d\S+Z/.exec((error as { hint: string }).hint) ?? []
  expect(await find({ time: Date.parse(from) })).toBeGreaterThanOrEqual(deleted)
})
