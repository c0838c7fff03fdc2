// CloudEvents round-trip as records, and match the examples in the Kafka protocol binding.

import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { ce, fromCloudEvent } from '../../client/index.ts'
import { useMemoryBroker } from './memory-broker.ts'

const { client } = useMemoryBroker()
const utf8 = new TextEncoder()

const recordOf = (headers: Readonly<Record<string, string>>, value: unknown) => ({
  value,
  headers: Object.entries(headers).map(([name, of]) => [name, utf8.encode(of)] as const),
})

/** The record as a reader would deliver it. */
function read({ headers, value }: ReturnType<typeof ce>) {
  return recordOf(
    Object.fromEntries(headers as readonly (readonly [string, string])[]),
    typeof value === 'string' ? utf8.encode(value) : value,
  )
}

describe('an event', () => {
  it('is encoded in binary mode', () => {
    const time = new Date('2026-01-31T12:00:00Z')
    const made = ce('order.placed', '/shop', { id: 1 }, { id: 'e1', time, subject: 'o1', key: 'k' })
    expect(made).toEqual({
      key: 'k',
      value: '{"id":1}',
      headers: [
        ['ce_specversion', '1.0'],
        ['ce_id', 'e1'],
        ['ce_source', '/shop'],
        ['ce_type', 'order.placed'],
        ['ce_time', '2026-01-31T12:00:00.000Z'],
        ['ce_subject', 'o1'],
        ['content-type', 'application/json'],
      ],
    })
  })

  it('round-trips with any data', async () => {
    const data = fc.oneof(
      fc.jsonValue({ maxDepth: 2 }).filter(value => typeof value !== 'string'),
      fc.string(),
      fc.uint8Array(),
      fc.constant(undefined),
    )
    const name = fc.stringMatching(/^x[a-z0-9]{0,10}$/)
    await fc.assert(
      fc.property(data, fc.dictionary(name, fc.string()), (given, extensions) => {
        const found = fromCloudEvent(read(ce('t', 's', given, { extensions })))
        // JSON has no negative zero.
        const expected: unknown = given instanceof Uint8Array ? given : plain(given)
        expect(found?.data).toEqual(expected)
        expect(found?.extensions).toEqual({ ...extensions })
        expect([found?.type, found?.source]).toEqual(['t', 's'])
      }),
    )
  })

  it('round-trips through a broker', async () => {
    const one = await client()
    await one.producer().send('events', ce('order.placed', '/shop', { id: 1 }))
    await one.producer().send('events', { value: 'no event' })
    const found: unknown[] = []
    for await (const record of one.read('events', { from: 'beginning', until: 'end', as: 'bytes' }))
      found.push(fromCloudEvent(record)?.data)
    expect(found).toEqual([{ id: 1 }, undefined])
    for await (const record of one.read('events', { from: 'beginning', until: 'end' })) {
      expect(fromCloudEvent(record)?.data).toEqual({ id: 1 })
      break
    }
  })

  it('keeps its content type without data, and omits unset attributes', () => {
    const extensions = { a: undefined, b: 1 } as never
    const { headers } = ce('t', 's', undefined, { datacontenttype: 'text/csv', extensions })
    const names = (headers as readonly (readonly [string, string])[]).map(([name]) => name)
    expect(names).toEqual(expect.arrayContaining(['content-type', 'ce_b']) as string[])
    expect(names).not.toContain('ce_a')
  })

  it('is rejected with the name of the invalid attribute', () => {
    expect(() => ce('t', 's', 1, { subject: 'a\u0000b' })).toThrow(
      'subject contains a control character',
    )
    expect(() => ce('t', 's', 1, { time: new Date('noon') })).toThrow('time must be a valid Date')
    expect(() => ce('t', 's', 1, { extensions: { a: {} } } as never)).toThrow('a must be a string')
    expect(() => ce('', '/shop')).toThrow('type must be a non-empty string')
    expect(() => ce('t', 's', 1, { extensions: { Trace: 'x' } })).toThrow('extension Trace')
    expect(() => ce('t', 's', 1, { extensions: { data: 'x' } })).toThrow('extension data')
    expect(() => ce('t', 's', { a: 1 }, { datacontenttype: 'text/plain' })).toThrow(
      'data of text/plain must be a string or bytes',
    )
  })
})

describe('a record from another producer', () => {
  const event = { specversion: '1.0', id: 'e1', source: '/s', type: 't' }
  const structured = { 'content-type': 'application/cloudevents+json; charset=UTF-8' }

  it('is read in structured mode, with data as JSON or as bytes', () => {
    const json = { ...event, time: '2018-04-05T03:56:24Z', comexampleothervalue: 5, data: [1] }
    expect(fromCloudEvent(recordOf(structured, utf8.encode(JSON.stringify(json))))).toEqual({
      ...event,
      time: new Date('2018-04-05T03:56:24Z'),
      extensions: { comexampleothervalue: '5' },
      data: [1],
    })
    const bytes = { ...event, datacontenttype: 'application/octet-stream', data_base64: 'AQID' }
    const found = fromCloudEvent(recordOf(structured, JSON.stringify(bytes)))
    expect(found?.data).toEqual(Uint8Array.of(1, 2, 3))
    // A reader with as: 'json' has decoded it already.
    expect(fromCloudEvent(recordOf(structured, json))?.data).toEqual([1])
  })

  it('keeps its data unchanged if there is no content type', () => {
    const binary = { ce_specversion: '1.0', ce_id: 'e1', ce_source: '/s', ce_type: 't' }
    for (const value of ['hello', '{"a":1}', utf8.encode('{'), Uint8Array.of(0, 255)])
      expect(fromCloudEvent(recordOf(binary, value))?.data).toEqual(value)
    const encoded = JSON.stringify({ ...event, data_base64: 'AQID' })
    expect(fromCloudEvent(recordOf(structured, encoded))?.data).toEqual(Uint8Array.of(1, 2, 3))
    // A JSON text sequence is not JSON.
    const sequence = { ...binary, 'content-type': 'application/json-seq' }
    expect(fromCloudEvent(recordOf(sequence, '1\n2'))?.data).toBe('1\n2')
  })

  it('is not an event without the headers', () => {
    expect(fromCloudEvent(recordOf({}, '{}'))).toBeUndefined()
    expect(fromCloudEvent(recordOf({ 'content-type': 'application/json' }, '{}'))).toBeUndefined()
  })

  it.each([
    ['not an object', structured, '[1]', 'must be a JSON object'],
    ['no JSON', structured, '{', 'invalid JSON'],
    ['no value', structured, null, 'must be a JSON object'],
    ['no id', structured, JSON.stringify({ ...event, id: undefined }), 'it has no id'],
    ['no base64', structured, JSON.stringify({ ...event, data_base64: '*' }), 'not base64'],
    [
      'base64 of another type',
      structured,
      JSON.stringify({ ...event, data_base64: 1 }),
      'not a string',
    ],
    ['a wrong time', structured, JSON.stringify({ ...event, time: 'noon' }), 'time noon'],
    ['no source', { ce_specversion: '1.0', ce_id: '1', ce_type: 't' }, '1', 'it has no source'],
  ])('is rejected for %s', (_, headers, value, message) => {
    const rejection = (): unknown => fromCloudEvent(recordOf(headers, value))
    expect(rejection).toThrow(message)
    expect(rejection).toThrow(expect.objectContaining({ code: 'INVALID_RECORD' }) as Error)
  })
})

function plain(value: unknown): unknown {
  return value === undefined || typeof value === 'string'
    ? value
    : (JSON.parse(JSON.stringify(value)) as unknown)
}
