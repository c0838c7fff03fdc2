// The limits that take many nodes, watches or bytes to reach.

import { expect, it } from 'vitest'
import { fourLetterCommand } from '../../../support/broker/applications/zookeeper/client.ts'
import {
  addWatchModes,
  createModes,
  op,
  watcherTypes,
} from '../../../support/broker/applications/zookeeper/requests.ts'
import { range } from '../../../support/client/table/setup.ts'
import { until } from '../../../support/until.ts'
import { startZooKeeperBroker } from './start.ts'

const ephemeral = { mode: createModes.ephemeral }

it('limits a multi to 20,000 operations, and applies nothing of a larger one', async () => {
  const client = await (await startZooKeeperBroker()).connect()
  const checks = range(19_999).map(() => op.check('/', 0))
  const create = op.create('/a')
  expect((await client.send(op.multi(create, ...checks, op.delete('/b')))).error).toBe(
    'BadArguments',
  )
  expect(await client.call(op.getChildren('/'))).toEqual(['zookeeper'])
  expect(await client.call(op.multi(...checks, create))).toHaveLength(20_000)
  await client.call(op.exists('/a'))
})

it('limits a session to 10,000 ephemeral nodes, and deletes them all at its end', async () => {
  const { connect } = await startZooKeeperBroker()
  const [client, other] = [await connect(), await connect()]
  await other.call(op.create('/p'))
  for (const part of range(10))
    await client.call(
      op.multi(...range(1000).map(n => op.create(`/p/${part}-${n}`, '', ephemeral))),
    )
  expect(await client.call(op.getEphemerals())).toHaveLength(10_000)
  const responses = await client.pipeline([
    op.create('/over', '', ephemeral),
    op.create('/persistent'),
    op.delete('/p/0-0'),
    op.create('/p/again', '', ephemeral),
  ])
  expect(responses.map(({ error }) => error).join(' ')).toBe('QuotaExceeded Ok Ok Ok')
  await other.call(op.create('/other', '', ephemeral))
  await other.call(op.addWatch('/p', addWatchModes.recursive))
  await client.close()
  expect(await other.call(op.getChildren('/p'))).toEqual([])
  expect(new Set(other.events).size).toBe(10_000)
})

it('limits a connection to 100,000 watches, and does not count those that have fired', async () => {
  const { connect } = await startZooKeeperBroker()
  const [client, other] = [await connect(), await connect()]
  for (const part of range(4))
    await client.call(op.setWatches(0n, { exists: range(25_000).map(n => `/${part}-${n}`) }))
  await other.call(op.create('/0-0'))
  await client.call(op.exists('/0-0', true))
  await client.call(op.exists('/0-0', true))
  await client.call(op.checkWatches('/3-24999', watcherTypes.data))
  expect(client.events).toEqual(['NodeCreated /0-0'])
  expect((await client.send(op.getChildren('/', true))).error).toMatch(
    /^(QuotaExceeded|ConnectionLoss)$/,
  )
  await other.call(op.getChildren('/', true))
})

it('closes a connection that does not read its events, and skips none before that', async () => {
  const { connect } = await startZooKeeperBroker()
  const [slow, writer] = [await connect({ timeoutMs: 40_000 }), await connect()]
  const paths = range(7).map(n => `/${n}`.padEnd(1000, 'a'))
  await writer.pipeline(paths.map(path => op.create(path)))
  await slow.call(op.addWatch('/', addWatchModes.recursive))
  const changes = op.multi(...range(700).map(n => op.setData(paths[n % 7] as string, '')))
  let seen = 0
  let misplaced = 0
  slow.onEvent = ({ path }) => {
    if (path !== paths[seen++ % 7]) misplaced++
    slow.received.length = 0
  }
  slow.socket.pause()
  // About 140 MB of events.
  const rounds = 200
  for (let n = 0; n < rounds && !slow.isClosed; n++) {
    await writer.call(changes)
    writer.received.length = 0
    void slow.send(op.ping())
  }
  slow.socket.resume()
  await until(() => slow.isClosed || seen === rounds * 700)
  expect({ isClosed: slow.isClosed, misplaced }).toEqual({ isClosed: true, misplaced: 0 })
  await connect({ session: slow.session })
})

it('applies backpressure to a client that pipelines large reads and does not read the responses', async () => {
  const { connect } = await startZooKeeperBroker()
  const [slow, other] = [await connect(), await connect()]
  await other.call(op.create('/large', Buffer.alloc(1_000_000)))
  slow.socket.pause()
  const responses = slow.pipeline([
    ...range(100).map(() => op.getData('/large')),
    op.create('/last'),
  ])
  // Without backpressure, the create would follow 100 MB of buffered responses within these round trips.
  for (const n of range(200)) await other.call(op.create(`/n${n}`))
  expect(await other.send(op.exists('/last'))).toMatchObject({ error: 'NoNode' })
  slow.socket.resume()
  expect(new Set((await responses).map(({ error }) => error))).toEqual(new Set(['Ok']))
})

it('does not build a huge response for a multiRead of one large node', async () => {
  const { connect } = await startZooKeeperBroker()
  const [client, other] = [await connect(), await connect()]
  await other.call(op.create('/large', Buffer.alloc(1_000_000)))
  const { error } = await client.send(op.multiRead(...range(200).map(() => op.getData('/large'))))
  expect(client.socket.bytesRead, error).toBeLessThan(100_000_000)
  await other.call(op.getData('/large'))
})

it('expires the session of a client that froze while its responses were waiting', async () => {
  const { connect } = await startZooKeeperBroker({ slowConsumerMs: 3_600_000 })
  const other = await connect()
  await other.call(op.create('/large', Buffer.alloc(1_000_000)))
  const frozen = await connect({ timeoutMs: 2000, pings: false })
  await frozen.call(op.create('/lock', '', ephemeral))
  frozen.socket.pause()
  void frozen.pipeline(range(100).map(() => op.getData('/large')))
  await until(async () => (await other.send(op.exists('/lock'))).error === 'NoNode')
  await expect(connect({ session: frozen.session })).rejects.toThrow('SessionExpired')
})

it('keeps no watches of a connection that is closed in the middle of setWatches', async () => {
  const { connect, port } = await startZooKeeperBroker({
    outputBytesMax: 512 << 10,
    fetchBytesMax: 256 << 10,
  })
  const missed = range(20_000).map(() => '/deleted')
  const response = await (await connect()).send(op.setWatches(0n, { data: missed, exists: ['/a'] }))
  expect(response.error).toBe('ConnectionLoss')
  expect(await fourLetterCommand({ port }, 'mntr')).toContain('zk_watch_count\t0\n')
})
