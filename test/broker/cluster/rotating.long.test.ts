// Six nodes with `striped:auto:native`: the bytes that each node moves, corrupt replicas, and nodes that stop, return,
// leave and join. The tests share one cluster and run in order.

import { randomBytes } from 'node:crypto'
import { open, readdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it, vi } from 'vitest'
import { PeerNet } from '../../../broker/cluster/rpc/peer-net.ts'
import type { RunningBroker } from '../../../broker/index.ts'
import type { Client, LogSegment } from '../../../client/index.ts'
import { decodePlacement } from '../../../loglets/native/placement.ts'
import { ReadOrder, SuspectedNodes } from '../../../loglets/native/read-order.ts'
import { nodeClock } from '../../../loglets/ports/node-clock.ts'
import { fetch } from '../../../wire/kafka/messages/records.ts'
import { LocalNodes } from '../../support/broker/cluster/three-nodes.ts'
import { sideOf } from '../../support/broker/kafka/side-of.ts'
import { until } from '../../support/until.ts'
import { measureTraffic, type PeerTraffic } from './peer-traffic.ts'

const names = ['n1', 'n2', 'n3', 'n4', 'n5', 'n6']
const spec = 'striped:auto:native'
/** Covers the backoff after a copy that timed out. */
const waitMs = 120_000
/** Without a tail cache, each read reaches a log server. */
const options = { tailCacheBytes: 0 }
let nodes: LocalNodes<string>
const listen = vi.spyOn(PeerNet, 'listen')

const running = (node: string): RunningBroker => nodes.running.get(node) as RunningBroker
const eventually = <T>(check: () => T | Promise<T>): Promise<T> =>
  vi.waitFor(check, { timeout: waitMs, interval: 50 })

async function through<T>(node: string, use: (client: Client) => Promise<T>): Promise<T> {
  const client = await nodes.connect(node)
  try {
    return await use(client)
  } finally {
    await client.close()
  }
}

const segments = (): Promise<readonly LogSegment[]> =>
  through('n1', async client => (await client.admin().describeLog()).segments)
const segmentIds = async (): Promise<readonly string[]> => (await segments()).map(({ id }) => id)
const openSegment = async (): Promise<LogSegment> => (await segments()).at(-1) as LogSegment
const problems = (): Promise<readonly string[]> =>
  through('n1', async client => (await client.admin().health()).problems)

/** Waits until the open segment has a stripe for each of these nodes. */
const stripesOn = (expected: readonly string[]): Promise<unknown> =>
  eventually(async () => {
    const { placement } = await openSegment()
    const sequencers = placement?.map(text => decodePlacement(text).sequencer.node)
    expect(sequencers?.sort()).toEqual(expected)
  })

/** Waits until the log is fully replicated on these nodes. @returns its segment ids */
async function settledOn(expected: readonly string[]): Promise<readonly string[]> {
  await stripesOn(expected)
  await eventually(async () => expect(await problems()).toEqual([]))
  return segmentIds()
}

/**
 * The traffic of `work` on a stable log. A stall of the process or the disk causes a failover, whose repairs and copies
 * are not the cost of `work`, so such a measurement is discarded.
 */
function steadyTraffic(work: () => Promise<void>): Promise<PeerTraffic> {
  return until(async () => {
    const before = await settledOn(names)
    const traffic = await measureTraffic(work)
    return (await segmentIds()).join() === before.join() && traffic
  }, waitMs)
}

const produce = (node: string, topic: string, value: string): Promise<unknown> =>
  through(node, client => client.producer().send(topic, { value }))

function readWithSdk(node: string, topic: string): Promise<string[]> {
  return through(node, async client => {
    const values: string[] = []
    for await (const { value } of client.read(topic, { from: 'beginning', until: 'end' }))
      values.push(Buffer.from(value ?? []).toString())
    return values
  })
}

/** The topic's first batch, as text. */
async function readWithKafka(node: string, topic: string): Promise<string[]> {
  const side = sideOf({ broker: running(node) })
  const topics = [{ name: topic, partitions: [{ index: 0, fetchOffset: 0, maxBytes: 1 << 20 }] }]
  // A fetch is not linearizable, so it waits until this broker has applied the batch.
  const request = { maxWaitMs: 10_000, minBytes: 1, maxBytes: 1 << 20, sessionEpoch: -1, topics }
  const response = await side.request(fetch, request, 12).finally(() => side.close())
  expect(response.topics[0]?.partitions[0]).toMatchObject({ errorCode: 0 })
  const records = response.topics[0]?.partitions[0]?.records as unknown as Uint8Array
  return [Buffer.from(records).toString('latin1')]
}

/** Overwrites a byte of `value` in the node's replica of a loglet. Returns false if it is not there. */
async function overwrite(node: string, loglet: string, value: string): Promise<boolean> {
  const directory = join(nodes.data(node), 'loglets', loglet)
  for (const name of await readdir(directory)) {
    const at = (await readFile(join(directory, name))).indexOf(value)
    if (at < 0) continue
    await using file = await open(join(directory, name), 'r+')
    await file.write('#', at)
    return true
  }
  return false
}

