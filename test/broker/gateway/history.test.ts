// The positions that clients get identify their history (protocol.md 1.8).

import { expect, it, onTestFinished } from 'vitest'
import { type Frame, openSocket, RequestChannel } from '../../../wire/index.ts'
import { send, withClient } from '../../support/broker/cluster/storage-brokers.ts'
import {
  copyAfterPowerCut,
  type StoredBroker,
  storedBroker,
} from '../../support/broker/data-copies.ts'
import { temporaryDirectory } from '../../support/test-directory.ts'
import { until } from '../../support/until.ts'

it('a delivery that has only a gap advances seen', async () => {
  const broker = await storedBroker({ loglet: 'file' })
  await send(broker, 'a')
  const pushes: Frame[] = []
  const channel = new RequestChannel(await openSocket(broker.url), {
    onPush: frame => pushes.push(frame),
  })
  onTestFinished(() => channel.close())
  await channel.request('hello', { protocol: 1, client: 'test', timeline: '' })
  const { sub } = await channel.request('subscribe', {
    topic: 't',
    partition: 0,
    from: 0,
    credit: 1,
  })
  await until(() => pushes.some(({ next }) => next === 1))
  const { lsn } = await withClient(broker, async client => {
    const ack = await client.producer().send('t', { value: 'b' })
    await client.admin().deleteRecords('t', 0, 2)
    return ack
  })

  channel.send({ op: 'credit', sub, bytes: 1000 })
  await until(() => pushes.some(({ next }) => next === 2))
  expect(pushes.at(-1)).toMatchObject({ items: [{ gap: 'trimmed' }] })
  expect(channel.seen).toBeGreaterThan(lsn)
})

it("a stream's HTTP offset is valid only in the histories that have its value", async () => {
  const streamUrl = ({ url }: StoredBroker): URL =>
    new URL('/v1/stream/s', url.replace('ws', 'http'))
  const append = async (broker: StoredBroker, method: 'PUT' | 'POST'): Promise<string | null> =>
    (await fetch(streamUrl(broker), { method, body: 'v' })).headers.get('stream-next-offset')
  const original = await storedBroker({ loglet: 'file' })
  const shared = await append(original, 'PUT')
  const data = temporaryDirectory()
  copyAfterPowerCut(original.data, data)
  const copy = await storedBroker({ data, loglet: 'file' })
  const offsets = [shared, await append(original, 'POST'), await append(copy, 'POST')]
  const readAll = (broker: StoredBroker): Promise<number[]> =>
    Promise.all(
      offsets.map(async at => (await fetch(`${streamUrl(broker).href}?offset=${at}`)).status),
    )

  expect(await readAll(original)).toEqual([200, 200, 410])
  await copy.close()
  expect(await readAll(await storedBroker({ data, loglet: 'file' }))).toEqual([200, 410, 200])
})
