// A broker that cannot write sends its clients away, on each protocol, but only if another broker can.

import { once } from 'node:events'
import { createConnection } from 'node:net'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import type { BrokerHealth } from '../../../broker/index.ts'
import { connect } from '../../../client/index.ts'
import { openSocket, RequestChannel } from '../../../wire/index.ts'
import { findCoordinator, metadata } from '../../../wire/kafka/messages/cluster.ts'
import {
  clusterSecret,
  storageBrokers,
  withClient,
} from '../../support/broker/cluster/storage-brokers.ts'
import { startBrokerProcess } from '../../support/broker-process.ts'
import { ClusterOfProcesses } from '../../support/cluster.ts'
import { kafkaFrame, kafkaRequest } from '../../support/kafka/kafka-request.ts'
import { errorResponse, fakeS3Env } from '../../support/loglets/s3/fake-s3.ts'
import { temporaryDirectory } from '../../support/test-directory.ts'
import { until } from '../../support/until.ts'

const get = (url: string, path: string): Promise<Response> =>
  fetch(url.replace('ws', 'http') + path)
const healthOf = async (url: string) => (await (await get(url, '/health')).json()) as BrokerHealth
const untilStalled = (url: string) =>
  until(async () => /no progress/.test((await healthOf(url)).problems.join()))
const portOf = (url: string): number => Number(new URL(url).port)

async function startCluster(): Promise<ClusterOfProcesses> {
  const directory = temporaryDirectory()
  const cluster = await ClusterOfProcesses.start(directory, 3, { zookeeper: true, args: ['--sql'] })
  onTestFinished(async () => {
    await Promise.all(cluster.names.map((_, i) => cluster.kill(i)))
    await cluster.close()
  })
  await until(() => cluster.isHealthy())
  return cluster
}

function isolate(cluster: ClusterOfProcesses, node: number): void {
  for (const other of cluster.names.keys()) {
    cluster.cut(node, other)
    cluster.cut(other, node)
  }
}

/** An SDK client that follows the topic, with the URL of each connection that it has opened. */
async function follow(url: string) {
  const client = await connect(url)
  onTestFinished(() => client.close())
  await client.admin().createTopic('t', { ifNotExists: true })
  const opened: string[] = []
  const values: unknown[] = []
  const watch = async (): Promise<void> => {
    for await (const status of client.status()) if (status.type === 'open') opened.push(status.url)
  }
  const read = async (): Promise<void> => {
    for await (const { value } of client.read('t', { from: 'beginning' })) values.push(value)
  }
  Promise.all([watch(), read()]).catch((error: unknown) => values.push(error))
  return { client, opened, values }
}

/** Sends the first request of a protocol. The response is undefined if the broker closes the connection instead. */
async function greet(port: number, request: Uint8Array) {
  const socket = createConnection(port, '127.0.0.1').on('error', () => {})
  onTestFinished(() => void socket.destroy())
  socket.write(request)
  const response = await new Promise<Buffer | undefined>(resolve => {
    socket.on('data', resolve).on('close', () => resolve(undefined))
  })
  return { socket, response }
}

const greetKafka = (url: string) => greet(portOf(url), kafkaRequest(metadata, 1, { topics: [] }))
/** The broker array follows the size and the correlation id. */
const countKafkaBrokers = async (url: string) => (await greetKafka(url)).response?.readInt32BE(8)

function greetAll(cluster: ClusterOfProcesses) {
  const url = cluster.urls[0] as string
  const startup = Buffer.from('\0\x03\0\0user\0test\0\0')
  const session = Buffer.alloc(44)
  session.writeInt32BE(40_000, 12)
  session.writeInt32BE(16, 24)
  return Promise.all([
    greetKafka(url),
    greet(portOf(url), kafkaFrame(startup, startup.length + 4)),
    greet(cluster.zookeeperPorts[0] as number, kafkaFrame(session)),
  ])
}

