// Share groups with `format: "records"`: the broker decodes the batches, and a small batch may decompress to a large
// size.

import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { type RunningBroker, startBroker } from '../../../broker/index.ts'
import { compressBatch, encodeBatch } from '../../../wire/index.ts'
import { type Frame, RawClient } from '../../support/broker/gateway/raw-client.ts'

let broker: RunningBroker
let client: RawClient
const who = { group: 'jobs', memberId: 'm' }

beforeEach(async () => {
  broker = await startBroker({ loglet: 'memory', port: 0 })
  client = await RawClient.connect(broker.url)
  await client.call('createTopic', { topic: 't', partitions: 1 })
  await client.call('openShareGroup', { group: 'jobs', topics: ['t'], autoOffsetReset: 'earliest' })
})

afterEach(async () => {
  client.ws.terminate()
  await broker.close()
})

/** Publishes one gzip batch of zero-filled records with these sizes. */
async function publish(...sizes: readonly number[]): Promise<void> {
  const records = sizes.map(size => ({ value: new Uint8Array(size) }))
  const batch = await compressBatch(encodeBatch(records, { now: 1 }), 'gzip')
  await client.call('publish', { batches: [{ topic: 't', partition: 0, batch }] })
}

interface Delivery {
  readonly acquired: readonly (readonly [offset: number, count: number, times: number])[]
  readonly items: readonly { readonly offset: number; readonly value: Uint8Array }[]
}

async function take(fields: Frame = {}): Promise<readonly Delivery[]> {
  const request = { ...who, format: 'records', maxWaitMs: 0, ...fields }
  return (await client.call('shareFetch', request))['records'] as readonly Delivery[]
}

async function accept(got: readonly Delivery[]): Promise<void> {
  const records = got.flatMap(({ acquired }) =>
    acquired.map(([offset, count]) => ({
      topic: 't',
      partition: 0,
      offset,
      count,
      type: 'accept',
    })),
  )
  expect(await client.call('shareAcknowledge', { ...who, records })).toMatchObject({ refused: [] })
}

describe('a share fetch in the records format', () => {
  it('returns each record once in size-limited responses, whatever the compression ratio', async () => {
    await publish(...Array.from({ length: 24 }, () => 500_000))
    const seen: number[] = []
    while (seen.length < 24) {
      const got = await take()
      const items = got.flatMap(each => each.items)
      expect(items.reduce((sum, { value }) => sum + value.length, 0)).toBeLessThanOrEqual(1 << 20)
      for (const { acquired } of got)
        for (const [offset, count, times] of acquired) {
          expect(times).toBe(1)
          for (let i = 0; i < count; i++) seen.push(offset + i)
        }
      expect(items.map(({ offset }) => offset)).toEqual(seen.slice(-items.length))
      await accept(got)
    }
    expect(seen).toEqual(Array.from({ length: 24 }, (_, i) => i))
  })

  it('keeps the delivered records locked when the rest of a batch is released', async () => {
    await publish(600_000, 600_000, 600_000)
    const first = await take()
    const second = await take()
    await accept(first)
    await accept(second)
    expect(broker.broker.shareGroup('jobs')?.partitions.get('1/0')?.acknowledged).toBe(2)
  })

  it('is not blocked by a record too large for the format, and never dead-letters it', async () => {
    await publish(10, 5 << 20, 20)
    await accept(await take())
    await accept(await take())
    for (let tries = 0; tries < 10; tries++)
      expect(await client.errorOf('shareFetch', { ...who, format: 'records' })).toMatchObject({
        code: 'MESSAGE_TOO_LARGE',
        offset: 1,
      })
    const [got] = await take({ format: 'batches' })
    expect(got?.acquired).toEqual([[1, 1, 1]])
  })
})

it('publish treats nil fields as absent', async () => {
  const record = { topic: 't', value: 'v' }
  const reply = await client.call('publish', { batches: null, records: [record], commit: null })
  expect(reply['offsets']).toEqual([{ topic: 't', partition: 0, offset: 0 }])
  expect(await client.errorOf('publish', { batches: [], commit: null })).toMatchObject({
    code: 'INVALID_REQUEST',
    field: 'batches',
  })
})
