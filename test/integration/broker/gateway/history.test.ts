// The position that a client has seen covers each offset that it was given (protocol.md 1.8).

import { expect, it, onTestFinished } from 'vitest'
import { type Frame, openSocket, RequestChannel } from '../../../../wire/index.ts'
import { send, withClient } from '../../../support/broker/cluster/storage-brokers.ts'
import { storedBroker } from '../../../support/broker/data-copies.ts'
import { until } from '../../../support/until.ts'

it('a delivery that has only a gap advances it', async () => {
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
