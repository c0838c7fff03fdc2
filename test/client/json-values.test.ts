// JSON values come back from each API of the SDK as they were written.

import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { z } from 'zod'
import { ce, fromCloudEvent, JsonNumber, jsonNull, topic } from '../../client/index.ts'
import { parseJson } from '../../wire/text/parse-json.ts'
import { httpUrl } from '../support/metrics-page.ts'
import { testSeed } from '../support/seed.ts'
import { useMemoryBroker } from './memory-broker.ts'

const { broker, client } = useMemoryBroker()

async function first<T>(items: AsyncIterable<T>): Promise<T> {
  for await (const item of items) return item
  throw new Error('there is no item')
}

/** The exact value of a JSON number, as its digits without trailing zeros and a power of ten. */
function decimalOf(text: string): string {
  const [, whole = '', fraction = '', power = '0'] =
    /^(-?\d+)(?:\.(\d+))?(?:e(.+))?$/i.exec(text) ?? []
  let [digits, exponent] = [BigInt(whole + fraction), Number(power) - fraction.length]
  for (; digits !== 0n && digits % 10n === 0n; exponent++) digits /= 10n
  return digits === 0n ? '0' : `${digits}e${exponent}`
}

describe('parseJson', () => {
  const numbers = fc.oneof(
    fc.stringMatching(/^-?(0|[1-9]\d{0,24})(\.\d{1,24})?([eE][-+]?\d{1,3})?$/),
    fc.double({ noNaN: true, noDefaultInfinity: true }).map(String),
    fc.bigInt(2n ** 53n - 9n, 2n ** 53n + 9n).map(String),
  )
  const places = fc.constantFrom(
    '%',
    ' %\n',
    '[%]',
    '[1,%]',
    '{"a":%}',
    '{"e": % ,"1e999":"\\" %"}',
  )

  it('returns a number if its digits survive, and otherwise the exact text', async () => {
    await fc.assert(
      fc.property(numbers, places, fc.nat(16), (number, place, indent) => {
        const parsed = parseJson(' '.repeat(indent) + place.replaceAll('%', number))
        const isScalar = typeof parsed === 'number' || parsed instanceof JsonNumber
        const found = isScalar
          ? parsed
          : Object.values(parsed as object).findLast(each => typeof each !== 'string')
        const double = Number(number)
        if (Number.isFinite(double) && decimalOf(String(double)) === decimalOf(number))
          expect(found).toBe(double)
        else expect([String(found), JSON.stringify(found)]).toEqual([number, number])
      }),
      { seed: testSeed, numRuns: 5000 },
    )
  })

  it('leaves strings alone, and rejects invalid JSON', () => {
    const text = '{"__proto__":1,"id":"a 12345678901234567890 b"}'
    expect(parseJson(text)).toStrictEqual(JSON.parse(text))
    expect(() => parseJson('[012345678901234567890]')).toThrow(SyntaxError)
  })
})

it('a JsonNumber converts, compares and serves as a key without rounding', () => {
  const [id, next, short] = parseJson(
    '[1234567890123456789,1234567890123456790,987654321987654321]',
  ) as [number, number, number]
  expect([BigInt(id), Number(id as unknown), `${id}`, id / 1e18]).toEqual([
    1234567890123456789n,
    Number(1234567890123456789n),
    '1234567890123456789',
    Number(1234567890123456789n) / 1e18,
  ])
  expect([short < id, id === next, new Set([id]).has(parseJson(`${id}`) as number)]).toEqual([
    true,
    false,
    true,
  ])
  expect([next > id, BigInt(parseJson(`-${id}`) as number)]).toEqual([true, -1234567890123456789n])
  expect(() => id + 1).toThrow(TypeError)
  expect((parseJson('0.10000000000000001') as number) + 1).toBe(1.1)
  expect([JsonNumber.from(5n), JsonNumber.from(BigInt(id))]).toEqual([5, id])
  expect(() => JsonNumber.from('1,2')).toThrow('not a JSON number')
})

