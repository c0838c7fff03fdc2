// The batches of one request get the same results, metrics and stored bytes as the same batches sent one per request.

import * as fc from 'fast-check'
import { expect, it, onTestFinished } from 'vitest'
import { produce } from '../../../wire/kafka/messages/records.ts'
import { saslAuthenticate, saslHandshake } from '../../../wire/kafka/messages/security.ts'
import { initProducerId } from '../../../wire/kafka/messages/transactions.ts'
import { wireLimits } from '../../../wire/limits.ts'
import { SecureBroker } from '../../support/broker/core/security/secure-broker.ts'
import { type Frame, RawClient, rawBatch } from '../../support/broker/gateway/raw-client.ts'
import { requestOnce, sideOf } from '../../support/broker/kafka/side-of.ts'
import { useSameProducerIds } from '../../support/broker/same-producer-ids.ts'
import { batchOf } from '../../support/kafka/batches.ts'
import { codecs } from '../../support/kafka/codecs.ts'

const mostly = <const T>(usual: T, ...others: T[]) =>
  fc.oneof({ weight: 4, arbitrary: fc.constant(usual) }, fc.constantFrom(...others))

const step = fc.record({
  topic: mostly('open', 'small', 'compacted', 'secret', 'missing'),
  partition: fc.constantFrom(0, 0, 1, 1, 2, 2, 3),
  /** Added to the next sequence number: -1 makes a duplicate, and 1 a gap. */
  skew: mostly(0, -1, 1),
  kind: mostly('valid', 'corrupt', 'keyless', 'large', 'compressed', 'stranger'),
})
type Step = typeof step extends fc.Arbitrary<infer T> ? T : never

interface Batch extends Step {
  readonly baseSequence: number
  /** Differs for each batch. */
  readonly time: number
}

interface Result {
  /** -1 after an error. */
  readonly offset: number
  readonly error: unknown
  readonly usesSequence: boolean
}

/** Connects a new producer. @returns a function that sends one request */
type Protocol = (
  broker: SecureBroker,
  token: string,
) => Promise<(batches: readonly Batch[]) => Promise<readonly Result[]>>

const topics = {
  open: {},
  small: { 'max.message.bytes': '1000' },
  compacted: { 'cleanup.policy': 'compact', 'min.compaction.lag.ms': '86400000' },
  secret: {},
}
const partitions = 3
const strangerId = 1_000_000

async function dial(broker: SecureBroker, token: string): Promise<RawClient> {
  const client = await RawClient.dial(broker.url)
  onTestFinished(() => client.ws.terminate())
  await client.call('hello', { protocol: 1, client: 'raw', auth: { token } })
  return client
}

const native: Protocol = async (broker, token) => {
  const client = await dial(broker, token)
  const ownId = Number((await client.call('initProducer'))['producerId'])
  const encode = ({ kind, baseSequence, time }: Batch): Uint8Array => {
    const value = 'v'.repeat(kind === 'large' ? 5000 : 1)
    const producerId = kind === 'stranger' ? strangerId : ownId
    const record = kind === 'keyless' ? { value } : { key: 'k', value }
    const batch = rawBatch([record], { producerId, baseSequence, baseTimestamp: time })
    if (kind === 'corrupt') batch[4] = (batch[4] as number) ^ 1
    return batch
  }
  const toResult = ({ offset = -1, error, duplicate }: Frame): Result => ({
    offset: offset as number,
    error: error ?? duplicate,
    usesSequence: error === undefined || (error as Frame)['decided'] === true,
  })
  return async batches => {
    const [only] = batches
    if (only !== undefined && batches.length === 1) {
      const { topic, partition } = only
      return [toResult(await client.request('produce', { topic, partition, batch: encode(only) }))]
    }
    const { offsets, results } = await client.call('produceMany', {
      topics: batches.map(({ topic, partition }) => ({ topic, to: [partition] })),
      batches: Buffer.concat(batches.map(encode)),
    })
    return (offsets as number[]).map((offset, i) =>
      toResult({ ...(results as Frame[]).findLast(({ from }) => Number(from) <= i), offset }),
    )
  }
}

const kafka: Protocol = async (broker, token) => {
  const side = sideOf({ broker: { port: Number(new URL(broker.url).port) } })
  onTestFinished(() => side.close())
  await side.prepare(saslHandshake, { mechanism: 'PLAIN' }, 1)
  await side.prepare(saslAuthenticate, { authBytes: Buffer.from(`\0token\0${token}`) }, 2)
  const init = { transactionalId: null, transactionTimeoutMs: 0 }
  const { producerId } = await side.prepare(initProducerId, init, 1)
  const encode = ({ kind, baseSequence, time }: Batch): Uint8Array =>
    batchOf({
      producerId: kind === 'stranger' ? strangerId : producerId,
      baseSequence,
      time,
      count: kind === 'large' ? 300 : 1,
      keyless: kind === 'keyless',
      ...(kind === 'compressed' && { codec: codecs.lz4 }),
      ...(kind === 'corrupt' && { spoil: batch => batch.fill(0, 17, 21) }),
    })
  return async batches => {
    const rows: { name: string; partitions: { index: number; records: Uint8Array }[] }[] = []
    for (const batch of batches) {
      if (rows.at(-1)?.name !== batch.topic) rows.push({ name: batch.topic, partitions: [] })
      rows.at(-1)?.partitions.push({ index: batch.partition, records: encode(batch) })
    }
    const request = { transactionalId: null, acks: -1, timeoutMs: 60_000, topics: rows }
    const response = await requestOnce(side, produce, request, 9)
    return response.topics
      .flatMap(topic => topic.partitions)
      .map(({ baseOffset, ...rest }) => ({
        offset: baseOffset,
        error: rest,
        usesSequence: rest.errorCode === 0,
      }))
  }
}

