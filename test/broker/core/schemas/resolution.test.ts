// Reading a value with a newer version of its schema.

import avro from 'avsc'
import { describe, expect, it } from 'vitest'
import { compileAvro } from '../../../../broker/core/schemas/worker/avro.ts'
import { resolveAvro } from '../../../../broker/core/schemas/worker/avro-resolution.ts'
import { compileProtobuf } from '../../../../broker/core/schemas/worker/protobuf.ts'
import { resolverFor } from '../../../../broker/core/schemas/worker/resolver.ts'
import { toJson } from '../../../support/broker/core/schemas/decode.ts'

const record = (name: string, ...fields: object[]) => ({ type: 'record', name, fields })
const enumeration = (symbols: string[], rest = {}) => ({
  type: 'enum',
  name: 'E',
  symbols,
  ...rest,
})
const millis = { type: 'long', logicalType: 'timestamp-millis' }

function compile(schema: object) {
  const text = JSON.stringify(schema).replace('"LONG_MAX"', '9223372036854775807')
  return compileAvro({ type: 'AVRO', files: [{ name: '', text }] })
}

/** The writer has the field `a`, and `field` overrides the reader's. */
function readAvro(type: unknown, a: unknown, field: object): unknown {
  const schema = record('R', { name: 'a', type })
  const [writer, reader] = [compile(schema), compile(record('R', { name: 'a', type, ...field }))]
  const json = toJson(writer, avro.Type.forSchema(schema as avro.Schema).toBuffer({ a }))
  return JSON.parse(resolveAvro(writer.root, reader.root, true)?.(json) ?? '')
}

describe('Avro', () => {
  const item = record('Item', { name: 'n', type: 'int' })
  const renamed = record(
    'Item',
    { name: 'm', aliases: ['n'], type: 'double' },
    { name: 'ok', type: 'boolean', default: true },
  )

  it.each<[unknown, unknown, unknown, unknown]>([
    ['string', 'é', 'bytes', 'w6k='],
    ['bytes', Buffer.from('é'), 'string', 'é'],
    ['long', 1, millis, '1970-01-01T00:00:00.001Z'],
    [millis, 1, { ...millis, logicalType: 'timestamp-micros' }, '1970-01-01T00:00:00.001Z'],
    [enumeration(['A', 'B']), 'B', enumeration(['X', 'A'], { default: 'X' }), 'X'],
    [['null', 'int'], 1, ['null', 'string', 'long'], { long: 1 }],
    [['int', 'string'], 1, 'long', 1],
    [
      { type: 'array', items: item },
      [{ n: 1 }],
      { type: 'array', items: renamed },
      [{ n: 1, m: 1, ok: true }],
    ],
    [
      { type: 'map', values: ['null', item] },
      { k: { n: 1 }, l: null },
      { type: 'map', values: [renamed, 'null'] },
      { k: { n: 1, m: 1, ok: true }, l: null },
    ],
  ])('reads %j %j as %j', (writer, value, type, a) => {
    expect(readAvro(writer, value, { type })).toEqual({ a })
  })

  it.each<[unknown, unknown, unknown]>([
    ['long', 'LONG_MAX', '9223372036854775807'],
    [{ type: 'bytes', logicalType: 'decimal', precision: 4, scale: 2 }, '\u00ff', '-0.01'],
    [['null', 'string'], null, null],
    [['string', 'int'], 1, { int: 1 }],
    [renamed, { m: 2 }, { m: 2, ok: true }],
  ])('gives a new field of type %j the default %j', (type, value, b) => {
    expect(readAvro('int', 1, { name: 'b', type, default: value })).toEqual({ a: 1, b })
  })

  it.each<[unknown, unknown, object, string]>([
    ['int', 1, { name: 'b' }, 'b: the field is new and has no default'],
    ['int', 1, { name: 'b', default: 'x' }, 'its default is invalid'],
    ['long', 1, { type: 'int' }, 'long cannot be read as int'],
    [['null', 'int'], null, { type: 'int' }, 'null cannot be read as int'],
    [enumeration(['A', 'B']), 'B', { type: enumeration(['A']) }, 'neither the symbol "B"'],
  ])('rejects %j %j for %j', (type, value, field, error) => {
    expect(() => readAvro(type, value, field)).toThrow(error)
  })

  it('resolves recursive types, and only versions of one type', () => {
    const list = (name: string, ...fields: object[]) =>
      compile(record(name, { name: 'next', type: ['null', name] }, ...fields)).root
    const reader = list('b.L', { name: 'n', type: 'int', default: 0 })
    expect(resolveAvro(list('a.L'), reader, true)?.('{"next":{"next":null}}')).toBe(
      '{"next":{"next":null,"n":0},"n":0}',
    )
    expect(resolveAvro(list('a.L'), reader, false)).toBeUndefined()
    expect(resolveAvro(list('b.Other'), reader, true)).toBeUndefined()
  })
})

describe('Protobuf', () => {
  function read(from: string, bytes: number[], to: string): string | undefined {
    const compileText = (body: string) =>
      compileProtobuf({
        type: 'PROTOBUF',
        files: [{ name: '', text: `syntax = "proto3"; message M { ${body} }` }],
      })
    const [writer, payload] = [compileText(from), Buffer.of(0, ...bytes)]
    return resolverFor(writer, payload, compileText(to), true)?.convert(toJson(writer, payload))
  }

  it.each<[string, number[], string, string]>([
    [
      'int32 a = 1;',
      [8, 7],
      'int64 b = 1; bool c = 2; optional bool d = 3;',
      '{"a":7,"b":"7","c":false}',
    ],
    ['int32 a = 1; int32 b = 2;', [8, 7], 'int32 b = 1; int32 a = 2;', '{"a":0,"b":7}'],
    ['optional int32 a = 1;', [], 'int32 a = 1;', '{"a":0}'],
    [
      'repeated M m = 1;',
      [10, 0],
      'repeated M m = 1; string s = 2;',
      '{"m":[{"m":[],"s":""}],"s":""}',
    ],
    [
      'enum E { A = 0; B = 1; } repeated E e = 1;',
      [10, 3, 0, 1, 2],
      'enum E { X = 0; Z = 2; } repeated E e = 1;',
      '{"e":["X","B","Z"]}',
    ],
    [
      'string a = 1; string b = 2;',
      [10, 1, 48],
      'repeated string a = 1; repeated string b = 2;',
      '{"a":["0"],"b":[]}',
    ],
  ])('reads { %s } %j as { %s }', (from, bytes, to, json) => {
    expect(read(from, bytes, to)).toBe(json)
  })

  it.each<[string, number[], string, string]>([
    ['int32 a = 1;', [8, 7], 'sint32 a = 1;', 'int32 cannot be read as sint32'],
    ['int32 a = 1;', [8, 7], 'int32 a = 2;', 'another number'],
    ['int64 a = 1;', [8, 128, 128, 128, 128, 16], 'int32 a = 1;', '4294967296 does not fit int32'],
    ['repeated string a = 1;', [], 'string a = 1;', 'cannot be read as a single value'],
  ])('rejects { %s } %j for { %s }', (from, bytes, to, error) => {
    expect(() => read(from, bytes, to)).toThrow(error)
  })
})
