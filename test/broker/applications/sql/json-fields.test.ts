// The engine's JSON scanner against JSON.parse, and its batch index against the full decoders.

import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { BatchIndex } from '../../../../broker/applications/sql/duckdb/batch-index.ts'
import { forms, JsonFields } from '../../../../broker/applications/sql/duckdb/json-fields.ts'
import { toKafka } from '../../../../broker/core/batches/convert.ts'
import { decodeBlocking } from '../../../../broker/core/batches/decode-blocking.ts'
import { wrapInPlace } from '../../../../broker/core/batches/stored-batch.ts'
import { compressBatch, encodeBatch } from '../../../../wire/batches/batch.ts'
import { wrapperBytes } from '../../../../wire/kafka/kafka-batch.ts'
import { testSeed } from '../../../support/seed.ts'

const names = ['a', 'b', 'é"']

function parsed(text: string): unknown[] | undefined {
  try {
    const object = JSON.parse(text)
    return text.trim().startsWith('{') ? names.map(name => object[name] ?? null) : undefined
  } catch {
    return undefined
  }
}

it('accepts the objects that JSON.parse accepts, and finds the same members', async () => {
  const fields = new JsonFields(names)
  const object = fc.dictionary(fc.constantFrom(...names, 'other'), fc.jsonValue({ maxDepth: 2 }))
  const piece = fc.constantFrom(
    '',
    ...'{}[]",:\\u0-.e+ \n\tx'.split(''),
    '"a":1,',
    '"\\u0062":[{}],',
    'null',
  )
  const edits = fc.array(fc.tuple(fc.nat(), fc.nat(1), piece), { maxLength: 2 })
  const outcomes = new Set<boolean>()
  const property = fc.property(object, fc.nat(1), edits, piece, (value, indent, changes, after) => {
    let text = JSON.stringify(value, null, indent)
    // Fills the member cache with the names that the changes then alter.
    expect(fields.parse(Buffer.from(text), 0, Buffer.byteLength(text))).toBe(true)
    for (const [position, removed, inserted] of changes) {
      const at = position % (text.length + 1)
      text = text.slice(0, at) + inserted + text.slice(at + removed)
    }
    // The bytes after the value belong to the next record.
    const bytes = Buffer.from(`{${text}${after}}`)
    const isObject = fields.parse(bytes, 1, 1 + Buffer.byteLength(text))
    const member = (i: number): unknown =>
      fields.forms[i] === forms.absent
        ? null
        : JSON.parse(bytes.toString('utf8', fields.from[i], fields.to[i]))
    expect(isObject ? names.map((_, i) => member(i)) : undefined).toEqual(parsed(text))
    outcomes.add(isObject)
  })
  await fc.assert(property, { seed: testSeed, numRuns: 1000 })
  expect(outcomes.size).toBe(2)
})

it('rejects invalid UTF-8, and takes any depth', () => {
  const fields = new JsonFields(names)
  const parse = (bytes: Buffer): boolean => fields.parse(bytes, 0, bytes.length)
  for (const text of ['{"x":["\xff"]}', '{"\xff":1}', '{"\xff":1}'])
    expect(parse(Buffer.from(text, 'latin1'))).toBe(false)
  expect(parse(Buffer.from(`{"a":${'['.repeat(1e5)}${']'.repeat(1e5)}}`))).toBe(true)
})

it('finds members with long names, and among hundreds', () => {
  const long = 'n'.repeat(100)
  const fields = new JsonFields([long, 'm299'])
  const members = Array.from({ length: 300 }, (_, i) => `"m${i}":${i}`).join()
  for (const name of [long, long, `${long.slice(1)}x`]) {
    const bytes = Buffer.from(`{"${name}":1,${members}}`)
    expect(fields.parse(bytes, 0, bytes.length)).toBe(true)
    expect(fields.forms[0]).toBe(name === long ? forms.integer : forms.absent)
    expect(bytes.toString('utf8', fields.from[1], fields.to[1])).toBe('299')
  }
})

it('indexes batches of both formats as the decoders read them', async () => {
  const bytes = fc.oneof(fc.uint8Array({ maxLength: 20 }), fc.constant(new Uint8Array(300)))
  const record = fc.record({
    key: fc.option(bytes),
    value: fc.option(bytes),
    timestamp: fc.nat(),
    headers: fc.array(fc.tuple(fc.constantFrom('h', 'h'.repeat(40)), bytes), { maxLength: 9 }),
  })
  const index = new BatchIndex()
  const slice = (at: number): Uint8Array | null => {
    const bytes = index.slice(at)
    return bytes && new Uint8Array(bytes)
  }
  const records = fc.array(record, { minLength: 1, maxLength: 20 })
  const property = fc.property(records, fc.boolean(), async (input, isSparse) => {
    const sparse = isSparse ? { offsetDeltas: input.map((_, i) => 200 * i) } : {}
    const native = encodeBatch(input, { now: 0, ...sparse })
    const kafka = await toKafka(native)
    const wrapped = Buffer.concat([Buffer.alloc(wrapperBytes), kafka])
    const gzip = await compressBatch(native, 'gzip')
    for (const batch of [native, gzip, wrapInPlace(wrapped, wrapperBytes, kafka.length)]) {
      expect(index.build(batch)).toBe(true)
      const indexed = Array.from({ length: index.count }, (_, i) => ({
        key: slice(4 * i),
        value: slice(4 * i + 2),
        timestamp: index.timestamps[i],
        offsetDelta: index.offsetDeltas[i],
      }))
      expect([...decodeBlocking(batch)]).toMatchObject(indexed)
      expect(index.build(batch.subarray(0, -1))).toBe(false)
    }
  })
  await fc.assert(property, { seed: testSeed, numRuns: 15 })
})
