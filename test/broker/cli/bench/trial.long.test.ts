// Trials under real loads. The tests mostly wait for seconds to pass, so they run concurrently.

import { setTimeout as sleep } from 'node:timers/promises'
import { Kafka, logLevel } from 'kafkajs'
import { describe, expect, it, type TestContext, vi } from 'vitest'
import { OpenLoad, SaturatingLoad } from '../../../../broker/cli/bench/bench-load.ts'
import { trySpec } from '../../../../broker/cli/bench/trial.ts'
import { type StartBrokerOptions, startBroker } from '../../../../broker/index.ts'
import { connect, type LoadPoint } from '../../../../client/index.ts'
import type { Loglet, LogletProvider } from '../../../../loglets/contract.ts'
import { MemoryLogletProvider } from '../../../../loglets/memory/memory-provider.ts'
import { nodeNames, ThreeNodes } from '../../../support/broker/cluster/three-nodes.ts'
import { until } from '../../../support/until.ts'

const topic = 'load'
const records = { topic, bytes: 10_000 }
/** For figures that change once per second. */
const polling = { timeout: 90_000, interval: 200 }

/** `slow://N` is a loglet that writes N MB/s. */
function slowLoglets(): LogletProvider {
  const memory = new MemoryLogletProvider()
  const plain = { kind: 'memory', options: {} }
  const limited = (loglet: Loglet, address = ''): Loglet => {
    const append = loglet.append.bind(loglet)
    let freeAt = 0
    let previous: Promise<unknown> = Promise.resolve()
    loglet.append = entry => {
      const bytes = [entry].flat().reduce((sum, { length }) => sum + length, 0)
      freeAt = Math.max(freeAt, performance.now()) + bytes / Number(address) / 1000
      previous = Promise.all([previous, sleep(freeAt - performance.now())])
      return previous.then(() => append(entry))
    }
    return loglet
  }
  return {
    kind: 'slow',
    scope: 'cluster',
    volatile: false,
    addressed: true,
    validate: () => {},
    create: async (id, { address }) => limited(await memory.create(id, plain), address),
    open: async (id, { address }) => limited(await memory.open(id, plain), address),
    remove: id => memory.remove(id),
  }
}

async function brokerFor({ onTestFinished }: TestContext, options: StartBrokerOptions = {}) {
  const engines = { loglets: [slowLoglets()], registers: [] }
  const broker = await startBroker({ loglet: 'memory', port: 0, engines, ...options })
  const client = await connect(broker.url)
  onTestFinished(() => client.close().then(() => broker.close()))
  const admin = client.admin()
  await admin.createTopic({ topic, partitions: 4 })
  return { client, admin, http: broker.url.replace('ws', 'http') }
}

