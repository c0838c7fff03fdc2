// What a broker with default settings downloads from a bucket to serve one partition of a hundred.
//
// Areas: loglets

import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import type { RunningBroker, StartBrokerOptions } from '../../../../broker/index.ts'
import { isGroupedBlock } from '../../../../loglets/block/format.ts'
import { isBlockKey } from '../../../../loglets/block/keys.ts'
import {
  clusterSecret,
  type StorageBrokers,
  storageBrokers,
  withClient,
} from '../../../support/broker/cluster/storage-brokers.ts'
import {
  createKeyed,
  fetchKeyed,
  type KeyedLoad,
  topic,
  writeKeyed,
} from '../../../support/broker/start/keyed-topic.ts'
import type { FakeS3 } from '../../../support/loglets/s3/fake-s3.ts'
import { until } from '../../../support/until.ts'

const small = { requests: 300, batchRecords: 10, inFlight: 32 }
const large = { requests: 16, batchRecords: 640, inFlight: 4 }
const loads = [
  ['280 B', small],
  ['16 kB', large],
] as const

const isFirstSegment = (key: string): boolean => key.startsWith('log/000000-') && isBlockKey(key)

const blocksOf = ({ objects }: FakeS3): readonly Buffer[] =>
  [...objects].flatMap(([key, object]) => (isFirstSegment(key) ? [object] : []))

/** The GETs for blocks of the first segment during `work`. */
async function downloads(s3: FakeS3, work: () => Promise<unknown>) {
  const counts = { gets: 0, bytes: 0 }
  s3.after = ({ method, key, headers }) => {
    if (method !== 'GET' || !isFirstSegment(key)) return undefined
    const [from = 0, to = Infinity] = headers.range?.match(/\d+/g)?.map(Number) ?? []
    counts.gets++
    counts.bytes += s3.objects.get(key)?.subarray(from, to + 1).length ?? 0
    return undefined
  }
  await work()
  s3.after = () => undefined
  return counts
}

/** Reads one partition with Kafka's Fetch, and another with the SDK. */
async function expectCheapReads(s3: FakeS3, broker: RunningBroker, load: KeyedLoad): Promise<void> {
  const records = load.requests * load.batchRecords
  let delivered = 0
  const viaKafka = await downloads(s3, async () => {
    const found = await fetchKeyed(broker.url, 50)
    expect(found.records).toBe(records)
    delivered = found.bytes
  })
  const viaSdk = await downloads(s3, () =>
    withClient(broker, async client => {
      let next = 0
      for await (const record of client.read(topic, {
        partition: 7,
        from: 'beginning',
        until: 'end',
      }))
        expect(record.value).toBe(`value ${next++ % load.batchRecords}`)
      expect(next).toBe(records)
    }),
  )
  for (const { gets, bytes } of [viaKafka, viaSdk]) {
    expect(bytes).toBeGreaterThanOrEqual(delivered)
    expect(bytes).toBeLessThanOrEqual(3 * delivered)
    expect(gets).toBeLessThanOrEqual(2 * blocksOf(s3).length)
  }
}

/** Stops the broker, and starts one with its state but with empty caches. */
async function restartCold(
  { start }: StorageBrokers,
  broker: RunningBroker,
  options: StartBrokerOptions & { readonly data: string },
): Promise<RunningBroker> {
  await broker.close()
  await rm(join(options.data, 'cache'), { recursive: true, force: true })
  return start(options)
}

it.each(loads)('a log on S3 with batches of %s', async (_, load) => {
  const scene = await storageBrokers()
  const options = { data: join(scene.root, 'data') }
  const writer = await scene.start(options)
  await createKeyed(writer.url)
  await writeKeyed(writer.url, load)
  await writer.broker.sealLog()
  await expectCheapReads(scene.s3, await restartCold(scene, writer, options), load)
})

it('a cluster on S3, written through each broker', async () => {
  const scene = await storageBrokers()
  const options = { node: 'b', clusterSecret, data: join(scene.root, 'b') }
  const brokers = [await scene.start({ clusterSecret }), await scene.start(options)] as const
  await createKeyed(brokers[0].url)
  const half = { ...small, requests: small.requests / 2 }
  await Promise.all(brokers.map(({ url }) => writeKeyed(url, half)))
  await brokers[0].broker.sealLog()
  await brokers[0].close()
  await expectCheapReads(scene.s3, await restartCold(scene, brokers[1], options), small)
})

it.each(loads)('tiered storage with batches of %s', async (_, load) => {
  const scene = await storageBrokers()
  const options = { data: join(scene.root, 'data'), storage: '', tierTo: scene.spec() }
  const first = await scene.start(options)
  await createKeyed(first.url)
  await writeKeyed(first.url, load)
  await first.broker.sealLog()
  await first.close()
  const mover = await scene.start({ ...options, tierAfterMs: 1000 })
  await withClient(mover, client =>
    until(async () => (await client.admin().describeLog()).segments[0]?.tiered),
  )
  await expectCheapReads(scene.s3, await restartCold(scene, mover, options), load)
})

it('small blocks, once they are merged', async () => {
  const scene = await storageBrokers()
  const options = { data: join(scene.root, 'data'), retentionCheckIntervalMs: 50 }
  const writer = await scene.start(options)
  const load = { requests: 260, batchRecords: 3, inFlight: 1 }
  await createKeyed(writer.url)
  await writeKeyed(writer.url, load)
  expect(blocksOf(scene.s3).filter(isGroupedBlock)).toEqual([])
  await writer.broker.sealLog()
  await until(() => blocksOf(scene.s3).length < 5)
  await expectCheapReads(scene.s3, await restartCold(scene, writer, options), load)
})

it('a corrupt run is reported for its partition, and the others stay readable', async () => {
  const scene = await storageBrokers()
  const options = { data: join(scene.root, 'data') }
  const writer = await scene.start(options)
  await createKeyed(writer.url)
  await writeKeyed(writer.url, { ...large, requests: 1 })
  await writer.broker.sealLog()
  const reader = await restartCold(scene, writer, options)
  const block = blocksOf(scene.s3).find(isGroupedBlock) as Buffer
  block.write('X', block.indexOf('value 333'))
  const read = (partition: number): Promise<unknown> =>
    withClient(reader, async client => {
      for await (const _ of client.read(topic, { partition, from: 'beginning', until: 'end' }));
    })
  const outcomes = await Promise.allSettled([0, 1, 2].map(read))
  expect(outcomes).toMatchObject([
    { reason: { code: 'LOG_LOST' } },
    { status: 'fulfilled' },
    { status: 'fulfilled' },
  ])
  expect(await reader.broker.verifyLog()).toMatchObject({ ok: false })
})
