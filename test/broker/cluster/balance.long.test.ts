// SDK clients on real clusters: where they end up, and that their programs do not notice the moves.

import { cp } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { type Client, type ClientOptions, connect } from '../../../client/index.ts'
import { ClusterOfProcesses } from '../../support/cluster.ts'
import { TcpProxy } from '../../support/tcp-proxy.ts'
import { temporaryDirectory } from '../../support/test-directory.ts'
import { until } from '../../support/until.ts'

async function startCluster(
  directory = temporaryDirectory(),
  args: readonly string[] = [],
): Promise<ClusterOfProcesses> {
  const cluster = await ClusterOfProcesses.start(directory, 3, {
    args,
    nodeArgs: i => ['--rack', `r${i + 1}`],
  })
  onTestFinished(() => cluster.close())
  return cluster
}

async function open(urls: readonly string[], options: ClientOptions = {}): Promise<Client> {
  // A busy test machine must not cause a failover.
  const client = await connect(urls, { brokerTimeoutMs: 20_000, ...options })
  onTestFinished(() => client.close())
  return client
}

const urlOf = ({ currentStatus }: Client): string =>
  currentStatus.type === 'open' ? currentStatus.url : ''

function untilBalanced(clients: readonly Client[], urls: readonly string[]): Promise<boolean> {
  const share = clients.length / urls.length
  return until(() =>
    urls.every(url => clients.filter(client => urlOf(client) === url).length === share),
  )
}

/** While it holds a lock, it produces numbers, copies them in transactions, and runs jobs. */
async function runProgram(
  client: Client,
  name: string,
  events: string[],
  signal: AbortSignal,
): Promise<void> {
  const copy = `${name}-copy`
  for (const topic of [name, copy]) await client.admin().createTopic(topic, { partitions: 1 })
  const consumer = client.consumer({
    groupId: name,
    topics: name,
    autoOffsetReset: 'earliest',
    autoCommit: false,
  })
  for (const type of ['lost', 'revoked'] as const) consumer.on(type, () => events.push(type))
  const jobs = client.jobs<number>(`${name}-jobs`)
  const worked: unknown[] = []
  const copied: number[] = []
  const reader = client.read(copy, { from: 'beginning' })
  const background = Promise.all([
    jobs.work(({ value }) => void worked.push(value)),
    (async () => {
      for await (const { value } of reader) copied.push(Number(value))
    })(),
    (async () => {
      for await (const batch of consumer.batches()) {
        await client.transaction(tx => {
          for (const record of batch.records) {
            tx.send(copy, { value: record.value })
            tx.commit(record)
          }
        })
      }
    })(),
  ])
  const producer = client.producer({ lingerMs: 0 })
  let [sent, added] = [0, 0]
  const repeat = async (step: () => Promise<unknown>): Promise<void> => {
    while (!signal.aborted) await step()
  }
  const send = (): Promise<unknown> => producer.send(name, { value: String(sent++) })
  const steps = [send, send, send, () => jobs.add(added++)]
  await client.table('locks').lock(name, () => Promise.all(steps.map(repeat)), { ttlMs: 30_000 })
  await until(() => copied.length >= sent && worked.length >= added)
  expect(copied).toEqual([...Array(sent).keys()])
  expect([worked.length, new Set(worked).size]).toEqual([added, added])
  await Promise.all([consumer.close(), jobs.close(), reader.close(), background])
}

it('balances running programs unnoticed, and again after a rolling restart', {
  timeout: 240_000,
}, async () => {
  const cluster = await startCluster()
  const { urls } = cluster
  const clients = await Promise.all([0, 1, 2].map(() => open(urls)))
  await clients[0]?.admin().createTable('locks')
  const statuses = new Set<string>()
  const watch = async (client: Client): Promise<void> => {
    for await (const { type } of client.status()) statuses.add(type)
  }
  for (const client of clients) void watch(client)
  const events: string[] = []
  const stop = new AbortController()
  const programs = Promise.all(
    clients.map((client, i) => runProgram(client, `p${i}`, events, stop.signal)),
  )
  await untilBalanced(clients, urls)
  expect([...statuses]).toEqual(['open'])
  for (const node of urls.keys()) {
    await cluster.kill(node, 'SIGTERM')
    await cluster.startNode(node)
    statuses.clear()
    await untilBalanced(clients, urls)
    expect([...statuses]).toEqual(['open'])
    await until(() => cluster.isHealthy())
  }
  expect(events).toEqual([])
  stop.abort()
  await programs
})

