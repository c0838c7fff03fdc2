import { constants, gzipSync } from 'node:zlib'
import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { OutputLimitError } from '../../../wire/kafka/decompress.ts'
import { gunzip } from '../../../wire/kafka/gunzip.ts'
import { testSeed } from '../../support/seed.ts'

/** Random parts with repetitions, so that there are matches of any length and distance. */
const content = fc
  .array(fc.tuple(fc.uint8Array({ maxLength: 300, size: 'max' }), fc.integer({ min: 1, max: 40 })))
  .map(parts => parts.flatMap(([bytes, count]) => Array<Uint8Array>(count).fill(bytes)))
  .map(parts => Buffer.concat([...parts, ...parts.slice(0, 2)]))
const options = fc.record({
  level: fc.integer({ min: 0, max: 9 }),
  memLevel: fc.constantFrom(1, 8),
  strategy: fc.constantFrom(constants.Z_DEFAULT_STRATEGY, constants.Z_FIXED, constants.Z_RLE),
})
const text = Buffer.from('to be or not to be, that is the question; '.repeat(3))

it('decompresses what zlib compresses', async () => {
  const property = fc.property(content, options, async (bytes, zlibOptions) => {
    expect(bytes.equals(await gunzip(gzipSync(bytes, zlibOptions), bytes.length))).toBe(true)
  })
  await fc.assert(property, { seed: testSeed })
})

it('skips the optional header fields, and joins members', async () => {
  const plain = gzipSync(text)
  const fields = Buffer.from(['\x02\x00ab', 'name\x00', 'comment\x00', 'cc'].join(''))
  const first = Buffer.concat([plain.subarray(0, 10), fields, plain.subarray(10)]).fill(30, 3, 4)
  const joined = await gunzip(Buffer.concat([first, plain]), 1000)
  expect(Buffer.from(joined)).toEqual(Buffer.concat([text, text]))
})

it('stops at the output limit', async () => {
  await expect(gunzip(gzipSync(text), text.length - 1)).rejects.toThrow(OutputLimitError)
})

it('rejects each truncation, and never returns other content for a flipped bit', async () => {
  const valid = gzipSync(text)
  const outcomeOf = (bytes: Uint8Array): Promise<unknown> =>
    gunzip(bytes, 1 << 20).then(
      result => text.equals(result),
      (error: { readonly code: string }) => error.code,
    )
  for (const [at, byte] of valid.entries()) {
    expect(await outcomeOf(valid.subarray(0, at))).toBe('BATCH_CORRUPT')
    for (let bit = 1; bit < 256; bit *= 2)
      expect([true, 'BATCH_CORRUPT']).toContain(await outcomeOf(valid.with(at, byte ^ bit)))
  }
})
