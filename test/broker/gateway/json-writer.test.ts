import {
  array,
  assert,
  constantFrom,
  jsonValue,
  maxSafeInteger,
  oneof,
  property,
  string,
  uint8Array,
} from 'fast-check'
import { expect, it } from 'vitest'
import { base64In, jsonBytes } from '../../../broker/core/batches/json-record.ts'
import { JsonWriter, valueText } from '../../../broker/gateway/http/json-writer.ts'

const runs = { numRuns: 3000, seed: 123 }
const texts = oneof(
  string({ unit: 'binary-ascii', maxLength: 700, size: 'max' }),
  string({ unit: 'binary' }),
  jsonValue({ stringUnit: 'binary' }).map(value => JSON.stringify(value, null, 1)),
  constantFrom('1\r\n', '\n[]', ' { "base64": "QQ=="}', '{"b\\u0061se64":""}', '{"base64":1}'),
)
const values = oneof(
  texts.map(text => Buffer.from(text)),
  uint8Array(),
  uint8Array({ min: 0x7e }).map(bytes => Buffer.of(0x22, ...bytes, 0x22)),
)

function isEmbeddable(text: string): boolean {
  try {
    return base64In(JSON.parse(text)) === undefined
  } catch {
    return false
  }
}

it('writes keys and values as JSON.stringify does, while its buffer grows', async () => {
  await assert(
    property(array(values), list => {
      const writer = new JsonWriter()
      for (const value of list) writer.bytes(value)
      expect(writer.toString()).toBe(list.map(each => JSON.stringify(jsonBytes(each))).join(''))
    }),
    runs,
  )
})

it('embeds on one line what JSON.parse accepts, unless it looks like encoded bytes', async () => {
  await assert(
    property(values, value => {
      const plain = jsonBytes(value)
      expect(valueText(value, true)).toBe(
        typeof plain === 'string' && isEmbeddable(plain)
          ? plain.replaceAll(/[\r\n]/g, ' ')
          : JSON.stringify(plain),
      )
    }),
    runs,
  )
})

it('writes the digits of any safe integer', async () => {
  const edges = constantFrom(0, 9, 10, 1e8, 1e9 - 1, 1e9, 1e9 + 1, 9e15 - 1)
  await assert(
    property(oneof(maxSafeInteger(), edges), value => {
      const writer = new JsonWriter()
      writer.integer(value)
      expect(writer.toString()).toBe(String(value))
    }),
    runs,
  )
})
