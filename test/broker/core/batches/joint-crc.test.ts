// One checksum over many batches must agree with the checksum of each.

import { expect, it } from 'vitest'
import { JointCrc } from '../../../../broker/core/batches/joint-crc.ts'
import { wrapInPlace } from '../../../../broker/core/batches/stored-batch.ts'
import { encodeBatch } from '../../../../wire/index.ts'
import { wrapperBytes } from '../../../../wire/kafka/kafka-batch.ts'
import { FuzzRandom } from '../../../support/fuzz/random.ts'
import { batchOf } from '../../../support/kafka/batches.ts'

interface Range {
  bytes: Uint8Array
  readonly batches: readonly (readonly [at: number, length: number])[]
}

/** Batches of both formats, with random framing before each. */
function rangeOf(random: FuzzRandom): Range {
  const parts: Uint8Array[] = []
  const batches: [number, number][] = []
  let at = 0
  for (let i = random.size(60); i >= 0; i--) {
    const framing = Uint8Array.from({ length: random.size(64) }, () => random.u32())
    const sent = batchOf({ count: 1 + random.size(100) })
    const batch = random.oneIn(2)
      ? encodeBatch([{ value: 'v'.repeat(random.size(4000)) }], { now: 1 })
      : wrapInPlace(Buffer.concat([Buffer.alloc(wrapperBytes), sent]), wrapperBytes, sent.length)
    parts.push(framing, batch)
    batches.push([at + framing.length, batch.length])
    at += framing.length + batch.length
  }
  return { bytes: Buffer.concat(parts), batches }
}

function verify(ranges: readonly Range[]): boolean {
  const crc = new JointCrc()
  for (const { batches, bytes } of ranges) {
    crc.addRange(bytes)
    for (const [at, length] of batches) crc.addBatch(at, length)
  }
  return crc.verify()
}

const faults: Readonly<Record<string, (batch: Uint8Array, random: FuzzRandom) => void>> = {
  'a flipped bit': (batch, random) => {
    const at = random.size(batch.length - 1)
    batch[at] = (batch[at] as number) ^ (1 << random.below(8))
  },
  'a zeroed batch': batch => batch.fill(0),
  'a zeroed body': batch => batch.fill(0, wrapperBytes),
}

it.each(Object.entries(faults))('accepts intact batches, and finds %s', (_, corrupt) => {
  const random = new FuzzRandom(75)
  const ranges = Array.from({ length: 60 }, () => rangeOf(random))
  const copies = ranges.map(({ bytes }) => Buffer.from(bytes))
  expect(verify(ranges)).toBe(true)
  expect(ranges.every(({ bytes }, i) => copies[i]?.equals(bytes))).toBe(true)
  for (let i = 0; i < 200; i++) {
    const range = random.pick(ranges)
    const { bytes } = range
    const [at, length] = random.pick(range.batches)
    range.bytes = Buffer.from(bytes)
    corrupt(range.bytes.subarray(at, at + length), random)
    expect(verify(ranges), `fault ${i}`).toBe(false)
    range.bytes = bytes
  }
})

it('rejects a range that was cut short, although the previous one has left the same bytes', () => {
  const range = rangeOf(new FuzzRandom(1))
  expect(verify([range])).toBe(true)
  expect(verify([{ ...range, bytes: range.bytes.subarray(0, -1) }])).toBe(false)
})
