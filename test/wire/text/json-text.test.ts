// JSON helpers that preserve the digits of the source text.

import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { indentJson, memberSource } from '../../../wire/text/json-text.ts'

const digits = ['12345678901234567890', '1.0', '1e400', '-0', '0.1000']

describe('a member of a JSON object', () => {
  it.each(digits)('keeps the digits of %s', number => {
    expect(memberSource(` { "a" : "x" , "id" : ${number} } `, 'id')).toBe(number)
    expect(memberSource(`{"id":{"n": [ ${number} ]}}`, 'id')).toBe(`{"n":[${number}]}`)
  })

  it('is found by its name, not by the same text elsewhere, and the last one wins', () => {
    expect(memberSource('{"x":{"id":1},"y":"\\"id\\":2","\\u0069d":3,"id":4}', 'id')).toBe('4')
    expect(memberSource('{"x":{"id":1}}', 'id')).toBeUndefined()
  })

  it('is what JSON.parse finds', async () => {
    await fc.assert(
      fc.property(fc.dictionary(fc.string(), fc.jsonValue()), object => {
        for (const name of Object.keys(object))
          expect(JSON.parse(memberSource(JSON.stringify(object), name) ?? '')).toEqual(
            JSON.parse(JSON.stringify(object[name])),
          )
      }),
    )
  })
})

describe('indented JSON', () => {
  it('keeps every digit', () => {
    expect(indentJson(`[${digits.join(',')}]`, 1000)).toBe(`[\n  ${digits.join(',\n  ')}\n]`)
  })

  it('is otherwise what JSON.stringify writes', async () => {
    await fc.assert(
      fc.property(fc.jsonValue(), value => {
        const text = JSON.stringify(value)
        expect(indentJson(text, 1e6)).toBe(JSON.stringify(JSON.parse(text), null, 2))
      }),
      { numRuns: 50 },
    )
  })

  it('stays bounded for deep nesting', () => {
    expect(indentJson('['.repeat(100_000), 1000).length).toBeLessThan(4000)
  })
})
