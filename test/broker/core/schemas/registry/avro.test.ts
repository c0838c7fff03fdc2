// Avro in the registry: references, messages and limits. test/compatibility/registry/ compares the rules with Java's.

import { describe, expect, it } from 'vitest'
import {
  canonicalText,
  incompatibilities,
} from '../../../../../broker/core/schemas/worker/registry/formats.ts'
import { sourceOf } from '../../../../support/broker/core/schemas/source.ts'

const record = (name: string, ...fields: object[]): object => ({ type: 'record', name, fields })
const withField = (type: unknown, more?: object): object =>
  record('R', { name: 'f', type, ...more })
const canonical = (schema: unknown, references = {}, normalize = false): string =>
  canonicalText(sourceOf('AVRO', schema, references), normalize)
const compare = (reader: unknown, writer: unknown): string[] =>
  incompatibilities(sourceOf('AVRO', reader), sourceOf('AVRO', writer))

describe('the canonical text of Avro', () => {
  it('drops whitespace and comments, and keeps docs, properties and digits', () => {
    const text = `{ "fields": [ /* a */ { "default": 9223372036854775807, "type": { "type": "long" }, "name": "f" } ],
      "z": 1.0, "a": "//", "doc": "d", "name": "x.R", "type": "record" } // b`
    const start =
      '{"type":"record","name":"R","namespace":"x","doc":"d","fields":[{"name":"f","type":"long",'
    expect(canonical(text)).toBe(`${start}"default":9223372036854775807}],"z":1.0,"a":"//"}`)
    expect(canonical(text, {}, true)).toBe(
      `${start}"default":9223372036854775807}],"a":"//","z":1.0}`,
    )
  })

  it('keeps the types of references as names, and lets two of them share a definition', () => {
    const common = { name: 'c', type: { type: 'fixed', name: 'C', size: 1 } }
    const references = { A: record('A', common), B: record('B', common) }
    expect(canonical(['A', 'B', 'C'], references)).toBe('["A","B","C"]')
    expect(() => canonical('"A"', { ...references, C: { ...common.type, size: 2 } })).toThrow(
      'the reference C: the schema: the type C has two different definitions',
    )
  })

  it.each<[unknown, string]>([
    ['{"type":', 'the text is not JSON'],
    [withField('Missing'), 'R.f: the type "Missing" is not defined'],
    [
      withField('int', { default: 2 ** 31 }),
      "R.f: the default 2147483648 is not of the field's type, int",
    ],
    [withField('R', { default: {} }), 'R.f: the default {} is not'],
    [withField(['int', 'int']), 'R.f: the union has the branch int twice'],
    [record('R', { name: 'f', type: 'int' }, { name: 'f', type: 'int' }), 'the field f twice'],
    ['['.repeat(5000) + ']'.repeat(5000), 'schemaDepthMax'],
    [
      Array.from({ length: 200 }, (_, i) =>
        record(`R${i}`, { name: 'f', type: `R${(i + 1) % 200}` }),
      ),
      'typeDepthMax',
    ],
  ])('rejects invalid schema %#', (schema, message) => {
    expect(() => canonical(schema)).toThrow(message)
  })
})

describe('the compatibility of Avro', () => {
  it.each<[unknown, unknown, string]>([
    [
      withField('int'),
      record('R'),
      "At R.f, the reader's field is missing from the writer, and has no default",
    ],
    [
      withField({ type: 'array', items: 'int' }),
      withField({ type: 'array', items: 'long' }),
      "At R.f[], the writer's long cannot be read as int",
    ],
    [withField(['null', 'int']), withField('string'), "no branch for the writer's string"],
    [record('S'), record('x.R'), 'add the alias "x.R"'],
    [
      withField('int', { aliases: ['g'] }),
      record('R', { name: 'f', type: 'int' }, { name: 'g', type: 'int' }),
      'matches both f and g',
    ],
  ])('explains difference %#', (reader, writer, message) => {
    expect(compare(reader, writer)).toEqual([expect.stringContaining(message)])
  })
})
