// `produceMany` treats each of its batches like a `produce` (protocol.md 4.3).

import * as fc from 'fast-check'
import { describe, expect, it, onTestFinished } from 'vitest'
import { type RunningBroker, type StartBrokerOptions, startBroker } from '../../../broker/index.ts'
import { wireLimits } from '../../../wire/limits.ts'
import { SecureBroker } from '../../support/broker/core/security/secure-broker.ts'
import {
  type Frame,
  RawClient,
  rawBatch,
  type WireError,
} from '../../support/broker/gateway/raw-client.ts'
import { useSameProducerIds } from '../../support/broker/same-producer-ids.ts'
import { metric, scrape } from '../../support/metrics-page.ts'
import { stopSliceClock } from '../../support/time-slice.ts'

interface Produce extends Frame {
  readonly topic: string
  readonly partition: number
  readonly batch: Uint8Array
}

async function start(options: StartBrokerOptions = {}): Promise<[RawClient, RunningBroker]> {
  const broker = await startBroker({ loglet: 'memory', port: 0, ...options })
  const client = await RawClient.connect(broker.url)
  onTestFinished(async () => {
    await client.close()
    await broker.close()
  })
  return [client, broker]
}

const joined = (requests: readonly Produce[]): Frame => ({
  topics: requests.map(({ partition, batch: _batch, ...fields }) => ({
    ...fields,
    to: [partition],
  })),
  batches: Buffer.concat(requests.map(({ batch }) => batch)),
})

/** The response that each batch would have got from `produce`. */
async function produceMany(client: RawClient, requests: readonly Produce[]): Promise<Frame[]> {
  const { offsets, results } = await client.call('produceMany', joined(requests))
  return (offsets as number[]).map((offset, i) => {
    const { from: _, ...result } =
      (results as Frame[]).findLast(({ from }) => Number(from) <= i) ?? {}
    return offset < 0 ? result : { offset, ...result }
  })
}

const outcomeOf = ({ offset, error }: Frame): unknown => (error as WireError)?.code ?? offset
const plain = (topic: string, partition = 0, value = 'v'): Produce => ({
  topic,
  partition,
  batch: rawBatch([{ value }]),
})

async function laneOf(client: RawClient, topic: string) {
  const producerId = Number((await client.call('initProducer'))['producerId'])
  return (baseSequence: number, value = 'v'): Produce => ({
    topic,
    partition: 0,
    batch: rawBatch([{ key: 'k', value }], { producerId, baseSequence }),
  })
}

