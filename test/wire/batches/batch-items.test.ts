import { expect, it } from 'vitest'
import { packBatchItems } from '../../../wire/batches/batch-items.ts'
import { type Frame, packField } from '../../../wire/frames/frame.ts'
import { edgeNumbers } from '../../support/fuzz/msgpack-generator.ts'
import { FuzzRandom } from '../../support/fuzz/random.ts'

const integers = [...edgeNumbers.filter(Number.isSafeInteger), 2 ** 40 + 7]
const lengths = [0, 1, 255, 256, 65_535, 65_536]

it.each([0, 1, 2, 15, 16, 300])('%i items are encoded exactly as msgpackr encodes them', count => {
  const random = new FuzzRandom(count)
  const number = (): number => random.pick(integers)
  const items = Array.from({ length: count }, (_, i): Frame => {
    if (random.oneIn(5)) return { gap: 'compacted', offset: number(), next: number() }
    const batch = new Uint8Array(random.pick(lengths)).fill(i)
    return { offset: number(), lsn: number(), timestamp: number(), batch }
  })
  const expected = Buffer.from(packField(items))
  expect(packBatchItems(items, Infinity).map(chunk => Buffer.compare(chunk, expected))).toEqual([0])
  const pieces = packBatchItems(items, 256)
  expect(Buffer.compare(Buffer.concat(pieces), expected)).toBe(0)
  for (const { batch } of items)
    if (batch instanceof Uint8Array) expect(pieces.includes(batch)).toBe(batch.length >= 256)
})
