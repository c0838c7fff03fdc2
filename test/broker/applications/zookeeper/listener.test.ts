// The port as an operator sees it: startup errors, metrics, health and the list of connections.

import { expect, it, onTestFinished } from 'vitest'
import { type StartBrokerOptions, startBroker } from '../../../../broker/index.ts'
import { freePort } from '../../../harness/free-port.ts'
import { ZooKeeperClient } from '../../../support/broker/applications/zookeeper/client.ts'
import { createModes, op } from '../../../support/broker/applications/zookeeper/requests.ts'
import { connected } from '../../../support/broker/core/snapshot/dump.ts'
import { scrape, valueOf } from '../../../support/metrics-page.ts'
import { withDirectory } from '../../../support/temp-directory.ts'

async function start(options: StartBrokerOptions = {}) {
  const running = await startBroker({ loglet: 'memory', port: 0, zookeeperPort: 0, ...options })
  onTestFinished(() => running.close())
  return { running, port: running.zookeeperPort as number }
}

it('is off by default, with no metrics', async () => {
  const running = await startBroker({ loglet: 'memory', port: 0 })
  onTestFinished(() => running.close())
  expect(running.zookeeperPort).toBeUndefined()
  expect(await scrape(running)).not.toContain('logloom_zookeeper')
})

it('releases the main port if its own is in use', async () => {
  const [{ port: zookeeperPort }, port] = [await start(), await freePort()]
  await expect(start({ port, zookeeperPort })).rejects.toMatchObject({
    code: 'PORT_IN_USE',
    details: { port: zookeeperPort },
    hint: expect.stringContaining('--zookeeper-port'),
  })
  await start({ port })
})

it('reports its metrics, and a nearly full tree in health', async () => {
  const { running, port } = await start({ zookeeperBytesMax: 1000 })
  const zk = await ZooKeeperClient.connect({ port, pings: false })
  await zk.pipeline([
    op.exists('/lock', true),
    op.create('/lock', '', { mode: createModes.ephemeral }),
    op.getChildren('/', true),
  ])
  const page = await scrape(running)
  const expected = {
    nodes: 5,
    ephemeral_nodes: 1,
    sessions: 1,
    connections: 1,
    watches: 1,
    watch_events_total: 1,
    'requests_total{op="create"}': 1,
    'errors_total{code="NoNode"}': 1,
    usage_ratio: (500 + '//zookeeper/zookeeper/config/zookeeper/quota/lock'.length + 23) / 1000,
  }
  const actual = Object.keys(expected).map(name => [
    name,
    valueOf(page, `logloom_zookeeper_${name}`),
  ])
  expect(Object.fromEntries(actual)).toEqual(expected)
  expect(valueOf(page, 'logloom_zookeeper_request_seconds_total')).toBeGreaterThan(0)
  expect(running.broker.health().problems.join()).not.toContain('zookeeperBytesMax')
  await zk.call(op.setData('/lock', 'x'.repeat(400)))
  expect(running.broker.health().problems.join()).toContain('raise zookeeperBytesMax')
})

it('lists its connections, and keeps the session of one that an operator closes', async () => {
  const { running, port } = await start()
  const zk = await ZooKeeperClient.connect({ port })
  await connected(running.url, async connection => {
    const { connections } = await connection.call('listConnections')
    const own = (connections as { id: number; protocol: string }[]).find(
      each => each.protocol === 'zookeeper',
    )
    expect(own).toMatchObject({ client: `session 0x${zk.session.id.toString(16)}` })
    await connection.call('closeConnection', { connection: own?.id })
  })
  await zk.closed
  expect((await ZooKeeperClient.connect({ port, session: zk.session })).session).toEqual(zk.session)
})

it("rejects its own port as a loglet, but stores another broker's log", () =>
  withDirectory(async data => {
    const own = await start()
    const spec = `zookeeper://localhost:${own.port}/log`
    await connected(own.running.url, async connection => {
      for (const each of [spec, `striped:2:${spec}`])
        await expect(connection.call('switchLog', { spec: each })).rejects.toMatchObject({
          code: 'INVALID_SPEC',
          message: expect.stringContaining('cannot store its own log'),
        })
    })
    const other = await start({ data, loglet: 'file' })
    await connected(other.running.url, connection => connection.call('switchLog', { spec }))
    const zk = await ZooKeeperClient.connect(other)
    expect(await zk.call(op.create('/stored-twice'))).toBe('/stored-twice')
    await other.running.close()
  }))

it('rejects tiering to a ZooKeeper', () =>
  withDirectory(async data => {
    const started = start({ data, loglet: 'file', tierTo: 'zookeeper://127.0.0.1:1/log' })
    await expect(started).rejects.toThrow('cannot be combined with zookeeperPort')
  }))

it('rejects a list of principals that would have no effect', async () => {
  for (const options of [
    { zookeeperPrincipals: ['User:alice'] },
    { zookeeperPrincipals: ['alice'], authentication: 'required' },
  ])
    await expect(start(options)).rejects.toMatchObject({ details: { key: 'zookeeperPrincipals' } })
})
