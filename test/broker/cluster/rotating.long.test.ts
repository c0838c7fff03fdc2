// Six nodes with `striped:auto:native`: the bytes that each node moves, corrupt replicas, and nodes that stop, return,
// leave and join. The tests share one cluster and run in order.

import { randomBytes } from 'node:crypto'
import { open, readdir, readFile } from 'node:fs/promises'
import { connect } from 'node:net'
import { join } from 'node:path'
import { Kafka, logLevel } from 'kafkajs'
import { afterAll, beforeAll, expect, it, vi } from 'vitest'
import type { RunningBroker } from '../../../broker/index.ts'
import { scaleOutLevel } from '../../../broker/state/feature-level.ts'
import type { Client, LogSegment } from '../../../client/index.ts'
import { decodePlacement } from '../../../loglets/native/placement.ts'
import { ReadOrder, SuspectedNodes } from '../../../loglets/native/read-order.ts'
import { nodeClock } from '../../../loglets/ports/node-clock.ts'
import { measureTraffic } from './peer-traffic.ts'
import { LocalNodes } from './three-nodes.ts'

const names = ['n1', 'n2', 'n3', 'n4', 'n5', 'n6']
const spec = 'striped:auto:native'
const timeout = 120_000
let nodes: LocalNodes<string>

const running = (node: string): RunningBroker => nodes.running.get(node) as RunningBroker
const eventually = (check: () => unknown): Promise<unknown> =>
  vi.waitFor(check, { timeout: 40_000, interval: 50 })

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

/** Sends all requests to one node, whichever leads the partition. Reads one record. */
async function readWithKafka(node: string, topic: string): Promise<string[]> {
  const { port } = running(node)
  const consumer = new Kafka({
    brokers: [`127.0.0.1:${port}`],
    logLevel: logLevel.NOTHING,
    socketFactory: ({ onConnect }) => connect({ host: '127.0.0.1', port }, onConnect),
  }).consumer({ groupId: topic, maxWaitTimeInMs: 50 })
  const values: string[] = []
  await consumer.subscribe({ topic, fromBeginning: true })
  await consumer.run({
    eachMessage: async ({ message }) => void values.push(String(message.value)),
  })
  await eventually(() => expect(values).not.toEqual([]))
  await consumer.disconnect()
  return values
}

/** Flips a byte of `value` in the node's replica of a loglet. Returns false if it is not there. */
async function corrupt(node: string, loglet: string, value: string): Promise<boolean> {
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

beforeAll(async () => {
  nodes = await LocalNodes.prepare(names)
  await nodes.startAll()
  await eventually(() => {
    for (const node of names) expect(running(node).broker.levels.has(scaleOutLevel)).toBe(true)
  })
  await through('n1', client => client.admin().switchLog(spec))
  await stripesOn(names)
}, timeout)

afterAll(() => nodes.close(), timeout)

it('moves at most 0.7 MB into and 0.6 MB out of a node per MB produced', { timeout }, async () => {
  const value = randomBytes(128 << 10)
  const records = 48
  await produce('n1', 'large', 'first')
  const { received, sent, requests } = await measureTraffic(async () => {
    await Promise.all(
      names.map(node =>
        through(node, async client => {
          const producer = client.producer()
          for (let n = 0; n < records; n++) await producer.send('large', { value })
        }),
      ),
    )
    await Promise.all(names.map(node => running(node).broker.sync()))
  })
  const fromClients = records * value.length
  const produced = names.length * fromClients
  console.log(received, sent, requests, produced)
  expect((Math.max(...received.values()) + fromClients) / produced).toBeLessThanOrEqual(0.7)
  expect(Math.max(...sent.values()) / produced).toBeLessThanOrEqual(0.6)
  expect(Math.min(...sent.values()) / produced).toBeGreaterThan(0.3)
})

it('reads around corrupt replicas, reports them and replaces them', { timeout }, async () => {
  const { index, id, placement = [] } = await openSegment()
  const cases = [readWithSdk, readWithKafka].flatMap(read =>
    [true, false].map(hasReplica => ({ read, hasReplica, topic: `${read.name}-${hasReplica}` })),
  )
  const stripes = placement.map(decodePlacement)
  const damaged = new Set<string>()
  await Promise.all(
    cases.map(async ({ read, hasReplica, topic }) => {
      const value = randomBytes(32).toString('hex')
      // The writer has the record in its tail cache, so another node reads it.
      await produce('n1', topic, value)
      const orderOf = (stripe: (typeof stripes)[number], node: string): string[] =>
        new ReadOrder(stripe, node, new SuspectedNodes(nodeClock, () => true)).servers.map(
          server => server.node,
        )
      let reader = ''
      await eventually(async () => {
        for (const [i, stripe] of stripes.entries()) {
          reader =
            names.slice(1).find(node => orderOf(stripe, node).includes(node) === hasReplica) ?? ''
          const [first = ''] = orderOf(stripe, reader)
          if (await corrupt(first, `${id}.${i}`, value)) return damaged.add(`${first} ${id}.${i}`)
        }
        throw new Error('the replica does not have the record yet')
      })
      expect(await read(reader, topic)).toEqual([value])
    }),
  )
  await eventually(async () => {
    const [problem] = await problems()
    for (const each of damaged) expect(problem).toContain(each.slice(0, 2))
    expect(problem).toContain(`segment ${index} has a corrupt replica`)
  })
  await eventually(async () => expect(await problems()).toEqual([]))
  expect(await segmentIds()).not.toContain(id)
  expect(await through('n2', client => client.admin().verifyLog())).toMatchObject({ ok: true })
})

it('follows a node that stops and returns, and copies no segment', { timeout }, async () => {
  const before = await segmentIds()
  await nodes.stop('n4')
  await stripesOn(['n1', 'n2', 'n3', 'n5', 'n6'])
  await produce('n2', 'events', 'without n4')
  const narrow = await openSegment()
  await nodes.start('n4')
  await stripesOn(names)
  await eventually(async () => expect(await problems()).toEqual([]))
  expect(await segmentIds()).toEqual([...before, narrow.id, (await openSegment()).id])
  expect(await readWithSdk('n4', 'events')).toEqual(['without n4'])
})

it('reports two neighbors that are down, and recovers when one returns', { timeout }, async () => {
  await Promise.all(['n3', 'n4'].map(node => nodes.stop(node)))
  const pending = produce('n2', 'events', 'during the outage')
  await eventually(async () =>
    expect(await problems()).toContainEqual(
      expect.stringMatching(/nothing can be appended, 1 of 3 log servers of stripe \d \(.*n3, n4/),
    ),
  )
  expect((await problems()).join()).not.toContain('cluster remove')
  await through('n1', async client => {
    await client.admin().removeNode('n4')
    await expect(client.admin().removeNode('n3')).rejects.toMatchObject({ code: 'TOO_FEW_NODES' })
  })
  await nodes.start('n3')
  await pending
  await stripesOn(['n1', 'n2', 'n3', 'n5', 'n6'])
  await eventually(async () => expect(await problems()).toEqual([]))
  expect((await segments()).flatMap(({ placement }) => placement).join()).not.toContain('n4@')
  expect(await readWithSdk('n3', 'events')).toEqual(['without n4', 'during the outage'])
})
