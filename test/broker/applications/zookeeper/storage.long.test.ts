// The ZooKeeper port when the log is in a bucket, applies backpressure, or refuses writes.

import { expect, it, vi } from 'vitest'
import { LogloomError } from '../../../../wire/errors.ts'
import { ZooKeeperClient } from '../../../support/broker/applications/zookeeper/client.ts'
import { createModes, op } from '../../../support/broker/applications/zookeeper/requests.ts'
import { storageBrokers } from '../../../support/broker/cluster/storage-brokers.ts'
import { startZooKeeperBroker } from './start.ts'

it('keeps nodes and sessions when a broker without a volume is replaced', async () => {
  const { start } = await storageBrokers()
  const first = await start({ zookeeperPort: 0 })
  const zk = await ZooKeeperClient.connect({ port: first.zookeeperPort as number })
  await zk.call(op.create('/config', 'large'.repeat(100)))
  await zk.call(op.create('/lock', '', { mode: createModes.ephemeral }))
  const config = await zk.call(op.getData('/config'))
  await first.close()
  const port = (await start({ zookeeperPort: 0 })).zookeeperPort as number
  const resumed = await ZooKeeperClient.connect({ port, session: zk.session })
  expect(await resumed.call(op.getData('/config'))).toEqual(config)
  expect(await resumed.call(op.getEphemerals())).toEqual(['/lock'])
  await expect(start({ zookeeperPort: 0, readOnly: true })).rejects.toMatchObject({
    details: { key: 'zookeeperPort' },
  })
})

it('retries throttled writes in their order, and closes no connection', async () => {
  const { broker, connect } = await startZooKeeperBroker({ backlogBytesMax: 2 << 20 })
  const propose = vi.spyOn(broker.broker, 'propose')
  const clients = await Promise.all(Array.from({ length: 12 }, () => connect()))
  const data = Buffer.alloc(250_000)
  const versions = await Promise.all(
    clients.map(async (zk, i) => {
      await zk.call(op.create(`/${i}`))
      const writes = Array.from({ length: 10 }, (_, version) => op.setData(`/${i}`, data, version))
      return (await zk.pipeline(writes)).map(({ error }) => error)
    }),
  )
  expect(new Set(versions.flat())).toEqual(new Set(['Ok']))
  expect(propose.mock.settledResults.map(({ type }) => type)).toContain('rejected')
})

it('closes the connection if the log refuses a write, and applies none of the later ones', async () => {
  const { broker, connect } = await startZooKeeperBroker()
  const zk = await connect()
  const full = new LogloomError('STORAGE_FULL', 'the disk is full')
  vi.spyOn(broker.broker, 'propose').mockRejectedValueOnce(full)
  const responses = await zk.pipeline([op.create('/a'), op.exists('/a'), op.create('/b')])
  expect(responses.map(({ error }) => error)).toEqual(Array(3).fill('ConnectionLoss'))
  const resumed = await connect({ session: zk.session })
  expect(await resumed.call(op.getChildren('/'))).toEqual(['zookeeper'])
})
