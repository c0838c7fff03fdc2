// The size of a batch's records is bounded without decompressing it, closely enough that ordinary batches are not
// decoded before their ack.

import { gzipSync } from 'node:zlib'
import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { kafkaBatch } from '../../../../broker/core/batches/convert.ts'
import { declaredRawBytes } from '../../../../broker/core/batches/large-body.ts'
import { wrapInPlace } from '../../../../broker/core/batches/stored-batch.ts'
import { type KafkaCodec, kafkaCodecs, wrapperBytes } from '../../../../wire/kafka/kafka-batch.ts'
import { lz4Block, lz4Frame } from '../../../support/broker/core/batches/encoders.ts'
import { testSeed } from '../../../support/seed.ts'

function declared(codec: KafkaCodec, body: Uint8Array): number {
  const attributes = kafkaCodecs.indexOf(codec)
  const batch = kafkaBatch(body, {
    attributes,
    span: 1,
    count: 1,
    baseTimestamp: 0,
    maxTimestamp: 0,
  })
  const memory = Buffer.concat([Buffer.alloc(wrapperBytes), batch])
  return declaredRawBytes(wrapInPlace(memory, wrapperBytes, batch.length))
}

const raw = Buffer.alloc(2 << 20, 'x')
const member = gzipSync(raw)

it('is exact for one gzip member', () => {
  expect(declared('gzip', member)).toBe(raw.length)
})

it.each([
  ['a second member', gzipSync('x'.repeat(5000))],
  ['padding', Buffer.alloc(8)],
])('covers a gzip member that is followed by %s', (_, rest) => {
  expect(declared('gzip', Buffer.concat([member, rest]))).toBeGreaterThanOrEqual(raw.length)
})

it('is exact for an LZ4 frame that declares blocks of 4 MiB', async () => {
  const lengths = fc.tuple(fc.integer({ min: 0, max: 600 }), fc.integer({ min: 4, max: 600 }))
  const property = fc.property(
    fc.array(lengths),
    fc.integer({ min: 0, max: 14 }),
    (pairs, last) => {
      const all = [[5000, 4], ...pairs] as const
      const sequences = all.map(([literals, length]) => ({
        literals: Buffer.alloc(literals),
        distance: 1,
        length,
      }))
      const frame = lz4Frame([lz4Block(sequences, Buffer.alloc(last))])
      expect(declared('lz4', frame)).toBe(
        all.flat().reduce<number>((sum, bytes) => sum + bytes, last),
      )
    },
  )
  await fc.assert(property, { seed: testSeed })
})