describe('produceMany', () => {
  it('is announced in hello', async () => {
    const [, broker] = await start()
    const client = await RawClient.dial(broker.url)
    const { features } = await client.call('hello', { protocol: 1, client: 'raw' })
    expect(features).toContain('produceMany')
    await client.close()
  })

  it('has the results and metrics of the same batches sent one by one', async () => {
    useSameProducerIds()
    const settings = { autoCreateTopicsEnable: false }
    const [[one, oneBroker], [many, manyBroker]] = [await start(settings), await start(settings)]
    const mostly = <T>(usual: T, ...others: T[]) =>
      fc.oneof({ weight: 8, arbitrary: fc.constant(usual) }, fc.constantFrom(...others))
    const step = fc.record({
      topic: fc.constantFrom('a', 'a', 'b', 'b', 'compacted', 'missing', 'bad name'),
      partition: fc.constantFrom(0, 0, 0, 1, 1, 2),
      skew: mostly(0, -1, 1),
      kind: mostly('valid', 'corrupt', 'keyless', 'large'),
      fields: mostly<Frame>({}, { partitions: 1 }, { partitions: 2 }, { expect: { offset: 1 } }),
    })
    const comparable = ({ lsn: _lsn, timestamp: _time, id: _id, ...rest }: Frame): Frame => rest
    const property = fc.property(
      fc.array(fc.array(step, { minLength: 1, maxLength: 12 }), { maxLength: 4 }),
      async rounds => {
        let producerId = 0
        for (const client of [one, many]) {
          for (const topic of ['a', 'b', 'compacted']) {
            const policy = topic === 'compacted' ? 'compact' : 'delete'
            const config = { 'cleanup.policy': policy, 'max.message.bytes': '1000' }
            await client.request('deleteTopic', { topic })
            await client.call('createTopic', { topic, partitions: 2, config })
          }
          producerId = Number((await client.call('initProducer'))['producerId'])
        }
        const sequences = new Map<string, number>()
        for (const steps of rounds) {
          const requests: Produce[] = []
          const expected: Frame[] = []
          for (const { topic, partition, skew, kind, fields } of steps) {
            const inLane = requests.filter(r => r.topic === topic && r.partition === partition)
            if (inLane.length === wireLimits.producerInFlightMax) continue
            const lane = `${topic}/${partition}`
            const baseSequence = Math.max(0, (sequences.get(lane) ?? 0) + skew)
            const value = kind === 'large' ? 'x'.repeat(1000) : 'v'
            const record = kind === 'keyless' ? { value } : { key: 'k', value }
            const batch = rawBatch([record], { producerId, baseSequence })
            if (kind === 'corrupt') batch[4] = (batch[4] as number) ^ 1
            const request = { topic, partition, batch, ...fields }
            const response = await one.request('produce', request)
            const error = response['error'] as WireError | undefined
            if (skew === 0 && (error === undefined || error['decided'] === true))
              sequences.set(lane, baseSequence + 1)
            requests.push(request)
            expected.push(comparable(response))
          }
          expect((await produceMany(many, requests)).map(comparable)).toEqual(expected)
        }
      },
    )
    await fc.assert(property, { numRuns: 150 })
    const counters = async (broker: RunningBroker): Promise<string[]> =>
      (await scrape(broker))
        .split('\n')
        .filter(line => line.startsWith('logloom_requests_total{api="produce"'))
        .sort()
    expect(await counters(manyBroker)).toEqual(await counters(oneBroker))
    const codes = (await counters(manyBroker)).filter(line => !line.endsWith(' 0'))
    expect(codes.length).toBeGreaterThan(8)
  })

  it('reports one result for consecutive batches that differ only in their offset', async () => {
    const [client] = await start()
    await client.call('createTopic', { topic: 't', partitions: 2 })
    const { batches } = joined([plain('t'), plain('t'), plain('t')])
    const response = await client.call('produceMany', {
      topics: [{ topic: 't', to: [0, 1, 0] }],
      batches,
    })
    expect(response).toMatchObject({ offsets: [0, 0, 1], results: [{ from: 0 }] })
  })

  it('allows five batches in flight on a lane', async () => {
    const [client] = await start()
    await client.call('createTopic', { topic: 't' })
    const at = await laneOf(client, 't')
    const responses = await produceMany(client, [...[0, 1, 2, 3, 4, 5].map(n => at(n)), plain('t')])
    expect(responses.map(outcomeOf)).toEqual([0, 1, 2, 3, 4, 'LIMIT_EXCEEDED', 5])
  })

  it('keeps the order of a lane with the requests around it, while batches are being decoded', async () => {
    const [client] = await start()
    await client.call('createTopic', { topic: 't', config: { 'cleanup.policy': 'compact' } })
    const at = await laneOf(client, 't')
    const responses = await Promise.all(
      client.inOneWrite(() => [
        client.call('produce', at(0, 'x'.repeat(20_000))),
        produceMany(client, [at(1), at(2)]),
        client.call('produce', at(3)),
      ]),
    )
    expect(responses.flat().map(outcomeOf)).toEqual([0, 1, 2, 3])
  })

  it('sheds single batches, and then rejects the later ones of their lane', async () => {
    const [client] = await start({ memoryBudgetBytes: 1 << 20, fetchBytesMax: 64 << 10 })
    await client.call('createTopic', { topic: 't' })
    const at = await laneOf(client, 't')
    const large = at(1, 'x'.repeat(900_000))
    const responses = await produceMany(client, [at(0), large, at(2)])
    expect(responses.map(outcomeOf)).toEqual([0, 'THROTTLED', 'OUT_OF_ORDER_SEQUENCE'])
    expect(JSON.stringify(responses[2])).toContain('was rejected (THROTTLED)')
    expect((await produceMany(client, [at(1), at(2)])).map(outcomeOf)).toEqual([1, 2])
  })

  it('counts each batch toward requestsInFlightMax', async () => {
    const [client, broker] = await start({ requestsInFlightMax: 4 })
    await client.call('createTopic', { topic: 't' })
    stopSliceClock()
    const [, { connections }] = await Promise.all(
      client.inOneWrite(() => [
        produceMany(client, [plain('t'), plain('t'), plain('t'), plain('t')]),
        client.call('listConnections'),
      ]),
    )
    expect(connections).toMatchObject([{ requestsInFlight: 5, paused: true }])
    await client.call('ping')
    expect(await metric(broker, 'logloom_ws_paused_connections')).toBe(0)
  })

  it('sends no response with acks 0', async () => {
    const [client] = await start()
    await client.call('createTopic', { topic: 't' })
    client.send({ op: 'produceMany', id: 0, acks: 0, ...joined([plain('t'), plain('t')]) })
    expect(await client.call('produce', plain('t'))).toMatchObject({ offset: 2 })
    expect(client.pushes).toEqual([])
  })

  const { batch } = plain('t')
  const to = (...partitions: unknown[]): Frame => ({ topics: [{ topic: 't', to: partitions }] })
  const tooMany = Array.from({ length: wireLimits.batchesPerProduceMax + 1 }, () => plain('t'))
  it.each([
    ['no batches', { topics: [], batches: Buffer.alloc(0) }, 'at least one batch'],
    ['a missing batch', { ...to(0, 0), batches: batch }, 'batch 1 is missing or truncated'],
    ['a truncated batch', { ...to(0), batches: batch.subarray(0, -1) }, 'batch 0 is missing'],
    ['an unlisted batch', { ...to(0), batches: Buffer.concat([batch, batch]) }, 'bytes follow'],
    ['a bad partition', { ...to(0, -1), batches: Buffer.concat([batch, batch]) }, 'topics[0].to'],
    ['a bad row', { topics: [{ topic: 't', to: [0] }, 5], batches: batch }, 'topics[1]'],
    ['bad acks', { ...to(0), batches: batch, acks: 2 }, 'acks'],
    ['too many batches', joined(tooMany), 'batchesPerProduceMax'],
  ])('rejects a request with %s, and writes nothing', async (_, fields, message) => {
    const [client] = await start()
    await client.call('createTopic', { topic: 't' })
    const error = await client.errorOf('produceMany', fields)
    expect(error.message).toContain(message)
    expect(error.retriable).toBe(false)
    expect(await client.call('produce', plain('t'))).toMatchObject({ offset: 0 })
  })
})

