// Keys, values and headers that are not UTF-8 are never decoded lossily.

import { inspect } from 'node:util'
import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { type Client, fromCloudEvent, type ReadOptions, topic } from '../../../client/index.ts'
import { decodeUtf8 } from '../../../client/reader/decoder.ts'
import { useMemoryBroker } from '../memory-broker.ts'
import { collectWarnings } from '../warnings.ts'

const { client: newClient } = useMemoryBroker()
const long = Uint8Array.of(0, 0, 0, 0, 0, 0, 0, 132)

type Options = Pick<ReadOptions, 'as' | 'keyAs'>
interface Read {
  readonly key: unknown
  readonly value: unknown
  header(name: string): string | undefined
}
type Open = (client: Client, topics: string, o: Options) => AsyncIterable<Read>

const start = { autoOffsetReset: 'earliest' } as const
const kinds: Readonly<Record<string, Open>> = {
  reader: (client, topics, o) => client.read(topics, { from: 'beginning', ...(o as object) }),
  consumer: (client, topics, o) => client.consumer({ groupId: 'g', topics, ...start, ...o }),
  queue: (client, topics, o) =>
    client.queue({ group: 'g', topics, deadLetter: false, ...start, ...o }),
}

async function first<R>(records: AsyncIterable<R>): Promise<R> {
  for await (const record of records) return record
  throw new Error('no record')
}

describe.each(Object.entries(kinds))('a %s', (kind, open) => {
  it.each([
    ['JSON', 't', { as: 'json' }, { n: 1 }],
    ['text', 't', {}, '{"n":1}'],
    ['a typed topic', topic('t'), {}, { n: 1 }],
  ] as const)('returns keys as bytes with values of %s', async (_, from, o, value) => {
    const client = await newClient()
    await client.producer().send('t', { key: 'a', value: { n: 1 } })
    const record = await first(open(client, from as string, { ...o, keyAs: 'bytes' }))
    expect([record.key, record.value]).toEqual([Uint8Array.of(97), value])
  })

  it('keeps bytes where it expected text: they can be logged and forwarded, but not converted', async () => {
    const warnings = collectWarnings()
    const client = await newClient()
    const name = `binary-${kind}`
    await client.producer().send(name, { key: long, value: long, headers: { [name]: long } })
    const record = await first(open(client, name, {}))
    expect(inspect(record)).toContain('132')
    expect(JSON.stringify({ ...record })).toContain('132')
    const [key, value, header] = [record.key, record.value, record.header(name)] as string[]
    for (const part of [key, value, header]) expect(() => `${part}`).toThrow('is not UTF-8 text')
    expect(warnings).toHaveLength(3)
    expect(warnings[0]).toContain("keyAs: 'bytes'")
    await client
      .producer()
      .send('copy', { key: key ?? '', value: value ?? '', headers: { h: header ?? '' } })
    const copy = await first(client.read('copy', { from: 'beginning', as: 'bytes' }))
    expect([copy.key, copy.value, copy.headers]).toEqual([long, long, [['h', long]]])
  })

  it('lets a Map count by binary keys', async () => {
    collectWarnings()
    const client = await newClient()
    for (const last of [132, 133, 132, 132])
      await client.producer().send('counted', { key: Uint8Array.of(0, last), value: '' })
    const counts = new Map<unknown, number>()
    let left = 4
    for await (const { key } of open(client, 'counted', {})) {
      counts.set(key, (counts.get(key) ?? 0) + 1)
      if (--left === 0) break
    }
    expect([...counts.values()]).toEqual([3, 1])
  })

  it('keeps the byte order mark of a key, but not that of a header', async () => {
    const client = await newClient()
    await client.producer().send('t', { key: '\uFEFFk', value: '', headers: { h: '\uFEFFh' } })
    const record = await first(open(client, 't', {}))
    expect([record.key, record.header('h')]).toEqual(['\uFEFFk', 'h'])
  })

  it('rejects JSON that is not UTF-8', async () => {
    const client = await newClient()
    await client.producer().send('t', { value: Uint8Array.of(34, 0xe9, 34) })
    await expect(first(open(client, 't', { as: 'json' }))).rejects.toThrow('cannot be decoded')
  })
})

it('returns text exactly for valid UTF-8, replacement characters and byte order marks included', async () => {
  const pieces = fc.constantFrom(
    [0xef, 0xbf, 0xbd],
    [0xef, 0xbb, 0xbf],
    [0xf0, 0x9f, 0x98],
    [97],
    [0x80],
  )
  const strict = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })
  await fc.assert(
    fc.property(fc.array(pieces, { maxLength: 5 }), parts => {
      const bytes = Uint8Array.from(parts.flat())
      const text = decodeUtf8(bytes)
      if (text === undefined) expect(() => strict.decode(bytes)).toThrow()
      else expect(text).toBe(strict.decode(bytes))
    }),
  )
})

it('does not corrupt the text of a CloudEvent', () => {
  const header = (name: string, text: string) => [name, Buffer.from(text, 'latin1')] as const
  const event = ['specversion', 'id', 'source', 'type'].map(name => header(`ce_${name}`, '1.0'))
  const value = Uint8Array.of(34, 0xe9, 34)
  const withHeader = (name: string, text: string) =>
    fromCloudEvent({ value, headers: [...event, header(name, text)] })
  expect(withHeader('content-type', 'text/plain; charset=iso-8859-1')?.data).toEqual(value)
  expect(() => withHeader('content-type', 'application/json')).toThrow('invalid JSON')
  expect(() => withHeader('ce_subject', 'é')).toThrow('header ce_subject is not UTF-8')
})
