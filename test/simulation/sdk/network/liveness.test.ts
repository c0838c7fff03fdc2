// What the model cannot show: how soon a dead connection is dropped, and that a live one is kept.

import { expect, it } from 'vitest'
import type { Client } from '../../../../client/index.ts'
import { RequestChannel } from '../../../../wire/index.ts'
import { startSilentPipe } from '../../../support/client/silent-pipe.ts'
import { adminToken } from '../../service/service-node.ts'
import { type Page, simulatePage } from './page.ts'
import { all } from './readers.ts'

const large = 'x'.repeat(1_000_000)

async function open(page: Page): Promise<Client> {
  const client = await page.connect()
  await client.admin().ping()
  return client
}

/** Cuts the connection without a close frame. @returns the time until the client notices */
async function detectionMs({ process, simulation }: Page, client: Client): Promise<number> {
  const startMs = simulation.now
  process.severConnections()
  for await (const { type } of client.status()) if (type === 'recovering') break
  return simulation.now - startMs
}

const connections = async ({ backend }: Page): Promise<number> =>
  (await backend.admin().listConnections()).connections.length - 1

it.each([
  ['a download', (client: Client) => all(client.read('t', { from: 'beginning', until: 'end' }))],
  ['an upload', (client: Client) => client.producer().send('t', { value: large })],
])('detects a dead connection in the middle of %s as soon as any other', (_, transfer) =>
  simulatePage(1, async page => {
    await page.backend.producer().send('t', { value: large })
    const client = await open(page)
    const transferred = transfer(client)
    await page.simulation.sleep(10_000)
    const pinged = client.admin().ping({ timeoutMs: 60_000 })
    expect(await detectionMs(page, client)).toBeLessThan(3200)
    await Promise.all([transferred, pinged])
    expect(page.process.connections).toBe(2)
  }),
)

it('finishes a download although the link stalls for 5 s every 20 s', () =>
  simulatePage(1, async page => {
    const { backend, process, simulation } = page
    await backend.producer().send('t', { value: large })
    const client = await open(page)
    const loaded: unknown[] = []
    void all(client.read('t', { from: 'beginning', until: 'end' })).then(each => loaded.push(each))
    const producer = client.producer()
    for (let stalls = 0; loaded.length === 0; stalls++) {
      expect(stalls).toBeLessThan(8)
      void producer.send('other', { value: 'hi' })
      await simulation.sleep(20_000)
      process.stall(5000)
    }
  }))

it('returns to the short timeout once the link has been stable', () =>
  simulatePage(1, async page => {
    const client = await open(page)
    const dropMs = async (): Promise<number> => {
      await client.admin().ping()
      void client.admin().ping()
      return detectionMs(page, client)
    }
    expect(await dropMs()).toBeLessThan(3200)
    expect(await dropMs()).toBeGreaterThan(4000)
    await page.simulation.sleep(130_000)
    expect(await dropMs()).toBeLessThan(3200)
  }))

it('connects to a cluster whose handshakes take longer than brokerTimeoutMs', () =>
  simulatePage(1, async page => {
    page.network.latencyMs = 700
    const client = await page.connect([`${page.url}:1`, `${page.url}:2`])
    await client.admin().ping()
    expect(client.currentStatus.type).toBe('open')
  }))

it('drops a silent client within two ping intervals, also in the middle of a download', () =>
  simulatePage(1, async page => {
    const { backend, process, simulation } = page
    page.network.bufferBytes = 4 << 20
    await backend.producer().send('t', { value: large })
    await (await open(page)).read('t', { from: 'beginning' }).opened()
    await simulation.sleep(10_000)
    process.stall(60_000)
    await simulation.sleep(40_500)
    expect(await connections(page)).toBe(0)
  }))

it('closes a connection that sends heartbeats, but does not read', () =>
  simulatePage(1, async page => {
    const { backend, simulation } = page
    await backend.producer().send('t', { value: large })
    const channel = await rawChannel(page, { heartbeats: true })
    page.network.downloadRate = 0.001
    channel.send({ op: 'subscribe', id: 9, topic: 't', partition: 0, from: 0, credit: 1 << 20 })
    for (let second = 0; (await connections(page)) > 0; second++) {
      expect(second).toBeLessThan(60)
      channel.send({ op: 'heartbeat' })
      await simulation.sleep(1000)
    }
  }))

it('sends neither fragments nor heartbeats to a client that has not requested them', () =>
  simulatePage(1, async page => {
    const { backend, network } = page
    await backend.producer().send('t', { value: large.slice(0, 100_000) })
    const channel = await rawChannel(page, {})
    let messages = 0
    network.onBrokerSend = () => messages++
    await channel.request('ping', { padding: large })
    await channel.request('fetch', { topic: 't', partition: 0, from: 0 })
    expect(messages).toBe(2)
  }))

async function rawChannel({ process }: Page, options: object): Promise<RequestChannel> {
  const channel = new RequestChannel(await process.openSocket())
  const hello = { protocol: 1, client: 'raw', auth: { token: adminToken }, ...options }
  await channel.request('hello', hello)
  return channel
}

it('keeps a stream with a short TTL while the heartbeats of its pipe wait behind a download', () =>
  simulatePage(1, async page => {
    await page.backend.producer().send('t', { value: large })
    const client = await open(page)
    await page.backend.stream('s').create({ ttlMs: 5000 })
    await client.stream('s').pipeFrom(async function* () {
      yield 'a'
      await all(client.read('t', { from: 'beginning', until: 'end' }))
    })
    expect(await page.backend.stream('s').describe()).toMatchObject({ state: 'ended' })
    await page.simulation.sleep(7000)
    expect(await page.backend.stream('s').describe()).toBeUndefined()
  }))

it.each([1, 2, 3])('keeps a pipe whose token function fails during a long outage, seed %i', seed =>
  simulatePage(seed, async page => {
    const { finish } = await startSilentPipe(await open(page), 's')
    page.onToken = () => {
      throw new Error('the backend cannot reach the broker')
    }
    await page.simulation.outage(90_000)
    page.onToken = () => {}
    await page.simulation.sleep(20_000)
    expect(await finish()).toBeUndefined()
  }),
)