it('follows the rack, unless the client must stay', async () => {
  const { urls } = await startCluster(temporaryDirectory(), ['--sql'])
  const rack = 'r3'
  const querying = await open(urls, { rack })
  const rows = querying.sql('select * from range(100000)')[Symbol.asyncIterator]()
  await rows.next()
  const consuming = await open(urls, { rack })
  await consuming.admin().createTopic('t')
  const consumer = consuming.consumer({ groupId: 'g', topics: 't', sessionTimeoutMs: 1000 })
  const running = consumer.run(() => {})
  const fixed = [await open(urls, { rack, balance: false }), await open(urls.slice(0, 1), { rack })]
  // The second one moves long after the others would have.
  for (let i = 0; i < 2; i++) await untilBalanced([await open(urls, { rack })], urls.slice(2))
  expect([querying, consuming, ...fixed].map(urlOf)).toEqual(Array(4).fill(urls[0]))
  let count = 1
  while (!(await rows.next()).done) count++
  expect(count).toBe(100_000)
  await Promise.all([consumer.close(), running])
  await untilBalanced([querying, consuming], urls.slice(2))
})

it('uses the given URLs that work, and not those of a copy of the cluster', {
  timeout: 240_000,
}, async () => {
  const root = temporaryDirectory()
  const cluster = await startCluster(join(root, 'primary'))
  await Promise.all(cluster.urls.map((_, i) => cluster.kill(i, 'SIGTERM')))
  await cp(join(root, 'primary'), join(root, 'copy'), { recursive: true })
  await Promise.all(cluster.urls.map((_, i) => cluster.startNode(i)))
  const standby = await startCluster(join(root, 'copy'))
  const proxies = await Promise.all(
    cluster.urls.map(url => TcpProxy.start(Number(new URL(url).port))),
  )
  for (const proxy of proxies) onTestFinished(() => proxy.close())
  const urls = proxies.map(({ url }) => url)
  const last = proxies[2] as TcpProxy
  last.cut()
  const clients = await Promise.all(
    Array.from({ length: 6 }, () => open([...urls, ...standby.urls])),
  )
  await untilBalanced(clients, urls.slice(0, 2))
  last.restore()
  await untilBalanced(clients, urls)
  // The standby is next in the list of these clients, but earlier URLs work.
  last.cut()
  await untilBalanced(clients, urls.slice(0, 2))
})

it('does not move to a broker while that is far from the client', async () => {
  const [near = '', far = ''] = (await startCluster()).urls
  const proxy = await TcpProxy.start(Number(new URL(far).port))
  onTestFinished(() => proxy.close())
  proxy.latencyMs = 1000
  const client = await open([near, proxy.url], { rack: 'r2' })
  await until(() => proxy.accepted >= 2)
  expect(urlOf(client)).toBe(near)
  proxy.latencyMs = 0
  await untilBalanced([client], [proxy.url])
})

it('spreads producers whose first broker takes 6 s to respond', async () => {
  const [first = '', ...others] = (await startCluster()).urls
  const proxy = await TcpProxy.start(Number(new URL(first).port))
  onTestFinished(() => proxy.close())
  const admin = (await open([first])).admin()
  await admin.createTopic('t', { partitions: 1 })
  const urls = [proxy.url, ...others]
  const clients = await Promise.all(urls.map(() => open(urls)))
  proxy.delay(3000)
  let acked = 0
  const state = { isBalanced: false }
  const writing = clients.map(async client => {
    for (const producer = client.producer(); !state.isBalanced; acked++)
      await producer.send('t', { value: 'v' })
  })
  state.isBalanced = await untilBalanced(clients, urls)
  await Promise.all(writing)
  expect((await admin.describeTopic('t')).partitions).toMatchObject([{ endOffset: acked }])
})

it.each([
  [{ rack: 3 }, 'rack must be a string, not number'],
  [{ balance: 'no' }, 'balance must be true or false, not "no"'],
])('rejects %j', async (options, message) => {
  await expect(connect('ws://127.0.0.1:1', options as never)).rejects.toThrow(message)
})
