// JSON Schema in the registry: its text, references and compatibility.

import { describe, expect, it } from 'vitest'
import {
  canonicalText,
  incompatibilities,
} from '../../../../../broker/core/schemas/worker/registry/formats.ts'
import { sourceOf } from '../../../../support/broker/core/schemas/source.ts'

const [string, integer, number] = ['string', 'integer', 'number'].map(type => ({ type })) as [
  object,
  object,
  object,
]
const open = (properties: object, more?: object): object => ({
  type: 'object',
  properties,
  ...more,
})
const closed = (properties: object, more?: object): object =>
  open(properties, { additionalProperties: false, ...more })
const canonical = (schema: unknown, references = {}, normalize = false): string =>
  canonicalText(sourceOf('JSON', schema, references), normalize)
const compare = (reader: unknown, writer: unknown): string[] =>
  incompatibilities(sourceOf('JSON', reader), sourceOf('JSON', writer))

describe('the canonical text of JSON Schema', () => {
  it('keeps digits, and the order of members unless it normalizes', () => {
    const text = '{ "title": "\\u00e9", "maximum": 18446744073709551615 }'
    expect(canonical(text)).toBe('{"title":"é","maximum":18446744073709551615}')
    expect(canonical(text, {}, true)).toBe('{"maximum":18446744073709551615,"title":"é"}')
  })

  it.each(['a.json', 'a.json#/$defs/b%20c', 'a.json#anchor', 'urn:a', '#/custom/0', '#'])(
    'resolves %s',
    $ref => {
      const references = { 'a.json': { $id: 'urn:a', $defs: { 'b c': { $anchor: 'anchor' } } } }
      const schema = { $id: 'https://example.com/root.json', items: { $ref }, custom: [{}] }
      expect(canonical(schema, references)).toBe(JSON.stringify(schema))
    },
  )

  it.each<[unknown, string]>([
    ['[]', 'must be an object or a boolean'],
    [
      open({ a: { type: 'text' } }),
      '#/properties/a/type: the value is "text", but must be one or several of',
    ],
    [{ required: true }, '#/required: the value is true, but must be an array of names'],
    [{ minLength: -1 }, 'an integer of at least 0'],
    [{ pattern: '(' }, 'a regular expression'],
    [{ $ref: 'other.json' }, 'add a reference named "other.json"'],
    [{ $ref: '#/constructor' }, 'points to no schema'],
    [{ $ref: '#/x', x: { type: 1 } }, '#/x/type'],
    [{ $ref: '#' }, 'leads only back to itself'],
    [`${'{"not":'.repeat(5000)}{}${'}'.repeat(5000)}`, 'schemaDepthMax'],
  ])('rejects invalid schema %#', (schema, message) => {
    expect(() => canonical(schema)).toThrow(message)
  })
})

describe('the compatibility of JSON Schema', () => {
  // The first of each pair accepts less.
  it.each<[narrow: unknown, wide: unknown, reason: string]>([
    [integer, number, 'At #/type'],
    [
      string,
      { type: ['null', 'string'] },
      'the writer allows null or string, but the reader only string',
    ],
    [
      { oneOf: [string, integer] },
      { oneOf: [{ type: 'null' }, number, string] },
      "no alternative for the writer's null",
    ],
    [
      { ...string, enum: ['a'] },
      { ...string, enum: ['b', 'a'] },
      'lacks the writer\'s values ["b"]',
    ],
    [{ ...string, maxLength: 5 }, string, 'At #/maxLength, the reader adds the constraint 5'],
    ['{"maximum":9007199254740992}', '{"maximum":9007199254740993}', 'At #/maximum'],
    [{ multipleOf: 0.3 }, { multipleOf: 0.1 }, 'At #/multipleOf'],
    [
      open({ a: string }),
      open({}),
      "At #/properties/a, the reader adds a property that the writer's open content",
    ],
    [closed({}), closed({ a: string }), "missing from the reader's closed content model"],
    [closed({}), open({}), 'At #/additionalProperties'],
    [open({ a: string }, { required: ['a'] }), open({ a: string }), 'the reader requires "a"'],
    [
      closed({ ab: integer }),
      closed({}, { patternProperties: { '^a': number } }),
      'At #/properties/ab/type',
    ],
    [{ items: [string], additionalItems: false }, { items: string }, 'At #/additionalItems'],
    [
      { dependencies: { a: ['b', 'c'] } },
      { dependentRequired: { a: ['b'] } },
      'also requires ["c"]',
    ],
    [{ not: number }, { not: integer }, 'At #/not'],
    [{ contains: integer }, { contains: number }, 'At #/contains/type'],
    [
      { propertyNames: { maxLength: 1 } },
      { propertyNames: { maxLength: 2 } },
      'At #/propertyNames/maxLength',
    ],
    [{ if: string, else: integer }, { if: string, else: number }, 'At #/else/type'],
  ])('can widen %j to %j, but not back', (narrow, wide, reason) => {
    expect(compare(wide, narrow)).toEqual([])
    expect(compare(narrow, wide)).toContainEqual(expect.stringContaining(reason))
  })

  it('lets a property with a default become required', () => {
    expect(
      compare(closed({ a: { ...string, default: '' } }, { required: ['a'] }), closed({})),
    ).toEqual([])
  })

  it('rejects a change whose effect is unknown', () => {
    expect(compare({ if: integer, else: string }, { if: number, else: string })).toEqual([
      'At #/if, the condition differs, and its effect is unknown: keep it.',
    ])
  })

  it('follows a dynamic reference to its default target', () => {
    const schema = (item: object): object => ({
      items: { $dynamicRef: '#item' },
      $defs: { item: { $dynamicAnchor: 'item', ...item } },
    })
    expect(compare(schema(number), schema(integer))).toEqual([])
    expect(compare(schema(integer), schema(number))).toHaveLength(1)
  })

  it('does not keep a verdict that assumed a recursive type to be compatible', () => {
    const $defs = (leaf: object): object => ({
      a: open({ b: { $ref: '#/$defs/b' }, leaf }),
      b: open({ a: { $ref: '#/$defs/a' } }),
    })
    const schema = (leaf: object, x: object): object =>
      open({ x, y: { $ref: '#/$defs/b' } }, { $defs: $defs(leaf) })
    const a = { $ref: '#/$defs/a' }
    expect(compare(schema(integer, { anyOf: [a, true] }), schema(number, a))).toEqual([
      expect.stringContaining('At #/properties/y/properties/a/properties/leaf/type'),
    ])
  })
})