describe('produceMany with authentication', () => {
  async function asAlice(quota?: Frame): Promise<[RawClient, SecureBroker]> {
    const broker = await SecureBroker.start()
    const principal = 'User:alice'
    const admin = (await broker.connect()).admin()
    for (const topic of ['open', 'secret']) await admin.createTopic(topic)
    await admin.createAcls([{ principal, resource: 'topic', name: 'open', operation: 'write' }])
    if (quota) await admin.setQuota(principal, quota)
    const { token } = await admin.createToken({ principal })
    const client = await RawClient.dial(broker.url)
    await client.call('hello', { protocol: 1, client: 'raw', auth: { token } })
    onTestFinished(async () => {
      client.ws.terminate()
      await broker.close()
    })
    return [client, broker]
  }

  it('denies and logs only the batches for forbidden topics', async () => {
    const [client, broker] = await asAlice()
    const responses = await produceMany(client, [plain('open'), plain('secret'), plain('open')])
    expect(responses.map(outcomeOf)).toEqual([0, 'AUTHORIZATION_FAILED', 1])
    await expect.poll(() => broker.logged.join('\n')).toMatch(/"op":"produceMany".*"name":"secret"/)
  })

  it.each([{ requestRate: 20 }, { producerByteRate: 2000 }])(
    'charges each batch to the quota %j',
    async quota => {
      const [client] = await asAlice(quota)
      const requests = Array.from({ length: 200 }, () => plain('open'))
      const { throttleMs } = await client.call('produceMany', joined(requests))
      expect(throttleMs).toBeGreaterThan(1000)
    },
  )
})
