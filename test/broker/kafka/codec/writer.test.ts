// The writer at chunk boundaries.

import { describe, expect, it } from 'vitest'
import { KafkaReader } from '../../../../wire/kafka/codec/reader.ts'
import { KafkaWriter } from '../../../../wire/kafka/codec/writer.ts'

describe('the writer', () => {
  it('writes numbers correctly across chunk boundaries', () => {
    for (const value of [1, 300]) {
      const writer = new KafkaWriter(0, true)
      const count = 200_000
      for (let i = 0; i < count; i++) writer.uvarint(value)
      const reader = new KafkaReader(Buffer.concat(writer.chunks()), 0, true)
      let same = 0
      for (let i = 0; i < count; i++) if (reader.uvarint() === value) same++
      expect(same).toBe(count)
    }
  })

  it('writes strings of any length and characters like TextEncoder', () => {
    const texts = [
      '',
      'plain',
      'x'.repeat(64),
      'x'.repeat(65),
      '\x00\x7f',
      '\x80',
      'größe',
      '日本',
      '😀',
      '\ud800',
    ]
    for (const flexible of [false, true])
      for (const text of texts.flatMap(each => [each, each.repeat(70)])) {
        const writer = new KafkaWriter(0, flexible)
        // The string ends at or beyond the chunk boundary.
        writer.raw(new Uint8Array(4095 - (text.length % 7)))
        writer.string(text)
        const reader = new KafkaReader(Buffer.concat(writer.chunks()), 0, flexible)
        reader.take(4095 - (text.length % 7))
        expect(reader.string()).toBe(new TextDecoder().decode(new TextEncoder().encode(text)))
        expect(reader.remaining).toBe(0)
      }
  })
})