describe.each(['1234567890123456789', '-0.12345678901234567891', '1e400'])(
  'the number %s',
  number => {
    const text = `{"id":${number}}`
    const loose = z.looseObject({ note: z.string().optional() })

    it('is exact in each API that reads', async () => {
      const one = await client()
      await one.admin().createTable('t')
      await one.table('t').put('k', text)
      await one.stream('s').create()
      await one.stream('s').append(text)
      await one.jobs(topic('j', { serialize: String, deserialize: String })).add(text, { id: 'a' })
      const jobs = one.jobs('j')
      const { value: listed } = await first(jobs.list('waiting'))
      const working = jobs.work(job => job.value)
      const members = { topics: 't', as: 'json', autoOffsetReset: 'earliest' } as const
      const event = ce('type', 'source', parseJson(text))
      await one.producer().send('e', event)
      const values = {
        listed,
        result: await jobs.result('a'),
        read: (await first(one.read('t', { until: 'end', as: 'json' }))).value,
        typed: (await first(one.read(topic('t'), { until: 'end' }))).value,
        schema: (await first(one.read(topic('t', loose), { until: 'end' }))).value,
        consumer: (await first(one.consumer({ ...members, groupId: 'g' }))).value,
        queue: (await first(one.queue({ ...members, group: 'q' }))).value,
        row: (await one.table('t', { as: 'json' }).get('k'))?.value,
        stream: (await first(one.stream('s', { as: 'json' }).read())).value,
        event: fromCloudEvent(await first(one.read('e', { until: 'end' })))?.data,
      }
      await jobs.close()
      await working
      for (const [api, value] of Object.entries(values))
        expect([api, JSON.stringify(value)]).toEqual([api, text])
    })

    it('is written back unchanged', async () => {
      const one = await client()
      const value = parseJson(text) as { note?: string }
      await one.admin().createTable('t')
      for (const name of [
        't',
        topic('t'),
        topic('t', loose),
        topic('t', loose, { store: 'input' }),
      ])
        await one.producer().send(name, { key: 'k', value })
      await one.table(topic('t', loose)).update('k', row => ({ ...row }))
      await one.table('t', { as: 'json' }).put('k', value)
      const stored: unknown[] = []
      for await (const record of one.read('t', { until: 'end' })) stored.push(record.value)
      expect(stored).toEqual(Array(6).fill(text))
    })
  },
)

it('a schema gets a printed double as a number, and never a rounded id', () => {
  const decode = (id: z.ZodType, text: string): unknown =>
    topic('t', z.object({ id })).deserialize(Buffer.from(`{"id":${text}}`)).id
  expect(decode(z.number(), '21.300000000000001')).toBe(21.3)
  expect(decode(z.coerce.bigint(), '1234567890123456789')).toBe(1234567890123456789n)
  expect(decode(z.coerce.string(), '1234567890123456789')).toBe('1234567890123456789')
  for (const text of ['1234567890123456789', '0.12345678901234567891'])
    expect(() => decode(z.number(), text)).toThrow('value.id')
})

describe('a stored JSON null', () => {
  it('differs from a tombstone, also after it is forwarded', async () => {
    const one = await client()
    await one.admin().createTable('t')
    await one.table('t', { as: 'json' }).put('kept', null)
    await one.table('t').delete('deleted')
    const producer = one.producer()
    for (const [from, to] of [
      ['t', 'copy'],
      [topic('t'), topic('copy')],
      [topic('t', z.null()), topic('copy', z.null())],
    ]) {
      const records = await Array.fromAsync(
        one.read(from as string, { until: 'end', ...(from === 't' && { as: 'json' as never }) }),
      )
      expect(records.map(({ value }) => value)).toEqual([jsonNull, null])
      for (const { key, value } of records) await producer.send(to as string, { key, value })
    }
    const row = await first(one.table<null>('t', { as: 'json' }).list())
    expect(row.value).toBeNull()
    const copies = await Array.fromAsync(one.read('copy', { until: 'end' }), ({ value }) => value)
    expect(copies).toEqual(['null', null, 'null', null, 'null', null])
  })

  it('is text over HTTP', async () => {
    await (await client())
      .producer()
      .sendBatch([jsonNull, null].map(value => ({ topic: 't', value })))
    const response = await fetch(httpUrl(broker(), '/topics/t/records?as=json'))
    expect(await response.json()).toMatchObject({ records: [{ value: 'null' }, { value: null }] })
  })
})
