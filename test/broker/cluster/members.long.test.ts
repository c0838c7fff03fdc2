// Membership changes on complete in-process nodes: a node joins, one leaves, and one comes back with a new disk.

import { rm } from 'node:fs/promises'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { type BrokerHealth, type RunningBroker, startBroker } from '../../../broker/index.ts'
import { type Client, connect } from '../../../client/index.ts'
import { freePort } from '../../harness/free-port.ts'
import { suiteDirectory } from '../../support/test-directory.ts'
import { until } from '../../support/until.ts'

const names = ['n1', 'n2', 'n3', 'n4'] as const
type Name = (typeof names)[number]

const directory = suiteDirectory()
const peerUrls = new Map<string, string>()
const running = new Map<string, RunningBroker>()
/** Codes of the errors that each node logged. */
const loggedErrors = new Map<string, unknown[]>()
const removed: string[] = []
let client: Client
let sent = 0

async function start(node: Name, peers: readonly Name[], join_ = false): Promise<void> {
  running.set(
    node,
    await startBroker({
      node,
      peers: peers.map(name => `${name}=${peerUrls.get(name)}`),
      join: join_,
      clusterSecret: 'a secret that the tests share',
      data: join(directory, node),
      port: 0,
      onRemoved: () => void removed.push(node),
      logger: {
        info: () => {},
        warn: () => {},
        error: fields =>
          loggedErrors.set(node, [
            ...(loggedErrors.get(node) ?? []),
            (fields as { code?: unknown }).code,
          ]),
      },
    }),
  )
}

async function stop(node: Name): Promise<void> {
  await running.get(node)?.close()
  running.delete(node)
}

const healthOf = (node: Name): BrokerHealth => (running.get(node) as RunningBroker).broker.health()

async function produce(count: number): Promise<void> {
  const producer = client.producer()
  for (let i = 0; i < count; i++) producer.enqueue('t', { value: `${sent++}` })
  await producer.flush()
  await producer.close()
}

/** All records in the topic, read through one node. */
async function readAll(node: Name): Promise<readonly string[]> {
  const one = await connect(running.get(node)?.url as string)
  const values: string[] = []
  for await (const record of one.read('t', { from: 'beginning', until: 'end' }))
    values.push(record.value as string)
  await one.close()
  return values
}

const adminOf = async <T>(node: Name, use: (client: Client) => Promise<T>): Promise<T> => {
  const one = await connect(running.get(node)?.url as string)
  try {
    return await use(one)
  } finally {
    await one.close()
  }
}

/** Resolves once no segment of the log names `text` among its log servers. */
const untilUnplaced = (text: string): Promise<true> =>
  until(async () => {
    const { segments } = await client.admin().describeLog()
    return segments.some(({ placement = [] }) =>
      placement.some(leaf => leaf.split(';')[1]?.includes(text)),
    )
      ? undefined
      : true
  })

beforeAll(async () => {
  for (const name of names) peerUrls.set(name, `ws://127.0.0.1:${await freePort()}`)
  await Promise.all(['n1', 'n2', 'n3'].map(node => start(node as Name, ['n1', 'n2', 'n3'])))
  client = await connect([...running.values()].map(({ url }) => url))
  await client.admin().createTopic('t')
  await produce(200)
})

afterAll(async () => {
  await client?.close()
  await Promise.all([...running.keys()].map(node => stop(node as Name)))
})

