// What a reader of heads costs and whom it asks: requests, bytes, old servers, corrupt heads and failed servers.

import { expect, it } from 'vitest'
import { type Loglet, position } from '../../../loglets/contract.ts'
import { writeHeadPrefix } from '../../../loglets/entry-head.ts'
import { HeadCache } from '../../../loglets/native/head-cache.ts'
import { verbs } from '../../../loglets/native/messages.ts'
import { decodePlacement, type LogServerId } from '../../../loglets/native/placement.ts'
import { ReadOrder, SuspectedNodes } from '../../../loglets/native/read-order.ts'
import { type Message, NetError, RemoteError } from '../../../loglets/ports/net.ts'
import { nodeClock } from '../../../loglets/ports/node-clock.ts'
import { ports } from '../../support/loglets/fixture.ts'
import { TestCluster } from './cluster.ts'

const id = '000000-abcdef'
const spec = 'native,replicas=3'
const headBytes = 40
const entryBytes = 10_000

function entryOf(n: number, head = headBytes): Uint8Array {
  const bytes = new Uint8Array(Math.max(head, entryBytes)).fill(n)
  writeHeadPrefix(bytes.subarray(0, head))
  return bytes
}

type Intercept = (
  to: string,
  request: Message,
  call: (request: Message) => Promise<Message>,
) => Promise<Message>

/** n1 sequences and writes, n1 to n3 have replicas, and n4 reads. */
async function setUp(intercept: Intercept = (_, request, call) => call(request)) {
  const cluster = await TestCluster.of(4)
  const placement = cluster.at(0).registry.place(spec)
  const writer = await cluster.at(0).registry.create(id, spec, ports, placement)
  const { registry, net } = cluster.at(3)
  const reader = (await registry.open(id, spec, ports, placement)) as Required<Loglet>
  const requests: string[] = []
  const call = net.call.bind(net)
  net.call = (to, verb, request, options) => {
    requests.push(`${verb} ${to}`)
    return intercept(to, request, changed => call(to, verb, changed, options))
  }
  const lengths = async (from: number, to: number): Promise<number[]> => {
    const items = await reader.readHeads(position(from), position(to), 1 << 20, 0)
    return items.map(item => (item.kind === 'entry' ? item.bytes.length : -1))
  }
  /** Appends entry `at` while the reader waits for it. */
  const follow = async (at: number): Promise<number[]> => {
    await Promise.all([reader.waitTail(position(at)), writer.append([entryOf(at)])])
    return lengths(at, at + 1)
  }
  const close = async (): Promise<void> => {
    await Promise.all([reader.close(), writer.close()])
    await cluster.close()
  }
  return { cluster, writer, reader, requests, lengths, follow, [Symbol.asyncDispose]: close }
}

it('follows with one request per entry, and with none for its own', async () => {
  await using log = await setUp()
  expect(await log.follow(0)).toEqual([headBytes])
  log.requests.length = 0
  for (let at = 1; at < 4; at++) expect(await log.follow(at)).toEqual([headBytes])
  await log.reader.append([entryOf(4)])
  expect(await log.lengths(4, 5)).toEqual([headBytes])
  expect(log.requests).toEqual(Array(3).fill(`${verbs.wait} n2`))
})

it('gets no head with a wait before its entry is committed', async () => {
  await using log = await setUp()
  await log.follow(0)
  // Only n2 stores the next entry.
  const { net } = log.cluster.at(3)
  const fields = { id, store: 'disk', incarnation: 'n1-inc' }
  const options = { timeoutMs: 1000 }
  await net.call('n2', verbs.store, { ...fields, at: 1, entries: [[entryOf(1)]] }, options)
  const wait = { ...fields, known: 1, timeoutMs: 1, headOffset: 0 }
  expect(await net.call('n2', verbs.wait, wait, options)).toMatchObject({ tail: 2, heads: [] })
  const committed = await net.call('n2', verbs.wait, { ...wait, knownTail: 2 }, options)
  expect(committed.heads).toEqual([[1, Buffer.from(entryOf(1).slice(0, headBytes))]])
})

