// When the decoding of a delivery waits.

import { expect, it, onTestFinished, vi } from 'vitest'
import { systemClock } from '../../../client/base/clock.ts'
import { decoderOf } from '../../../client/reader/decoder.ts'
import { decodeDelivery } from '../../../client/reader/delivery-decoder.ts'
import type { PartitionFeed } from '../../../client/reader/partition-feed.ts'
import { type ReadOptions, readSettings } from '../../../client/reader/read-options.ts'
import { ReadPositions } from '../../../client/reader/read-positions.ts'
import { compressBatch, encodeBatch } from '../../../wire/index.ts'

const text = 'not JSON '.repeat(50)
const plain = encodeBatch([{ value: text }], { now: 1 })
const batches = [await compressBatch(plain, 'zstd'), plain, await compressBatch(plain, 'gzip')]
const source = { topic: 't', partition: 0 }

function decode(options: ReadOptions, clock = systemClock): ReturnType<typeof decodeDelivery> {
  const items = batches.map((batch, offset) => ({ offset, batch, timestamp: 1 }))
  return decodeDelivery(
    { cursor: 0 } as PartitionFeed,
    { items, next: 3, end: 3 },
    {
      clock,
      settings: readSettings(['t'], options),
      decoder: decoderOf('t', options),
      source: { ...source, snapshot: { positions: new ReadPositions([source], [0]), at: 0 } },
    },
  )
}

it('decodes small compressed batches without a promise', () => {
  expect(decode({})).toMatchObject({
    records: [0, 1, 2].map(offset => ({ offset, value: text })),
    next: 3,
    failure: undefined,
  })
})

it('yields to the event loop when deliveries without records have used up the time slice', async () => {
  const now = vi.spyOn(performance, 'now').mockReturnValue(1000)
  onTestFinished(() => now.mockRestore())
  const clock = { ...systemClock }
  const options = { as: 'json', onInvalid: 'skip' } as const
  expect(decode(options, clock)).toMatchObject({ records: [], next: 3 })
  now.mockReturnValue(2000)
  const decoding = decode(options, clock)
  expect(decoding).toBeInstanceOf(Promise)
  expect(await decoding).toMatchObject({ records: [], next: 3 })
})
