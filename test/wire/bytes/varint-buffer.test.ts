import { expect, test } from 'vitest'
import { VarintReader, VarintWriter } from '../../../wire/bytes/varint-buffer.ts'

const boundaries = Array.from({ length: 53 }, (_, bits) => [
  2 ** bits - 1,
  2 ** bits,
  2 ** bits + 1,
])
const unsigned = [...boundaries.flat(), Number.MAX_SAFE_INTEGER]
const signed = unsigned.flatMap(value => (value === 0 ? [0] : [value, -value]))

test('values at each power of two survive a round trip', () => {
  const writer = new VarintWriter()
  for (const value of unsigned) writer.unsigned(value)
  writer.raw(Uint8Array.of(200, 1))
  for (const value of signed) writer.signed(value)
  const reader = new VarintReader(writer.bytes)
  expect(unsigned.map(() => reader.unsigned())).toEqual(unsigned)
  expect([...reader.raw(2)]).toEqual([200, 1])
  expect(signed.map(() => reader.signed())).toEqual(signed)
  expect(reader.isDone).toBe(true)
})

test('the encoding is LEB128, with zigzag for signed values', () => {
  const writer = new VarintWriter()
  writer.unsigned(300)
  for (const value of [0, -1, 1, -64, 64]) writer.signed(value)
  expect([...writer.bytes]).toEqual([0xac, 2, 0, 1, 2, 127, 0x80, 1])
})

test('values that would not survive, and truncated input, are rejected', () => {
  const writer = new VarintWriter()
  for (const value of [-1, 0.5, 2 ** 53, Number.NaN])
    expect(() => writer.unsigned(value)).toThrow(`got ${value}`)
  expect(() => writer.signed(-0.5)).toThrow('got -0.5')
  expect(() => new VarintReader(Uint8Array.of(128)).unsigned()).toThrow('truncated at byte 1')
  expect(() => new VarintReader(Uint8Array.of(1)).raw(2)).toThrow('truncated at byte 1')
})
