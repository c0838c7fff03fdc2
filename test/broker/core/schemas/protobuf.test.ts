// The JSON forms of Protobuf in docs/reference/schemas.md, from `.proto` text. test/compatibility/kafka/schemas.ts
// covers descriptors.

import { BinaryWriter, WireType } from '@bufbuild/protobuf/wire'
import { describe, expect, it } from 'vitest'
import { compileProtobuf } from '../../../../broker/core/schemas/worker/protobuf.ts'
import { long, toJson } from '../../../support/broker/core/schemas/decode.ts'

type Value = bigint | number | string | Uint8Array

/** Encodes varint and length-delimited fields. */
function message(...fields: (readonly [number, Value])[]): Uint8Array {
  const writer = new BinaryWriter()
  for (const [number, value] of fields)
    if (typeof value === 'bigint' || typeof value === 'number')
      writer.tag(number, WireType.Varint).int64(value)
    else writer.tag(number, WireType.LengthDelimited).bytes(Buffer.from(value))
  return writer.finish()
}

function decode(
  texts: readonly string[],
  payload: Iterable<number>,
  indexes: number[] = [],
): string {
  const files = texts.map(text => ({ name: '', text }))
  const prefix = [indexes.length, ...indexes].flatMap(long)
  return toJson(compileProtobuf({ type: 'PROTOBUF', files }), [...prefix, ...payload])
}

const proto3 = (body: string): string => `// comment\nsyntax = 'proto3'; package a.b; ${body}`
const fields = (body: string): string[] => [proto3(`message M { ${body} }`)]