async function start() {
  const broker = await SecureBroker.start({ autoCreateTopicsEnable: false })
  onTestFinished(() => broker.close())
  const admin = (await broker.connect()).admin()
  const principal = 'User:alice'
  for (const [topic, config] of Object.entries(topics))
    await admin.createTopic(topic, { partitions, config })
  await admin.createAcls(
    ['open', 'small', 'compacted', 'missing'].map(
      name => ({ principal, resource: 'topic', name, operation: 'write' }) as const,
    ),
  )
  const { token } = await admin.createToken({ principal })
  return { broker, token }
}

async function storedBatches(broker: SecureBroker): Promise<readonly unknown[]> {
  const client = await dial(broker, broker.adminToken)
  const stored: unknown[] = []
  for (const topic of Object.keys(topics)) {
    for (let partition = 0; partition < partitions; partition++) {
      for (let [from, isAtEnd] = [0, false]; !isAtEnd; ) {
        const read = { topic, partition, from, maxWaitMs: 0, stored: true }
        const { items, next, end } = await client.call('fetch', read)
        for (const { offset, batch } of items as Frame[])
          stored.push([topic, partition, offset, Buffer.from(batch as Uint8Array).toString('hex')])
        from = Number(next)
        isAtEnd = next === end
      }
    }
  }
  return stored
}

async function counters(broker: SecureBroker): Promise<readonly string[]> {
  const headers = { authorization: `Bearer ${broker.adminToken}` }
  const page = await (await fetch(`${broker.httpUrl}/metrics`, { headers })).text()
  const pattern = /^logloom_(produce_|authorization_denied|request_stage.*_count.*"(queue|append)")/
  return page.split('\n').filter(line => pattern.test(line) && !line.endsWith(' 0'))
}

it.each([
  { name: 'produceMany', protocol: native, largeCount: 1 },
  { name: "Kafka's Produce", protocol: kafka, largeCount: 300 },
])('$name treats each batch as if it were alone', async ({ protocol, largeCount }) => {
  useSameProducerIds()
  const [single, joined] = [await start(), await start()]
  let time = 1_700_000_000_000
  let appended = 0
  const errors = new Set<string>()
  const requests = fc.array(fc.array(step, { minLength: 2, maxLength: 12 }), { minLength: 8 })
  for (const [run, rounds] of (await fc.sample(requests, { numRuns: 12 })).entries()) {
    const sendSingle = await protocol(single.broker, single.token)
    const sendJoined = await protocol(joined.broker, joined.token)
    const sequences = new Map<string, number>()
    for (const steps of rounds) {
      const batches: Batch[] = []
      const expected: Result[] = []
      for (const each of steps) {
        const { topic, partition, skew, kind } = each
        // After such a batch, Kafka's listener proposes the connection's batches one by one.
        if (run % 3 > 0 && (topic === 'missing' || partition === partitions)) continue
        const inLane = batches.filter(b => b.topic === topic && b.partition === partition)
        // Kafka's listener holds back the batches that follow a producer's first one.
        const isHeld = protocol === kafka && inLane.some(b => b.baseSequence === 0)
        if (isHeld || inLane.length === wireLimits.producerInFlightMax) continue
        const lane = `${topic}/${partition}`
        const baseSequence = Math.max(0, (sequences.get(lane) ?? 0) + skew)
        const batch = { ...each, baseSequence, time: time++ }
        const [result] = (await sendSingle([batch])) as [Result]
        if (result.usesSequence && skew >= 0)
          sequences.set(lane, baseSequence + (kind === 'large' ? largeCount : 1))
        if (result.offset >= 0) appended++
        else errors.add(JSON.stringify(result.error).match(/ode":"?\w+/)?.[0] ?? '')
        batches.push(batch)
        expected.push(result)
      }
      if (batches.length > 0) expect(await sendJoined(batches)).toEqual(expected)
    }
  }
  const stored = await storedBatches(single.broker)
  expect(await storedBatches(joined.broker)).toEqual(stored)
  const expectedCounters = await counters(single.broker)
  expect(await counters(joined.broker)).toEqual(expectedCounters)
  expect(expectedCounters.join()).toContain('logloom_authorization_denied_total')
  expect(errors.size).toBeGreaterThanOrEqual(7)
  // The others were duplicates.
  expect(stored.length).toBeGreaterThan(appended / 2)
  expect(stored.length).toBeLessThan(appended)
})
