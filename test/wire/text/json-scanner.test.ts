import {
  array,
  assert,
  constantFrom,
  integer,
  jsonValue,
  oneof,
  property,
  string,
  tuple,
} from 'fast-check'
import { describe, expect, it } from 'vitest'
import { findJsonError, type JsonMember, JsonScanner } from '../../../wire/text/json-scanner.ts'
import { minifyJson } from '../../../wire/text/json-text.ts'

/** The error position and the number of yields. */
function check(text: string): { readonly fault: number | undefined; readonly pauses: number } {
  const steps = findJsonError(Buffer.from(text))
  for (let pauses = 0; ; pauses++) {
    const step = steps.next()
    if (step.done === true) return { fault: step.value, pauses }
  }
}

function isJson(text: string): boolean {
  try {
    JSON.parse(text)
    return true
  } catch {
    return false
  }
}

const runs = { numRuns: 10_000, seed: 123 }
const pieces = constantFrom('{', '}', '[', ']', ',', ':', '"', '"a"', '"é"', '\\', '\\u00e9', '\\u00', '\\x', '0', '01', '-', '-1.5e+3', '1.', '.5', 'e', 'E-', '+', 'true', 'fals', 'nul', 'null', ' ', '\n', '\t', '\u00a0', '\u0001', '\u007f') // biome-ignore format: one list
const valid = tuple(jsonValue({ stringUnit: 'binary' }), constantFrom('', ' ', '\t\r')).map(
  ([value, indent]) => JSON.stringify(value, null, indent),
)
/** Valid JSON in which a piece replaces up to two characters. */
const damaged = tuple(valid, integer({ min: 0 }), integer({ min: 0, max: 2 }), pieces).map(
  ([text, number, removed, piece]) => {
    const at = number % text.length
    return (text.slice(0, at) + piece + text.slice(at + removed)).toWellFormed()
  },
)
const texts = oneof(
  array(pieces, { maxLength: 12 }).map(parts => parts.join('')),
  string(),
  valid,
  damaged,
)

describe('findJsonError', () => {
  it('accepts exactly what JSON.parse accepts', async () => {
    await assert(
      property(texts, text => (check(text).fault === undefined) === isJson(text)),
      runs,
    )
  })

  it.each([
    ['{"a":1,}', 7],
    ['[1 2]', 3],
    ['{"a"', 4],
    ['', 0],
    ['[1.]', 2],
    ['["é😀","\\x"]', 7],
  ])('finds the first invalid token of %j at character %i', (text, fault) => {
    expect(check(text).fault).toBe(fault)
  })

  it('yields during a long input', () => {
    expect(check(`[${'1,'.repeat(100_000)}1]`)).toEqual({ fault: undefined, pauses: 12 })
    expect(check('['.repeat(100_000)).fault).toBe(100_000)
  })
})

describe('JsonScanner', () => {
  function scan(bytes: Buffer, to: number, stepBytes: number) {
    const members: JsonMember[] = []
    const scanner = new JsonScanner(bytes, 0, to, member => members.push(member))
    while (!scanner.step(stepBytes)) continue
    return { members, at: scanner.at, isValid: scanner.isValid }
  }

  it('gives the same result wherever it pauses, and whatever follows its range', async () => {
    await assert(
      property(texts, integer({ min: 0 }), integer({ min: 1, max: 9 }), (text, cut, stepBytes) => {
        const bytes = Buffer.from(text)
        const to = cut % (bytes.length + 1)
        expect(scan(bytes, to, stepBytes)).toEqual(scan(bytes.subarray(0, to), to, 1 << 20))
      }),
      runs,
    )
  })

  it('reports the members that JSON.parse finds', async () => {
    await assert(
      property(valid, text => {
        const bytes = Buffer.from(text)
        const found = scan(bytes, bytes.length, 7).members.map((member, index) => {
          const name = bytes.toString('utf8', member.nameFrom, member.nameTo)
          const source = bytes.toString('utf8', member.from, member.to)
          expect(member.hasWhitespace).toBe(minifyJson(source) !== source)
          expect(member.hasEscape).toBe(source.includes('\\'))
          return [name === '' ? String(index) : JSON.parse(name), JSON.parse(source)] as unknown
        })
        const value = JSON.parse(text) as unknown
        expect(found).toEqual(typeof value === 'object' ? Object.entries(value ?? {}) : [])
      }),
      runs,
    )
  })
})
