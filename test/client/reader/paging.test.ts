// `until` with an offset, and `limit`, against a list of the records.

import * as fc from 'fast-check'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { type RunningBroker, startBroker } from '../../../broker/index.ts'
import { type Client, connect, type ReadOptions } from '../../../client/index.ts'
import { withoutUndefined } from '../../../wire/without-undefined.ts'
import { testSeed } from '../../support/seed.ts'

const [start, end] = [7, 60]
let broker: RunningBroker
let client: Client

beforeAll(async () => {
  broker = await startBroker({ loglet: 'memory', port: 0 })
  client = await connect(broker.url)
  await client.admin().createTopic('t', { partitions: 2 })
  const producer = client.producer()
  for (let offset = 0; offset < end; offset++) {
    for (const partition of [0, 1]) producer.enqueue('t', { value: `${offset}` }, { partition })
    if (offset % 10 === 9) await producer.flush()
  }
  for (const partition of [0, 1]) await client.admin().deleteRecords('t', partition, start)
})

afterAll(async () => {
  await client.close()
  await broker.close()
})

const range = (from: number, to: number): number[] =>
  Array.from({ length: Math.max(0, to - from) }, (_, i) => from + i)

async function read(options: ReadOptions & { as?: 'text' }) {
  const offsets: number[][] = [[], []]
  let token: string | undefined
  for await (const batch of client.read('t', options).batches()) {
    offsets[batch.partition]?.push(...batch.records.map(({ offset }) => offset))
    token = batch.resumeToken
  }
  return { offsets, token }
}

it('reads the records between from and until, and at most limit of them', async () => {
  const froms = fc.oneof(
    fc.constant(undefined),
    fc.integer({ min: start, max: end }),
    fc.record({ last: fc.nat(70) }),
  )
  const cases = fc.record({
    from: froms,
    until: fc.nat(70),
    limit: fc.option(fc.nat(130), { nil: undefined }),
    partition: fc.constantFrom(undefined, 1),
  })
  await fc.assert(
    fc.property(cases, async options => {
      const { from = start, until, limit = Number.POSITIVE_INFINITY, partition } = options
      const to = Math.min(until, end)
      const all = range(typeof from === 'number' ? from : Math.max(start, to - from.last), to)
      const { offsets } = await read(withoutUndefined(options) as ReadOptions & { as?: 'text' })
      expect(offsets.flat()).toHaveLength(Math.min(limit, all.length * (partition ?? 2)))
      for (const each of offsets) expect(each).toEqual(all.slice(0, each.length))
    }),
    { seed: testSeed, numRuns: 200 },
  )
})

it('pages forward with the resume token of a batch that the limit has cut', async () => {
  const seen: number[][] = [[], []]
  for (let from: string | undefined = 'beginning'; from !== undefined; ) {
    const { offsets, token } = await read({ from, until: 'end', limit: 13 })
    for (const [i, each] of offsets.entries()) seen[i]?.push(...each)
    from = token
  }
  expect(seen).toEqual([range(start, end), range(start, end)])
})

it('waits for new records until it has reached the limit', async () => {
  await client.admin().createTopic('live')
  const reader = client.read('live', { limit: 2 })
  await reader.opened()
  for (const value of ['a', 'b', 'c']) await client.producer().send('live', { value })
  const values: unknown[] = []
  for await (const { value } of reader) values.push(value)
  expect(values).toEqual(['a', 'b'])
})

it.each([{ until: -1 }, { until: 'now' }, { limit: 1.5 }, { limit: '2' }])(
  'rejects %j',
  options => {
    expect(() => client.read('t', options as never)).toThrow(Object.keys(options)[0])
  },
)