it('a node that is cut off hands over the clients of each protocol, and takes new ones once it is back', async () => {
  const cluster = await startCluster()
  const [url, other] = cluster.urls as [string, string]
  const [reader, writer] = [await follow(url), await follow(url)]
  const pushes: unknown[] = []
  const older = new RequestChannel(await openSocket(url, {}), {
    onPush: ({ op }) => void pushes.push(op),
  })
  await older.request('hello', { protocol: 1, client: 'without failover' }, { timeoutMs: 10_000 })
  const events = await fetch(`${url.replace('ws', 'http')}/topics/t/records`, {
    headers: { accept: 'text/event-stream' },
  })
  expect(events.status).toBe(200)
  const sockets = (await greetAll(cluster)).map(({ socket }) => socket)
  expect(sockets.map(({ closed }) => closed)).toEqual([false, false, false])

  isolate(cluster, 0)
  const closed = sockets.map(socket => once(socket, 'close'))
  await writer.client.producer().send('t', { value: 'during' })
  await Promise.all([...closed, events.text(), until(() => reader.values.length > 0)])
  expect(reader.values).toEqual(['during'])
  expect(reader.opened).toEqual([url, expect.not.stringContaining(url)])
  expect(await older.closed).toMatchObject({ code: 1001 })
  expect(pushes).toContain('goaway')
  expect((await get(url, '/topics')).status).toBe(503)
  expect(await countKafkaBrokers(url)).toBeUndefined()
  expect(await countKafkaBrokers(other)).toBe(2)
  // A client that knows only this node still finds the others.
  await (await follow(url)).client.producer().send('t', { value: 'late' })

  cluster.mend()
  await until(() => cluster.isHealthy())
  await until(async () => (await countKafkaBrokers(url)) === 3)
  expect((await get(url, '/topics')).status).toBe(200)
}, 120_000)

it.each(['are killed', 'hang', 'are cut off from each other too'])(
  'clients stay if the other nodes %s',
  async fault => {
    const cluster = await startCluster()
    const url = cluster.urls[0] as string
    const reader = await follow(url)
    const { socket } = await greetKafka(url)
    for (const node of [1, 2]) {
      if (fault === 'are killed') await cluster.kill(node)
      else if (fault === 'hang') cluster.pause(node)
      else isolate(cluster, node)
    }
    await untilStalled(url)
    // Each of these waits for longer than a handover takes.
    for (let i = 0; i < 2; i++)
      await expect(reader.client.admin().listTopics({ timeoutMs: 4000 })).rejects.toThrow()
    // A new reader gets what this node has.
    for await (const record of reader.client.read('t', { from: 'beginning', until: 'end' }))
      reader.values.push(record)
    expect(reader).toMatchObject({ opened: [url], values: [] })
    expect(socket.closed).toBe(false)
  },
  120_000,
)

it('a broker that loses its bucket hands over its clients and the sequencer, unless all brokers lose it', async () => {
  const { root, s3, secretFile, spec } = await storageBrokers()
  const secret = await secretFile('secret', clusterSecret)
  const start = async (node: string): Promise<string> => {
    const broker = await startBrokerProcess({
      data: join(root, node),
      args: ['--storage', spec(), '--node', node, '--cluster-secret-file', secret],
      env: { ...process.env, ...fakeS3Env, AWS_ACCESS_KEY_ID: `key-${node}` },
    })
    onTestFinished(async () => void (await broker.kill('SIGKILL')))
    return broker.url
  }
  const deny = (key: string): void => {
    s3.before = ({ headers }) =>
      headers.authorization?.includes(key) ? errorResponse(403, 'AccessDenied') : undefined
  }
  const [a, b] = [await start('a'), await start('b')]
  await until(async () => (await countKafkaBrokers(a)) === 2)
  const [onA, onB] = [await follow(a), await follow(b)]

  deny('key-')
  const sent = [onA, onB].map(({ client }) => client.producer().send('t', { value: 'x' }))
  await Promise.all([a, b].map(untilStalled))
  await expect(onA.client.admin().listTopics({ timeoutMs: 4000 })).rejects.toThrow()
  expect([onA.opened, onB.opened]).toEqual([[a], [b]])
  expect(await countKafkaBrokers(a)).toBe(2)

  deny('key-a')
  await Promise.all(sent)
  await until(() => onA.opened.length > 1)
  expect([onA.opened, onB.opened]).toEqual([[a, b], [b]])
  await until(async () => (await countKafkaBrokers(b)) === 1)

  // Now b can still append, through the sequencer on a, but it cannot read.
  deny('nobody')
  await until(async () => (await countKafkaBrokers(b)) === 2)
  await withClient({ url: a }, client => client.admin().sealLog())
  await onB.client.producer().send('t', { value: 'y' })
  deny('key-b')
  const values: unknown[] = []
  for await (const { value } of onB.client.read('t', {
    partition: 0,
    from: 'beginning',
    until: 'end',
  }))
    values.push(value)
  expect(values).toEqual(['x', 'x', 'y'])
  expect(onB.opened).toEqual([b, a])
  // Both brokers would coordinate some of these groups. The error code follows the size and the correlation id.
  for (const key of 'abcdefgh') {
    const request = kafkaRequest(findCoordinator, 0, { key })
    await until(async () => (await greet(portOf(a), request)).response?.readInt16BE(8) === 0)
  }
  deny('nobody')
  await until(async () => (await healthOf(b)).status === 'ok')
}, 120_000)