/** Picks a reader with or without a replica of `value`, and corrupts the replica that it asks first. */
async function corruptFor(
  value: string,
  hasReplica: boolean,
): Promise<{ reader: string; server: string; segment: LogSegment }> {
  for (const segment of (await segments()).toReversed())
    for (const [i, stripe] of (segment.placement ?? []).map(decodePlacement).entries()) {
      const holds = (node: string): boolean => stripe.servers.some(server => server.node === node)
      const reader = names.find(node => node !== 'n1' && holds(node) === hasReplica) as string
      const order = new ReadOrder(
        stripe,
        reader,
        new SuspectedNodes(nodeClock, () => stripe.servers),
      )
      const server = order.servers[0]?.node as string
      if (await overwrite(server, `${segment.id}.${i}`, value)) return { reader, server, segment }
    }
  throw new Error('the replica does not have the record yet')
}

beforeAll(async () => {
  nodes = await LocalNodes.prepare(names)
  await nodes.startAll(() => options)
  await eventually(() => {})
  await through('n1', client => client.admin().switchLog(spec))
  await stripesOn(names)
})

afterAll(() => nodes.close())

it('moves at most 0.7 MB into and 0.6 MB out of a node per MB produced', async () => {
  const value = randomBytes(128 << 10)
  const records = 48
  await produce('n1', 'large', 'first')
  const rounds: PeerTraffic[] = []
  // One node at a time: which stripes concurrent writers choose depends on timing.
  for (const node of names) {
    const write = async (client: Client): Promise<void> => {
      const producer = client.producer()
      for (let n = 0; n < records; n++) await producer.send('large', { value })
      await Promise.all(names.map(each => running(each).broker.sync()))
    }
    rounds.push(await steadyTraffic(() => through(node, write)))
  }
  const totals = (direction: 'received' | 'sent'): readonly number[] =>
    names.map(node => rounds.reduce((sum, round) => sum + (round[direction].get(node) ?? 0), 0))
  const fromClients = records * value.length
  const produced = names.length * fromClients
  expect((Math.max(...totals('received')) + fromClients) / produced).toBeLessThanOrEqual(0.7)
  expect(Math.max(...totals('sent')) / produced).toBeLessThanOrEqual(0.6)
  expect(Math.min(...totals('sent')) / produced).toBeGreaterThan(0.3)
})

async function corruptions(): Promise<number> {
  const response = await globalThis.fetch(`${running('n1').url.replace(/^ws/, 'http')}/metrics`)
  const series = (await response.text()).matchAll(/^logloom_replica_corruptions_total\S+ (\d+)/gm)
  return [...series].reduce((sum, [, count]) => sum + Number(count), 0)
}

it('reads around corrupt replicas, counts them and repairs them in place', async () => {
  for (const read of [readWithSdk, readWithKafka])
    for (const hasReplica of [true, false]) {
      const topic = `${read.name}-${hasReplica}`
      const value = randomBytes(32).toString('hex')
      await produce('n1', topic, value)
      await settledOn(names)
      const before = await corruptions()
      const { reader, segment } = await eventually(() => corruptFor(value, hasReplica))
      // After a timeout, a reader prefers the other replicas for some time.
      await until(async () => {
        expect(await read(reader, topic)).toEqual([expect.stringContaining(value)])
        return (await corruptions()) > before
      })
      expect(await settledOn(names)).toContain(segment.id)
    }
  await settledOn(names)
  expect(await through('n2', client => client.admin().verifyLog())).toMatchObject({ ok: true })
})

it('follows a node that stops and returns, and copies no segment', async () => {
  const before = await settledOn(names)
  await nodes.stop('n4')
  await stripesOn(['n1', 'n2', 'n3', 'n5', 'n6'])
  await produce('n2', 'events', 'without n4')
  const narrow = await openSegment()
  await nodes.start('n4', options)
  const after = await settledOn(names)
  // The cleaner may have trimmed the oldest segments meanwhile. A copy has another id.
  const untrimmed = before.filter(id => id >= (after[0] as string))
  expect(after).toEqual([...untrimmed, narrow.id, (await openSegment()).id])
  expect(await readWithSdk('n4', 'events')).toEqual(['without n4'])
})

it('reports two neighbors that are down, and recovers when one returns', async () => {
  // Disconnect both at once, before the log can move away from the first.
  const nets = await Promise.all(listen.mock.results.map(({ value }) => value as Promise<PeerNet>))
  const down = ['n3', 'n4']
  await Promise.all(nets.filter(net => down.includes(net.self)).map(net => net.close()))
  await Promise.all(down.map(node => nodes.stop(node)))
  const pending = produce('n2', 'events', 'during the outage')
  await eventually(async () =>
    expect(await problems()).toContainEqual(
      expect.stringMatching(/nothing can be appended, 1 of 3 log servers of stripe \d \(.*n3, n4/),
    ),
  )
  expect((await problems()).join()).not.toContain('cluster remove')
  await through('n1', async client => {
    for (const node of down)
      await expect(client.admin().removeNode(node)).rejects.toMatchObject({ code: 'TOO_FEW_NODES' })
  })
  await nodes.start('n3', options)
  await pending
  await eventually(() => through('n1', client => client.admin().removeNode('n4')))
  await settledOn(['n1', 'n2', 'n3', 'n5', 'n6'])
  expect((await segments()).flatMap(({ nodes: servers }) => servers)).not.toContain('n4')
  expect(await readWithSdk('n3', 'events')).toEqual(['without n4', 'during the outage'])
})
