// A slow or stalled event stream client does not exhaust the broker's memory.
//
// CI: timing

import { get, type IncomingMessage, ServerResponse } from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'
import { afterEach, beforeEach, expect, it, type MockInstance, vi } from 'vitest'
import { type RunningBroker, type StartBrokerOptions, startBroker } from '../../../broker/index.ts'
import { type Client, connect } from '../../../client/index.ts'
import { metric } from '../../support/metrics-page.ts'
import { until } from '../../support/until.ts'

const partitions = 32
const perPartition = 2
const value = 'x'.repeat(900_000)

let broker: RunningBroker
let client: Client
let written: MockInstance<ServerResponse['write']>
const warned = vi.fn<(warning: Error) => void>()

async function start(settings: StartBrokerOptions = {}): Promise<void> {
  broker = await startBroker({ loglet: 'memory', port: 0, ...settings })
  client = await connect(broker.url)
  await client.admin().createTopic('large', { partitions })
}

beforeEach(async () => {
  await start()
  warned.mockClear()
  process.on('warning', warned)
  written = vi.spyOn(ServerResponse.prototype, 'write')
})

afterEach(async () => {
  vi.restoreAllMocks()
  process.off('warning', warned)
  await client.close()
  await broker.close()
})

const responses = (): ServerResponse[] => written.mock.contexts as ServerResponse[]

/** Bytes that the broker has buffered for its streams. */
const unsentBytes = (): number =>
  Math.max(0, ...responses().map(response => response.writableLength))

async function produce(): Promise<void> {
  const producer = client.producer()
  const sent = Array.from({ length: partitions * perPartition }, (_, i) =>
    producer.send('large', { value }, { partition: i % partitions }),
  )
  await Promise.all(sent)
}

const open = (from: string): Promise<IncomingMessage> =>
  new Promise((resolve, reject) => {
    const headers = { accept: 'text/event-stream' }
    const url = `http://127.0.0.1:${broker.port}/topics/large/records?from=${from}`
    get(url, { headers }, resolve).on('error', reject)
  })

/** The partition and offset of all records, in arrival order. */
async function positionsIn(stream: IncomingMessage): Promise<string[]> {
  const positions: string[] = []
  let text = ''
  for await (const chunk of stream) {
    text += String(chunk)
    const events = text.split('\n\n')
    text = events.pop() ?? ''
    for (const event of events) {
      const [, partition, offset] = /"partition":(\d+),"offset":(\d+)/.exec(event) ?? []
      if (offset !== undefined) positions.push(`${partition}:${offset}`)
    }
    if (positions.length === partitions * perPartition) break
  }
  return positions
}

it.each(['beginning', 'end'])('from the %s', async from => {
  if (from === 'beginning') await produce()
  const stream = await open(from)
  if (from === 'end') await produce()
  await until(() => unsentBytes() > value.length)
  // Give all other partitions time to add to the buffer.
  await sleep(500)
  expect(unsentBytes()).toBeLessThan(4 * value.length)

  const positions = await positionsIn(stream)
  const all = Array.from({ length: partitions }, (_, partition) =>
    Array.from({ length: perPartition }, (_, offset) => `${partition}:${offset}`),
  )
  expect(new Set(positions)).toEqual(new Set(all.flat()))
  expect(positions).toHaveLength(partitions * perPartition)
  for (const own of all) expect(positions.filter(position => own.includes(position))).toEqual(own)
  expect(warned.mock.calls).toEqual([])
})

it('is closed when the client reads nothing for too long', async () => {
  await client.close()
  await broker.close()
  await start({ slowConsumerMs: 200 })
  await produce()
  const stream = await open('beginning')
  await until(() => responses().some(response => response.destroyed), 30_000)
  stream.destroy()
})

it('stays open while the client may be reading from the send buffer', async () => {
  await client.close()
  await broker.close()
  await start({ slowConsumerMs: 1000 })
  await produce()
  const stream = await open('beginning')
  await until(() => unsentBytes() > value.length)
  await sleep(3000)
  expect(await positionsIn(stream)).toHaveLength(partitions * perPartition)
})

it('counts toward the memory budget, and gets no extra time if memory is short', async () => {
  await client.close()
  await broker.close()
  await start({ slowConsumerMs: 4000, memoryBudgetBytes: 64 << 20 })
  await produce()
  const streams = await Promise.all(Array.from({ length: 40 }, () => open('beginning')))
  const heldBytes = (): Promise<number> => metric(broker, 'logloom_held_bytes{kind="output"}')
  await until(async () => (await heldBytes()) > 15 * value.length)
  // With the extra time, it would take almost a minute.
  await until(
    () => responses().some(response => response.destroyed && response.req.url !== '/metrics'),
    30_000,
  )
  for (const stream of streams) stream.destroy()
  await until(async () => (await heldBytes()) === 0)
})