describe('Protobuf', () => {
  it.each<[string, Iterable<number>, string]>([
    [
      'int64 a_b = 1; uint64 c = 2;',
      message([1, -(2n ** 63n)], [2, -1]),
      '{"a_b":"-9223372036854775808","c":"18446744073709551615"}',
    ],
    [
      'int64 a = 1; string b = 2; repeated bool c = 3; optional int32 d = 4; M e = 5;',
      [],
      '{"a":"0","b":"","c":[]}',
    ],
    [
      'optional int32 a = 1; oneof o { int32 b = 2; string c = 3; }',
      message([1, 0], [3, 'x'], [2, 0]),
      '{"a":0,"b":0}',
    ],
    [
      'enum E { A = 0; B = 1; } repeated E e = 1;',
      message([1, Uint8Array.of(1, 7)]),
      '{"e":["B",7]}',
    ],
    ['map<int64, bytes> m = 1;', message([1, message([1, 5], [2, 'a'])]), '{"m":{"5":"YQ=="}}'],
    ['float f = 1;', [13, 0xcd, 0xcc, 0xcc, 0x3d], '{"f":0.1}'],
    ['float f = 1;', [13, 0, 0, 0xc0, 0x7f], '{"f":"NaN"}'],
    [
      'google.protobuf.Timestamp t = 1;',
      message([1, message([1, 1], [2, 1])]),
      '{"t":"1970-01-01T00:00:01.000000001Z"}',
    ],
    [
      'google.protobuf.Timestamp t = 1;',
      message([1, message([1, 2n ** 60n])]),
      '{"t":{"seconds":"1152921504606846976","nanos":0}}',
    ],
    [
      '.google.protobuf.Int64Value w = 1;',
      message([1, message([1, 2n ** 62n])]),
      '{"w":"4611686018427387904"}',
    ],
    [
      'google.protobuf.Struct s = 1;',
      message([1, message([1, message([1, 'k'], [2, message([3, 'v'])])])]),
      '{"s":{"k":"v"}}',
    ],
    [
      'google.protobuf.Any a = 1; int32 n = 2;',
      message([1, message([1, 'x/a.b.M'], [2, message([2, 3])])]),
      '{"a":{"@type":"x/a.b.M","n":3},"n":0}',
    ],
    [
      'google.protobuf.Any a = 1;',
      message([1, message([1, 'x/Other'], [2, 'a'])]),
      '{"a":{"@type":"x/Other","value":"YQ=="}}',
    ],
    [
      'confluent.type.Decimal d = 1 [(confluent.field_meta) = { params: [{ key: "scale", value: "2" }] }];',
      message([1, message([1, Uint8Array.of(0xff, 0)], [3, 2])]),
      '{"d":"-2.56"}',
    ],
    ['google.type.DayOfWeek d = 1;', message([1, 7], [9, 'unknown field']), '{"d":"SUNDAY"}'],
  ])('writes { %s }', (body, payload, json) => {
    expect(decode(fields(body), payload)).toBe(json)
  })

  it('writes only the fields that are set in proto2, including groups and maps', () => {
    const text = `message M {
      required int32 a = 1; optional int32 b = 2 [default = 5];
      optional group G = 3 { optional int32 c = 1; }
      map<string, int32> m = 4;
    }`
    expect(decode([text], [8, 0, 27, 8, 2, 28])).toBe('{"a":0,"g":{"c":2},"m":{}}')
  })

  it('keeps unknown enum values and rejects invalid UTF-8 in proto2', () => {
    const text = 'message M { enum E { A = 1; } optional E e = 1; optional string s = 2; }'
    expect(decode([text], message([1, 7]))).toBe('{"e":7}')
    expect(() => decode([text], message([2, Uint8Array.of(0xff)]))).toThrow(/utf-?8/i)
  })

  it.each<[string, Iterable<number>]>([
    ['int32 f = 1;', message([1, ''])],
    ['string f = 1;', message([1, 0])],
    ['M f = 1;', message([1, 0])],
    ['map<string, int32> f = 1;', message([1, message([2, ''])])],
    ['M m = 1; bool f = 2;', message([1, message([2, ''])])],
    ['M f = 1; int32 n = 2;', [10, 1, 16, 16, 16, 1]],
    ['repeated fixed32 f = 1;', [10, 2, 1, 0, 16, 1]],
  ])('rejects data of another type for { %s }', (body, payload) => {
    expect(() => decode(fields(body), payload)).toThrow('the field f does not match its type')
  })

  it('follows the features of an edition', () => {
    const text = `edition = "2023"; option features.message_encoding = DELIMITED;
      message M { int32 a = 1; int32 b = 2 [features.field_presence = IMPLICIT]; M m = 3; }`
    expect(decode([text], [27, 8, 1, 28])).toBe('{"b":0,"m":{"a":1,"b":0}}')
  })

  it('resolves names from the innermost scope, also in references', () => {
    const reference = 'syntax = "proto3"; package a; message T { int32 outer = 1; }'
    const root = proto3(
      'import "t.proto"; message M { message T { int32 inner = 1; } T x = 1; a.T y = 2; }',
    )
    expect(decode([reference, root], message([1, ''], [2, '']))).toBe(
      '{"x":{"inner":0},"y":{"outer":0}}',
    )
  })

  it('selects a nested message whether or not the writer counts map entries', () => {
    const text = proto3(`enum E { Z = 0; } message A {}
      message B { message C { bool c = 1; } map<string, E> m = 1; message D { bool d = 1; } }`)
    const paths = [[0], [1, 0], [1, 1], [1, 2]]
    expect(paths.map(path => decode([text], [], path))).toEqual([
      '{}',
      '{"c":false}',
      '{"d":false}',
      '{"d":false}',
    ])
    for (const path of [[2], [-1], [1, 3], [0, 0, 0]])
      expect(() => decode([text], [], path)).toThrow('select no message')
  })

  it('selects by the data where serializers count map entries differently, or fails', () => {
    const text = proto3(`message E { map<string, string> m = 1;
      message Payment { int32 paid = 1; string card = 2; } message Refund { int32 refunded = 1; bool all = 2; } }`)
    expect(decode([text], message([2, 'x']), [0, 1])).toBe('{"paid":0,"card":"x"}')
    expect(decode([text], message([2, 1]), [0, 1])).toBe('{"refunded":0,"all":true}')
    expect(() => decode([text], message([1, 50]), [0, 1])).toThrow('Refund or Payment')
  })

  it.each([
    'message M { optional int32 a = 1; extensions 9; } extend M { optional string note = 9; }',
    'message M { optional int32 a = 1; extensions 9; extend M { optional M note = 9; } }',
    'syntax = "proto3"; message M { int32 a = 1; p.q.M m = 2; } package p . q;',
    '\ufeff/* " */ syntax = "proto3"; option go_package = "a//b; package c; map<a, b> c"; message M { int32 a = 1; }',
  ])('parses %s', text => {
    expect(decode([text], [8, 7])).toBe('{"a":7}')
  })

  it('reads a payload without message indexes as the first message, if it fits', () => {
    const files = [{ name: '', text: proto3('message M { string s = 1; int32 n = 2; }') }]
    const schema = compileProtobuf({ type: 'PROTOBUF', files })
    expect(toJson(schema, message([1, 'x'], [2, 7]))).toBe('{"s":"x","n":7}')
    expect(toJson(schema, [])).toBe('{"s":"","n":0}')
    expect(() => toJson(schema, message([1, 'abcd'], [3, 7]))).toThrow('select no message')
  })

  it('parses a map with comments', () => {
    const body = 'map /* a */ < string, // b\n a . b.M > m = 1;'
    expect(decode(fields(body), message([1, message([1, 'k'])]))).toBe('{"m":{"k":{"m":{}}}}')
  })

  it('uses the messages of a public import if the file has none', () => {
    const files = [
      { name: 'm.proto', text: proto3('message M { int32 a = 1; }') },
      { name: 'other.proto', text: proto3('message Other {}') },
      { name: '', text: proto3('import "other.proto"; import public "m.proto";') },
    ]
    expect(toJson(compileProtobuf({ type: 'PROTOBUF', files }), [0, 8, 1])).toBe('{"a":1}')
  })

  it('rejects deep recursion, truncated data and an undefined type', () => {
    let deep = message()
    for (let i = 0; i < 200; i++) deep = message([1, deep])
    expect(() => decode(fields('M m = 1;'), deep)).toThrow('recursion depth')
    expect(() => decode(fields('string s = 1;'), [10, 5, 1])).toThrow('premature EOF')
    expect(() => decode(fields('Missing m = 1;'), [])).toThrow('the type Missing is not defined')
  })
})
