// Decoding text in common file encodings.

import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { decodeLeniently, decodeText, Utf8Transcoder } from '../../../wire/text/text-input.ts'
import { savedAs } from '../../support/wire/text/saved-text.ts'

const text = '{"name":"Zoë 😀"}\n'

describe('text', () => {
  it.each(['utf8', 'utf8-bom', 'utf16le-bom', 'utf16be-bom'] as const)(
    'in %s is the same text',
    encoding => {
      expect(decodeText(savedAs(encoding, text), 'it')).toBe(text)
      expect(decodeLeniently(savedAs(encoding, text), 'it')).toBe(text)
    },
  )

  it('in a legacy code page is rejected with its line number and a conversion command', () => {
    const bytes = savedAs('windows-1252', 'plain\nZoë\n')
    expect(() => decodeText(bytes, 'names.txt')).toThrow('line 2 of names.txt is not UTF-8')
    try {
      decodeText(bytes, 'names.txt')
    } catch (error) {
      expect(error).toMatchObject({ hint: expect.stringContaining('iconv -f WINDOWS-1252') })
    }
  })

  it('in UTF-32, or in UTF-16 without a BOM, is rejected with the name of the encoding', () => {
    expect(() => decodeText(savedAs('utf32le-bom', text), 'it')).toThrow('UTF-32LE')
    expect(() => decodeText(savedAs('utf16le-bom', '{}').subarray(2), 'it')).toThrow('UTF-16')
  })
})

describe('a stream', () => {
  function through(bytes: Uint8Array, cuts: readonly number[]): Buffer {
    const stream = new Utf8Transcoder('it')
    const edges = [0, ...cuts.map(cut => Math.min(cut, bytes.length)).sort((a, b) => a - b)]
    const pieces = edges.map((from, i) => stream.push(bytes.subarray(from, edges[i + 1])))
    return Buffer.concat([...pieces.map(piece => piece.slice()), stream.end()])
  }

  it('gives the same text however it is chunked', async () => {
    const encodings = fc.constantFrom('utf8', 'utf8-bom', 'utf16le-bom', 'utf16be-bom')
    const texts = fc.string({ unit: 'grapheme' }).filter(each => !each.startsWith('\uFEFF'))
    await fc.assert(
      fc.property(encodings, texts, fc.array(fc.nat(60)), (encoding, of, cuts) => {
        expect(through(savedAs(encoding, of), cuts).toString()).toBe(of)
      }),
    )
  })

  it('without a BOM passes through unchanged', async () => {
    const isMarked = ([a, b]: Uint8Array): boolean =>
      (a === 0xff && b === 0xfe) || (a === 0xfe && b === 0xff) || (a === 0xef && b === 0xbb) || !a
    await fc.assert(
      fc.property(fc.uint8Array(), fc.array(fc.nat(60)), (bytes, cuts) => {
        fc.pre(!isMarked(bytes))
        expect(through(bytes, cuts)).toEqual(Buffer.from(bytes))
      }),
    )
  })

  it('that does not match its BOM is rejected', () => {
    const halfOfACharacter = Uint8Array.of(0xff, 0xfe, 0x41, 0, 0x42)
    expect(() => through(halfOfACharacter, [])).toThrow(
      'begins with the byte order mark of UTF-16LE',
    )
  })
})

it('passes on a short first line without waiting for more', () => {
  expect([...new Utf8Transcoder('stdin').push(Uint8Array.of(97, 10))]).toEqual([97, 10])
})
