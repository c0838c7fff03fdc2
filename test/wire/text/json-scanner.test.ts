import { array, assert, constantFrom, jsonValue, oneof, property, string } from 'fast-check'
import { describe, expect, it } from 'vitest'
import { findJsonError } from '../../../wire/text/json-check.ts'

/** The error position and the number of yields. */
function check(text: string): { readonly fault: number | undefined; readonly pauses: number } {
  const steps = findJsonError(text)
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

const pieces = constantFrom(
  '{',
  '}',
  '[',
  ']',
  ',',
  ':',
  '"',
  '"a"',
  '\\',
  '\\u00e9',
  '\\x',
  '0',
  '01',
  '-',
  '-1.5e+3',
  '1.',
  '.5',
  'true',
  'nul',
  'null',
  ' ',
  '\n',
  '\t',
  '\u00a0',
  '\u0001', // biome-ignore format: one list
)

describe('findJsonError', () => {
  it('accepts exactly what JSON.parse accepts', async () => {
    const made = array(pieces, { maxLength: 12 }).map(parts => parts.join(''))
    await assert(
      property(
        oneof(
          made,
          string(),
          jsonValue().map(value => JSON.stringify(value, null, 1)),
        ),
        text => {
          expect(check(text).fault === undefined).toBe(isJson(text))
        },
      ),
      { numRuns: 5000 },
    )
  })

  it('returns the position of the first invalid character', () => {
    expect(check('{"a":1,}').fault).toBe(7)
    expect(check('[1 2]').fault).toBe(3)
    expect(check('{"a"').fault).toBe(4)
    expect(check('').fault).toBe(0)
  })

  it('yields during a long input', () => {
    expect(check(`[${'1,'.repeat(100_000)}1]`)).toEqual({ fault: undefined, pauses: 12 })
    expect(check('['.repeat(100_000)).fault).toBe(100_000)
  })
})