describe('a cluster of three nodes', () => {
  it('rejects invalid changes, each with its reason', async () => {
    await adminOf('n1', async one => {
      const admin = one.admin()
      await expect(admin.addNode('n2', 'ws://127.0.0.1:1')).rejects.toMatchObject({
        code: 'NODE_EXISTS',
      })
      await expect(admin.addNode('N_5', 'ws://127.0.0.1:1')).rejects.toMatchObject({
        code: 'INVALID_CONFIG',
      })
      await expect(admin.addNode('n5', 'http://127.0.0.1')).rejects.toMatchObject({
        code: 'INVALID_CONFIG',
      })
      await expect(admin.removeNode('n9')).rejects.toMatchObject({ code: 'UNKNOWN_NODE' })
      await expect(admin.removeNode('n1')).rejects.toMatchObject({ code: 'INVALID_REQUEST' })
    })
  })

  it('admits a fourth node, which serves all records', async () => {
    const url = peerUrls.get('n4') as string
    await adminOf('n1', one => one.admin().addNode('n4', url))
    await start('n4', ['n1', 'n2', 'n3', 'n4'], true)
    await until(async () => {
      const { nodes } = await adminOf('n3', one => one.admin().describeCluster())
      const found = nodes.find(({ node }) => node === 'n4')
      return found?.up === true && !found.joining ? true : undefined
    })
    await produce(50)
    expect(await readAll('n4')).toEqual(Array.from({ length: sent }, (_, i) => `${i}`))
    // At first only n1 knew of it, which must not be logged as an error.
    expect(loggedErrors.get('n4')).toBeUndefined()
  })

  it('is healthy when all nodes are up and have replicas', async () => {
    await until(async () => {
      const { status, problems } = healthOf('n4')
      return status === 'ok' && problems.length === 0 ? true : undefined
    })
  })

  it('removes a node, which stops, and moves the log off it, including sealed segments', async () => {
    await adminOf('n1', one => one.admin().removeNode('n3'))
    await until(() => removed.includes('n3'))
    running.delete('n3')
    await untilUnplaced('n3@')
    await until(async () => (healthOf('n1').status === 'ok' ? true : undefined))
    await produce(50)
    for (const node of ['n1', 'n2', 'n4'] as const)
      expect(await readAll(node)).toEqual(Array.from({ length: sent }, (_, i) => `${i}`))
    await until(async () => {
      const { nodes } = await adminOf('n4', one => one.admin().describeCluster())
      return nodes
        .map(({ node }) => node)
        .sort()
        .join() === 'n1,n2,n4'
        ? true
        : undefined
    })
  })

  it('restores the replicas of a node that comes back with a new disk', async () => {
    await client.admin().switchLog('native')
    await produce(50)
    const { segments } = await client.admin().describeLog()
    const [store] = /n2@s-[0-9a-f]+/.exec(segments.at(-1)?.placement?.join() ?? '') ?? []
    expect(store).toBeDefined()
    await stop('n2')
    await rm(join(directory, 'n2'), { recursive: true })
    // Its --peers still list the removed node; the metastore takes precedence.
    await start('n2', ['n1', 'n2', 'n3'])
    // The loss is reported until the replicas are restored.
    await until(async () => {
      const { lostCopies = [] } = await adminOf('n1', one => one.admin().describeCluster())
      const [first] = lostCopies
      if (first === undefined) return undefined
      expect(first).toMatchObject({ gone: ['n2'], copies: first.wanted - 1 })
      expect(healthOf('n1').status).toBe('degraded')
      return true
    })
    await untilUnplaced(store as string)
    const { lostCopies } = await adminOf('n1', one => one.admin().describeCluster())
    expect(lostCopies).toEqual([])
    expect(await readAll('n2')).toEqual(Array.from({ length: sent }, (_, i) => `${i}`))
  })

  it('does not remove a node when too few of the others are up', async () => {
    await stop('n2')
    await until(async () => {
      const { nodes } = await adminOf('n1', one => one.admin().describeCluster())
      return nodes.find(({ node }) => node === 'n2')?.up === false ? true : undefined
    })
    expect(healthOf('n1')).toMatchObject({
      status: 'degraded',
      problems: expect.arrayContaining([expect.stringContaining('node n2')]),
    })
    await adminOf('n1', async one => {
      await expect(one.admin().removeNode('n4')).rejects.toMatchObject({
        code: 'TOO_FEW_NODES',
        message: expect.stringContaining('1 are up and 2 are needed'),
      })
    })
    expect(await readAll('n1')).toHaveLength(sent)
  })

  it('reports that it cannot append once a majority is down', async () => {
    await stop('n4')
    // It may first report that no new segment could be opened, which needs the same quorum.
    await until(async () => {
      const { status, problems } = healthOf('n1')
      const isNamed = problems.some(problem => problem.includes('log servers'))
      return status === 'unavailable' && isNamed ? true : undefined
    })
  })
})

it('leaves nothing behind when its start fails', async () => {
  const options = {
    node: 'n1',
    peers: [`n1=ws://127.0.0.1:${await freePort()}`],
    clusterSecret: 'a secret that the tests share',
    data: join(directory, 'alone'),
  }
  const taken = createServer()
  const port = await freePort()
  await new Promise<void>(resolve => taken.listen(port, '127.0.0.1', resolve))
  await expect(startBroker({ ...options, port })).rejects.toMatchObject({ code: 'PORT_IN_USE' })
  await new Promise(resolve => taken.close(resolve))
  // The peer listener, the lock and the store are released.
  const broker = await startBroker({ ...options, port })
  await broker.close()
})
