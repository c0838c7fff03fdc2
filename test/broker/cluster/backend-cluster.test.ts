// Brokers whose log and metastore are on a storage backend do not depend on each other.

import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { PeerNet } from '../../../broker/cluster/rpc/peer-net.ts'
import type { StartBrokerOptions } from '../../../broker/index.ts'
import type { Client } from '../../../client/index.ts'
import { type NodeName, ThreeNodes } from '../../support/broker/cluster/three-nodes.ts'
import { until } from '../../support/until.ts'
import { SharedBackend } from './shared-backend.ts'

let nodes: ThreeNodes
let engine: SharedBackend
let options: StartBrokerOptions

beforeEach(async () => {
  nodes = await ThreeNodes.prepare()
  engine = new SharedBackend()
  options = {
    engines: engine.engines,
    metastore: 'shared://engine/register',
    loglet: 'shared://engine/log',
    roles: ['broker'],
  }
})

afterEach(() => nodes.close())

const send = (client: Client, value: string): Promise<unknown> =>
  client.producer().send('t', { value })

async function readAll(client: Client): Promise<readonly unknown[]> {
  const values: unknown[] = []
  for await (const { value } of client.read('t', { from: 'beginning', until: 'end' }))
    values.push(value)
  return values
}

const healthOf = (node: NodeName) => nodes.running.get(node)?.broker.health()

it('one node writes, reads and switches the log while the other two are down', async () => {
  await nodes.startAll(() => options)
  await nodes.withClient(client => send(client, 'three'))
  await nodes.stop('n1')
  await nodes.stop('n2')
  await nodes.withClient(async client => {
    await send(client, 'one')
    await client.admin().switchLog('shared://engine/other')
    await send(client, 'switched')
    expect(await readAll(client)).toEqual(['three', 'one', 'switched'])
  })
  await until(() => healthOf('n3')?.problems.length === 2)
  expect(healthOf('n3')).toMatchObject({
    status: 'degraded',
    problems: [expect.stringContaining('node n1'), expect.stringContaining('node n2')],
  })
  await nodes.start('n1', options)
  await nodes.stop('n3')
  await nodes.withClient(async client => {
    expect(await readAll(client)).toEqual(['three', 'one', 'switched'])
  })
}, 60_000)

it('a node joins once it is added, and leaves while the others are down', async () => {
  const alone = nodes.peersOf('n1')
  await nodes.start('n1', { ...options, peers: alone })
  const said: unknown[] = []
  const logger = {
    info: () => {},
    warn: (_: unknown, message: string) => void said.push(message),
    error: ({ code }: { code?: unknown }) => void said.push(code),
  }
  const joining = nodes.start('n2', {
    ...options,
    logger,
    join: true,
    peers: nodes.peersOf('n1', 'n2'),
  })
  await until(() => said.some(each => String(each).includes('`logloom cluster add n2 ws://')))
  await nodes.withClient(client => client.admin().addNode('n2', nodes.peerUrl('n2')))
  await joining
  const describe = async (node: NodeName): Promise<readonly string[]> => {
    const client = await nodes.connect(node)
    const { nodes: found } = await client.admin().describeCluster()
    await client.close()
    return found.map(({ node: name, up }) => `${name} ${up ? 'up' : 'away'}`).sort()
  }
  await until(async () => (await describe('n2')).join() === 'n1 up,n2 up')
  await nodes.stop('n1')
  await nodes.withClient(client => client.admin().removeNode('n1'))
  expect(await describe('n2')).toEqual(['n2 up'])
  await until(() => healthOf('n2')?.status === 'ok')
}, 60_000)

it('a removed node learns of it from the metastore, even if no other node is up', async () => {
  await nodes.startAll(() => options)
  await nodes.stop('n2')
  // The notice that would stop it is lost.
  const call = Reflect.get(PeerNet.prototype, 'call')
  const spy = vi.spyOn(PeerNet.prototype, 'call').mockImplementation(function (
    this: PeerNet,
    ...args
  ) {
    return args[1] === 'cluster.leave' ? Promise.reject(new Error('lost')) : call.apply(this, args)
  })
  const client = await nodes.connect('n1')
  await client.admin().removeNode('n3')
  spy.mockRestore()
  await client.close()
  await nodes.stop('n1')
  await until(() => healthOf('n3')?.status === 'unavailable')
  expect(healthOf('n3')?.problems).toEqual([expect.stringContaining('n3 was removed')])
}, 60_000)

it('a backend that is down at startup is reported and awaited, never mistaken for an empty one', async () => {
  await nodes.start('n1', options)
  await nodes.withClient(client => send(client, 'kept'))
  await nodes.stop('n1')
  engine.isDown = true
  const said: string[] = []
  const ignored = (): void => {}
  const warn = (_: unknown, message: string): void => void said.push(message)
  const starting = nodes.start('n1', {
    ...options,
    logger: { info: ignored, error: ignored, warn },
  })
  await until(() => said.some(each => /waiting for the metastore: .*does not respond/.test(each)))
  engine.isDown = false
  await starting
  await nodes.withClient(async client => expect(await readAll(client)).toEqual(['kept']))
  engine.isDown = true
  await until(() =>
    healthOf('n1')?.problems.some(each => each.startsWith('restore access to the metastore')),
  )
  engine.isDown = false
  await until(() => healthOf('n1')?.problems.every(each => !each.includes('the metastore')))
}, 60_000)

it('a node that missed a trim gets the state from the backend, while the others are down', async () => {
  await nodes.startAll(() => options)
  await nodes.withClient(client => send(client, 'old'))
  await nodes.stop('n3')
  await nodes.withClient(async client => {
    const admin = client.admin()
    await send(client, 'new')
    await admin.createTopic('later')
    await admin.trimLog((await admin.describeLog()).tail, { force: true })
  })
  await nodes.stop('n1')
  await nodes.stop('n2')
  await nodes.start('n3', options)
  const client = await nodes.connect('n3')
  expect((await client.admin().listTopics()).map(({ topic }) => topic)).toEqual(['later', 't'])
  await client.close()
}, 60_000)

it('a cluster cannot change its metastore', async () => {
  await nodes.start('n1', { ...options, peers: nodes.peersOf('n1') })
  await nodes.stop('n1')
  const { metastore: _, ...onNodes } = options
  await expect(nodes.start('n1', onNodes)).rejects.toMatchObject({
    code: 'INVALID_CONFIG',
    message: expect.stringContaining('has its metastore on a storage backend'),
  })
  await nodes.start('n2', { ...onNodes, peers: nodes.peersOf('n2') })
  await nodes.stop('n2')
  await expect(nodes.start('n2', options)).rejects.toMatchObject({
    code: 'INVALID_CONFIG',
    message: expect.stringContaining('has its metastore on the nodes'),
  })
}, 60_000)

it('a node is rejected if the metastore belongs to another cluster', async () => {
  const peers = nodes.peersOf('n1')
  await nodes.start('n1', { ...options, peers })
  await nodes.stop('n1')
  const metastore = 'shared://engine/other'
  const other = { ...options, metastore, loglet: 'shared://engine/theirs' }
  await nodes.start('n2', { ...other, peers: nodes.peersOf('n2') })
  await expect(nodes.start('n1', { ...other, peers })).rejects.toMatchObject({
    code: 'DATA_DIR_FOREIGN',
    message: expect.stringContaining('belong to different clusters'),
  })
}, 60_000)