describe.concurrent('a trial', () => {
  it('finds a closed-loop load saturated, and the gain, as the metrics do', async context => {
    // Otherwise event loop lag would throttle the load, and the loglet would no longer be the bottleneck.
    const { client, admin, http } = await brokerFor(context, { queueTimeTargetMs: 60_000 })
    await admin.switchLog('slow://2')
    const load = new SaturatingLoad([client], records)
    // The windows have no fixed length, because a stalled process completes no writes, whichever loglet it has.
    const isMostlySaturated = (points: readonly LoadPoint[]): boolean =>
      points.length >= 6 && points.filter(({ saturated }) => saturated).length > 0.7 * points.length
    await vi.waitUntil(async () => isMostlySaturated((await admin.describeLoad()).points), polling)
    const stop = new AbortController()
    const hasGain = async (): Promise<boolean> => {
      const { to, before, after } =
        (await admin.describeLoad()).switches.at(-1) ?? expect.unreachable()
      const isLongEnough = to === 'slow://6' && after.seconds >= 4
      return isLongEnough && before.saturated && after.bytesPerSecond > 2 * before.bytesPerSecond
    }
    const [trial] = await Promise.all([
      trySpec(admin, 'slow://6', { seconds: 300, baseline: false, signal: stop.signal }),
      vi.waitUntil(hasGain, polling).finally(() => stop.abort()),
    ])
    await load.stop()
    const { before, after, index } = trial.comparison ?? expect.unreachable()
    expect(before.saturated).toBe(true)
    expect(after.bytesPerSecond).toBeGreaterThan(1.5 * before.bytesPerSecond)
    expect([trial.outcome, load.errors, load.acked]).toEqual(['restored', 0, load.sent])
    const metrics = await (await fetch(`${http}/metrics`)).text()
    const labels = `segment="${index}",from_kind="slow://2",to_kind="slow://6",window="after"`
    expect(metrics).toContain(`switch_records_per_second{${labels}} ${after.recordsPerSecond}\n`)
  })

  it('finds a fixed rate unsaturated, although it keeps the loglet busy half of the time', async context => {
    const { client, admin } = await brokerFor(context)
    await admin.switchLog('slow://0.04')
    // Small records, so that the backlog after a stall of this process does not count as saturation.
    const load = new OpenLoad([client], { topic, bytes: 100, rate: 100 })
    const trial = await trySpec(admin, 'memory', { seconds: 4 })
    await load.stop()
    const { before, verdict } = trial.comparison ?? expect.unreachable()
    expect(before.seconds).toBeGreaterThan(0)
    expect(before.saturated).toBe(false)
    expect(verdict?.outcome).toBe('not-measurable')
  })

  it('ends early on a loglet that rejects all writes, even with keep', async context => {
    const { client, admin } = await brokerFor(context, { memoryLogletBytesMax: 4 << 20 })
    await admin.switchLog('slow://4')
    const load = new SaturatingLoad([client], records)
    const options = { seconds: 300, keep: true, baseline: false }
    const trial = await trySpec(admin, 'memory', options)
    await load.stop()
    expect(trial).toMatchObject({ outcome: 'restored', isRejectingWrites: true })
    expect((await admin.describeLog()).segments.at(-1)?.spec).toBe('slow://4')
  })

  it('switches back if it is aborted during the switch', async context => {
    const { admin } = await brokerFor(context)
    const stop = new AbortController()
    const onPhase = (): void => stop.abort()
    await trySpec(admin, 'slow://1', {
      seconds: 300,
      baseline: false,
      signal: stop.signal,
      onPhase,
    })
    const { segments } = await admin.describeLog()
    expect(segments.map(({ spec }) => spec)).toEqual(['memory', 'slow://1', 'memory'])
  })
})

// Not concurrent with the trials, because starting the nodes delays their loads.
describe('the load history of a cluster', () => {
  it('counts the SDK, Kafka and HTTP on all brokers, and names a broker that is down', async ({
    onTestFinished,
  }) => {
    const nodes = await ThreeNodes.prepare()
    onTestFinished(() => nodes.close())
    await nodes.startAll()
    const [sdk, kafka, http] = nodeNames.map(node => new URL(nodes.running.get(node)?.url ?? ''))
    const client = await connect(String(sdk))
    const admin = client.admin()
    await admin.createTopic({ topic, partitions: 1 })
    // A broker gets only the latest seconds from a peer that it polls for the first time.
    const since = Date.now()
    await until(async () => (await admin.describeLoad({ since })).points.length > 0)
    await client.producer().send(topic, { value: 'sdk' })
    const producer = new Kafka({
      brokers: [kafka?.host ?? ''],
      logLevel: logLevel.NOTHING,
    }).producer()
    await producer.connect()
    await producer.send({ topic, messages: [{ value: 'a' }, { value: 'b' }] })
    await producer.disconnect()
    const body = JSON.stringify([1, 2, 3, 4].map(value => ({ value })))
    const headers = { 'content-type': 'application/json' }
    const url = `http://${http?.host}/topics/${topic}/records`
    expect((await fetch(url, { method: 'POST', headers, body })).status).toBe(200)
    const total = async (): Promise<number> =>
      (await admin.describeLoad()).points.reduce((sum, point) => sum + point.records, 0)
    await until(async () => (await total()) >= 7)
    expect((await admin.checkSwitch('native,replicas=1')).weaker).toEqual([
      'records have 1 replica instead of 3',
    ])
    await nodes.stop('n3')
    await until(async () => (await admin.describeLoad()).missing.some(({ node }) => node === 'n3'))
    expect(await total()).toBe(7)
    await client.close()
  })
})