it('gets whole entries from a server that does not know heads', async () => {
  await using log = await setUp((_, request, call) => call({ ...request, headOffset: undefined }))
  for (let at = 0; at < 3; at++) expect(await log.follow(at)).toEqual([entryBytes])
})

it('asks the next replica for a head that fails its CRC', async () => {
  await using log = await setUp(async (to, request, call) => {
    const reply = await call(request)
    const items = (reply.items ?? reply.heads ?? []) as [number, Uint8Array][]
    if (to === 'n2') for (const [, bytes] of items) bytes.fill(0xff, headBytes - 1)
    return reply
  })
  await log.follow(0)
  await Promise.all([log.reader.waitTail(position(1)), log.writer.append([entryOf(1)])])
  log.requests.length = 0
  const [item] = await log.reader.readHeads(position(1), position(2), 1, 0)
  expect(item).toMatchObject({ bytes: Buffer.from(entryOf(1).slice(0, headBytes)) })
  expect(log.requests).toEqual([`${verbs.read} n2`, `${verbs.read} n3`])
})

it('asks a failed server only once', async () => {
  await using log = await setUp()
  log.cluster.net.cut('n2')
  for (let at = 0; at < 3; at++) await log.follow(at)
  await log.reader.readSlices([{ position: position(0), start: 0, length: 1 }])
  expect(log.requests.filter(request => !request.endsWith('n3'))).toEqual([`${verbs.wait} n2`])
})

it('prefers the local replica, then spreads over those of non-sequencers', () => {
  const placement = decodePlacement('n1@i;n1@d,n2@d,n3@d')
  let time = 0
  let members: readonly { node: string; penalty?: number }[] = placement.servers
  const clock = { now: () => time, wall: () => time, sleep: async () => {} }
  const suspected = new SuspectedNodes(clock, () => members)
  const orderOf = (self: string): string =>
    new ReadOrder(placement, self, suspected).servers.map(({ node }) => node).join(' ')
  expect(['n1', 'n3', 'n4', 'n5'].map(orderOf)).toEqual([
    'n1 n3 n2',
    'n3 n2 n1',
    'n2 n3 n1',
    'n3 n2 n1',
  ])
  new ReadOrder(placement, 'n5', suspected).onFailure(
    { node: 'n2', store: 'd' },
    new NetError('TIMEOUT', ''),
  )
  expect(orderOf('n4')).toBe('n3 n1 n2')
  time += 60_000
  expect(orderOf('n4')).toBe('n2 n3 n1')
  members = [{ node: 'n1' }, { node: 'n3', penalty: 1 }]
  time += 1000
  expect(orderOf('n4')).toBe('n1 n3 n2')
})

it('returns to the local replica once that has been created', () => {
  const placement = decodePlacement('n1@i;n1@d,n2@d,n3@d')
  const suspected = new SuspectedNodes(nodeClock, () => placement.servers)
  let isCreated = false
  const order = new ReadOrder(placement, 'n3', suspected, () => isCreated)
  const local = order.servers[0] as LogServerId
  order.onFailure(local, new RemoteError('n3', 'UNKNOWN_LOGLET', ''))
  expect(order.servers.at(-1)).toBe(local)
  isCreated = true
  expect(order.servers[0]).toBe(local)
})

it('caches a bounded number of bytes and positions', () => {
  const cache = new HeadCache(0)
  const has = (at: number): boolean => cache.read(at, at + 1).length > 0
  for (let at = 0; at < 100; at++) cache.add(at, [entryOf(at, 64 << 10)])
  expect([67, 68, 99].map(has)).toEqual([false, true, true])
  cache.add(100, [entryOf(0, 1 << 20)])
  expect(has(100)).toBe(false)
  cache.add(2 ** 40, [entryOf(0)])
  expect([99, 2 ** 40].map(has)).toEqual([false, true])
})
