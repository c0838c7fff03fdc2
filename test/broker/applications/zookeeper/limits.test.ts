// Each limit at its value and just above it. The larger ones are in limits.long.test.ts.

import { expect, it } from 'vitest'
import {
  addWatchModes,
  createModes,
  op,
} from '../../../support/broker/applications/zookeeper/requests.ts'
import { startZooKeeperBroker } from './start.ts'

it('keeps session timeouts between 2 and 40 seconds', async () => {
  const { connect } = await startZooKeeperBroker()
  const granted: number[] = []
  for (const timeoutMs of [-1, 0, 1999, 2000, 12_345, 40_000, 40_001, 2 ** 31 - 1])
    granted.push((await connect({ timeoutMs })).timeoutMs)
  expect(granted).toEqual([2000, 2000, 2000, 2000, 12_345, 40_000, 40_000, 40_000])
})

it('accepts a request of almost 1 MiB, and closes the connection at the length of a larger one', async () => {
  const { connect } = await startZooKeeperBroker()
  const client = await connect()
  const data = Buffer.alloc(2 ** 20 - 100, 'abc')
  await client.call(op.create('/a', data))
  for (const length of [2 ** 20 + 1, 2 ** 31 - 1, -1]) {
    const sender = await connect({ session: client.session, pings: false })
    const prefix = Buffer.alloc(4)
    prefix.writeInt32BE(length)
    sender.socket.write(prefix)
    await sender.closed
  }
  // The session has not expired, so it was the length that closed those connections.
  const resumed = await connect({ session: client.session })
  expect((await resumed.call(op.getData('/a'))).data?.equals(data)).toBe(true)
})

it('limits a path to 1,024 bytes, including a sequence number', async () => {
  const client = await (await startZooKeeperBroker()).connect()
  const path = (bytes: number): string => '/'.padEnd(bytes, 'a')
  const { ephemeral, ephemeralSequential } = createModes
  const responses = await client.pipeline([
    op.create(path(1024), '', { mode: ephemeral }),
    op.create(path(1014), '', { mode: ephemeralSequential }),
    op.create(path(1025)),
    op.create(path(1015), '', { mode: ephemeralSequential }),
    op.create(`/${'é'.repeat(512)}`),
  ])
  expect(responses.map(({ error }) => error).join(' ')).toBe(
    'Ok Ok BadArguments BadArguments BadArguments',
  )
  expect(await client.call(op.getChildren('/'))).toHaveLength(3)
})

it('survives a very long path in any operation', async () => {
  const client = await (await startZooKeeperBroker()).connect()
  const path = '/'.padEnd(100_000, 'a')
  const failing = [
    ...[
      op.create,
      op.delete,
      op.exists,
      op.getData,
      op.getAcl,
      op.getChildren,
      op.getAllChildrenNumber,
    ].flatMap(request => [request(path), request(`${path}/a`)]),
    op.setData(path, ''),
  ]
  for (const { error } of await client.pipeline(failing))
    expect(error).toMatch(/^(BadArguments|NoNode)$/)
  const others = [
    op.getEphemerals(path),
    op.sync(path),
    op.addWatch(path, addWatchModes.recursive),
    op.multi(op.check(path, 0)),
    op.multiRead(op.getData(path), op.getChildren(path)),
    op.setWatches(0n, { data: [path], exists: [path], children: [path] }),
  ]
  for (const { error } of await client.pipeline(others))
    expect(error).toMatch(/^(Ok|BadArguments)$/)
  expect(await client.call(op.create('/a'))).toBe('/a')
})

it('rejects writes that would exceed zookeeperBytesMax, and still accepts those that free space', async () => {
  const client = await (await startZooKeeperBroker({ zookeeperBytesMax: 2 ** 20 })).connect()
  const large = Buffer.alloc(600_000)
  const responses = await client.pipeline([
    op.create('/a', large),
    op.create('/b', large),
    op.create('/b'),
    op.setData('/b', large),
    op.setData('/a', large),
    op.delete('/a'),
    op.setData('/b', large),
  ])
  expect(responses.map(({ error }) => error).join(' ')).toBe(
    'Ok QuotaExceeded Ok QuotaExceeded Ok Ok Ok',
  )
})
