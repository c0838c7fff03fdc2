// Protobuf in the registry: its text, errors and compatibility. test/compatibility/registry/ compares it with protoc.

import { describe, expect, it } from 'vitest'
import {
  canonicalText,
  incompatibilities,
  serializedDescriptor,
} from '../../../../../broker/core/schemas/worker/registry/formats.ts'
import { sourceOf } from '../../../../support/broker/core/schemas/source.ts'

const proto3 = (body: string): string => `syntax = "proto3"; ${body}`
const message = (body: string): string => proto3(`message M { ${body} }`)
const canonical = (text: string, references = {}, normalize = false): string =>
  canonicalText(sourceOf('PROTOBUF', text, references), normalize)
const serialized = (text: string): string => serializedDescriptor(sourceOf('PROTOBUF', text))

describe('the canonical text of Protobuf', () => {
  it('is the same for text and descriptors, with built-in and undeclared options', () => {
    const text = proto3(`package a; import "confluent/meta.proto"; // comment
      message M { .a.M m = 2 [(other) = {x:-1}, (confluent.field_meta).tags = 'PII']; map<string,M> n = 1; message N {} }`)
    const expected = `syntax = "proto3";
package a;

import "confluent/meta.proto";

message M {
  M m = 2 [(confluent.field_meta) = { tags: "PII" }, (other) = { x: -1 }];
  map<string, M> n = 1;
  message N {
  }
}
`
    for (const form of [text, serialized(text), expected]) expect(canonical(form)).toBe(expected)
  })

  it('sorts fields to normalize, and keeps the indexes of messages', () => {
    const text = message('map<int32, M> b = 2; message Z {} message A {} map<int32, M> a = 1;')
    expect(canonical(text, {}, true)).toBe(
      canonical(message('map<int32, M> a = 1; message Z {} message A {} map<int32, M> b = 2;')),
    )
  })

  it('writes a declared entry message as a map, unless Java would then count differently', () => {
    const entry =
      'repeated AEntry a = 1; message AEntry { option map_entry = true; string key = 1; M value = 2; }'
    expect(canonical(message(entry))).toBe(canonical(message('map<string, M> a = 1;')))
    expect(canonical(message(`${entry} message N {}`))).toContain('message AEntry')
    expect(canonical(message(`${entry} message N {}`), {}, true)).not.toContain('message AEntry')
  })

  it('uses a reference only if it is imported', () => {
    const references = { 'n.proto': proto3('message N {}') }
    expect(canonical(`${message('N n = 1;')} import "n.proto";`, references)).toContain('N n = 1;')
    expect(() => canonical(message('N n = 1;'), references)).toThrow(
      'M.n: the type N is not defined: import "n.proto"',
    )
  })

  it.each([
    [`${proto3('message M {')}\n  int32 a = 1 }`, 'line 2, column 15: expected ";", but found "}"'],
    [proto3('/* open'), 'a comment is not closed'],
    ['message M { int32 a = 1; }', 'a field of proto2 needs a label'],
    ['notadescriptor', 'neither .proto text nor a base64 descriptor'],
    [proto3('import "x.proto";'), 'the import "x.proto" is not resolved'],
    [proto3('option java_package = 1;'), 'the option java_package is invalid'],
    [proto3('enum E { A = 1; }'), 'E: the first value of an enum must be 0'],
    [proto3('enum E { A = 0; B = 0; }'), 'the number 0 is used by both A and B'],
    [message('int32 a = 1; bool b = 1;'), 'M: the number 1 is used by both a and b'],
    [message('int32 a = 1; bool a = 2;'), 'M.a is defined twice'],
    [message('reserved 1 to 5; int32 a = 3;'), 'both a reserved range and a'],
    [message('reserved "a"; int32 a = 3;'), 'the name a is reserved'],
    [message('int32 a = 0;'), 'must have one from 1 to 536870911'],
    [message('required int32 a = 1;'), 'proto3 has no required fields'],
    [message('map<double, M> a = 1;'), 'the key of a map must be'],
    [message('oneof o {}'), 'the oneof o has no fields'],
    [
      'message M { optional uint32 a = 1 [default = -1]; }',
      'M.a: the default -1 is not of the type uint32',
    ],
    ['message M {} extend M { optional M m = 1; }', 'M has no extension range with the number 1'],
    [proto3('message M {'.repeat(5000)), 'messageDepthMax'],
    [proto3(`message ${'M'.repeat(600)} {}`), 'nameLengthMax'],
  ])('rejects invalid schema %#', (text, error) => {
    expect(() => canonical(text)).toThrow(error)
  })
})

describe('the compatibility of Protobuf', () => {
  it.each<[writer: string, reader: string, reason?: string]>([
    ['int32 a = 1; string b = 2;', 'bool c = 1; M d = 3;'],
    ['string a = 1;', 'repeated bytes a = 1;'],
    ['int32 a = 1;', 'enum E { Z = 0; } E a = 1;'],
    ['int32 a = 1;', 'oneof o { int32 a = 1; int32 b = 2; }'],
    ['map<int32, M> a = 1;', 'map<int64, M> b = 1;'],
    [
      'int32 a = 1;',
      'sint32 a = 1;',
      "At M.a (field 1), the writer's int32 cannot be read as sint32",
    ],
    ['map<int32, M> a = 1;', 'map<int32, bool> a = 1;', "the writer's M cannot be read as bool"],
    [
      'optional int32 a = 1;',
      'repeated int32 a = 1;',
      'optional in the writer, but repeated in the reader',
    ],
    ['message N {}', '', "At M.N, the writer's message is missing"],
    [
      'oneof o { M a = 1; M b = 2; }',
      'oneof o { M a = 1; }',
      "the field of the writer's oneof o is missing",
    ],
    ['M a = 1; M b = 2;', 'oneof o { M a = 1; M b = 2; }', 'the writer can set both a and b'],
  ])('from { %s } to { %s }', (writer, reader, reason) => {
    const reasons = incompatibilities(
      sourceOf('PROTOBUF', message(reader)),
      sourceOf('PROTOBUF', message(writer)),
    )
    expect(reasons).toEqual(reason === undefined ? [] : [expect.stringContaining(reason)])
  })

  it('compares the messages of references, and required fields', () => {
    const version = (body: string) =>
      sourceOf('PROTOBUF', `${message('N n = 1;')} import "n.proto";`, {
        'n.proto': `message N { ${body} }`,
      })
    expect(incompatibilities(version('optional N a = 1;'), version(''))).toEqual([])
    expect(incompatibilities(version('required N a = 1;'), version('')).join()).toContain(
      'make it optional',
    )
    expect(incompatibilities(version(''), version('required N a = 1;')).join()).toContain('keep it')
  })
})
