// What a topic with a schema stores, and which values it rejects.

import { createHash, randomUUID } from 'node:crypto'
import * as v from 'valibot'
import { describe, expect, it } from 'vitest'
import { z } from 'zod'
import { type SchemaOptions, type StandardSchema, topic } from '../../../client/index.ts'

type Schema = StandardSchema<unknown>

/** Writes a value, and reads it in a later millisecond. `validated` is the first result of the schema. */
async function roundTrip(schema: Schema, value: unknown, options: SchemaOptions<unknown> = {}) {
  const results: unknown[] = []
  const validate = (given: unknown): unknown => {
    results.push(schema['~standard'].validate(given))
    return results.at(-1)
  }
  const typed = topic('t', { '~standard': { version: 1, vendor: 'test', validate } }, options)
  const text = typed.serialize(value)
  const writtenMs = Date.now()
  await expect.poll(() => Date.now(), { interval: 1 }).toBeGreaterThan(writtenMs)
  const validated = (results[0] as { readonly value: unknown }).value
  return { text, validated, read: typed.deserialize(Buffer.from(text)), count: results.length - 1 }
}

class Money {
  readonly #cents: number
  constructor(cents: number) {
    this.#cents = cents
  }
  toString(): string {
    return `${this.#cents} cents`
  }
}

const cents = z.number().transform(euros => euros * 100)
const id = z.string().default(randomUUID)
const vCents = v.pipe(
  v.number(),
  v.transform(euros => euros * 100),
)
const split = z.preprocess(text => (text as string).split(','), z.array(z.string()))

type Case = [name: string, schema: Schema, value: unknown, stored: string | RegExp]

async function expectStored([, schema, value, stored]: Case, options?: SchemaOptions<unknown>) {
  const { text, read, validated } = await roundTrip(schema, value, options)
  expect(read).toStrictEqual(validated)
  if (typeof stored === 'string') expect(text).toBe(stored)
  else expect(text).toMatch(stored)
}

describe("a schema that changes or rejects its output needs the option, and reads back with 'input'", () => {
  it.each<Case>([
    ['a transform', cents, 5, '5'],
    [
      'a reshaped object',
      z.object({ u: z.object({ p: z.string() }) }).transform(({ u }) => ({ name: u.p })),
      { u: { p: 'a' } },
      '{"u":{"p":"a"},"name":"a"}',
    ],
    [
      'an object that becomes a string',
      v.pipe(
        v.object({ p: v.string() }),
        v.transform(({ p }) => p),
      ),
      { p: 'a' },
      '{"p":"a"}',
    ],
    ['a random default', z.object({ cents, id }), { cents: 5 }, /^{"cents":5,"id":"[^"]+"}$/],
    [
      'a constant default before a transform',
      z.object({ cents: cents.prefault(2), id }),
      {},
      /^{"id":"[^"]+"}$/,
    ],
    [
      'the time as a default',
      z.object({ cents, at: z.number().default(Date.now) }),
      { cents: 5 },
      /"at":\d+/,
    ],
    [
      'the time under another key',
      z.strictObject({ ms: z.number() }).transform(({ ms }) => ({ at: new Date(ms) })),
      { ms: Date.now() },
      /"ms":\d+/,
    ],
    ['a date from a number', z.number().transform(ms => new Date(ms)), 5, '5'],
    ['a Set', z.array(z.number()).transform(list => new Set(list)), [1, 1], '[1,1]'],
    [
      'a Map',
      z.record(z.string(), cents).transform(all => new Map(Object.entries(all))),
      { a: 1 },
      '{"a":1}',
    ],
    ['an instance with private fields', z.any().transform(n => new Money(n)), 5, '5'],
    ['null from a transform', z.string().transform(() => null), 'x', '"x"'],
    [
      'a transform that throws on its output',
      z.object({ split, id }),
      { split: 'a,b' },
      /^{"split":"a,b","id":"[^"]+"}$/,
    ],
    [
      'a union',
      z.union([z.object({ cents, id }), z.string()]),
      { cents: 1 },
      /^{"cents":1,"id":"[^"]+"}$/,
    ],
    [
      'a renamed key',
      z.object({ a: z.number(), id }).transform(({ a, id }) => ({ b: a, id })),
      { a: 1 },
      /^{"a":1,"b":1,"id":"[^"]+"}$/,
    ],
    [
      'a transform that modifies its argument',
      z.any().transform(order => Object.assign(order, { n: order.n * 2 })),
      { n: 1 },
      '{"n":1}',
    ],
    [
      'valibot',
      v.object({
        list: v.array(v.object({ vCents, id: v.optional(v.string(), () => randomUUID()) })),
      }),
      { list: [{ vCents: 1 }] },
      /^{"list":\[{"vCents":1,"id":"[^"]+"}\]}$/,
    ],
    ['a stripped key', z.object({ cents }), { cents: 5, other: 1 }, '{"cents":5,"other":1}'],
  ])('with %s', async (...sample) => {
    const [, schema, value] = sample
    expect(() => topic('t', schema).serialize(structuredClone(value))).toThrow(/option store/)
    await expectStored(sample, { store: 'input' })
  })
})

describe('a number or a boolean that is parsed from a string', () => {
  const parsed = z.string().transform(Number)

  it.each<Case>([
    [
      'a number',
      z.object({ parsed, n: z.number() }),
      { parsed: '1.50', n: 2 },
      '{"parsed":"1.5","n":2}',
    ],
    ['booleans', z.array(z.stringbool()), ['yes', '0'], '["true","false"]'],
    ['a fallback that hides a rejection', parsed.catch(-1), '7', '"7"'],
    ['NaN', parsed, 'a secret', '"NaN"'],
    [
      'removed digits',
      z.string().transform(card => Number(card.slice(-4))),
      '5555444433331234',
      '"1234"',
    ],
    ['valibot', v.pipe(v.string(), v.transform(Number)), '01', '"1"'],
  ])('is stored as the text of the output: %s', (...sample) => expectStored(sample))

  it('needs the option if that text would read back as another value', () => {
    const typed = topic('t', z.object({ parsed, price: parsed.pipe(cents) }))
    expect(() => typed.serialize({ parsed: '1', price: '5' })).toThrow(/option store.*value\.price/)
  })
})

describe('a topic with a schema for its output', () => {
  const sha256 = (text: string): string => createHash('sha256').update(text).digest('hex')
  const signup = z
    .object({ password: z.string(), cents, at: z.date() })
    .transform(({ password, ...rest }) => ({
      hash: sha256(password),
      salt: sha256(randomUUID()),
      ...rest,
    }))
  const store = z.object({
    hash: z.hash('sha256'),
    salt: z.string(),
    cents: z.int(),
    at: z.coerce.date(),
  })
  const value = { password: 'hunter2', cents: 12.5, at: new Date(0) }

  it('stores and returns the output', async () => {
    const { text, read, validated } = await roundTrip(signup, value, { store })
    expect(read).toStrictEqual(validated)
    expect(text).toBe(JSON.stringify(validated))
    expect(read).toMatchObject({ hash: sha256('hunter2'), cents: 1250 })
  })

  it('validates what others have written', () => {
    const forged = Buffer.from('{"hash":"x","salt":"","cents":1,"at":0}')
    expect(() => topic('t', signup, { store }).deserialize(forged)).toThrow('value.hash')
  })

  it('rejects a write that readers would reject or change, even if the writer has changed nothing', () => {
    expect(() => topic('t', z.number(), { store: z.int() }).serialize(0.5)).toThrow(/option store/)
    expect(() => topic('t', z.number(), { store: cents }).serialize(1)).toThrow(/option store/)
  })

  it('reads stored inputs too if that schema is a union', () => {
    const password = z.string().transform(sha256)
    const typed = topic('t', password, { store: z.union([z.hash('sha256'), password]) })
    for (const text of ['"hunter2"', typed.serialize('hunter2')]) {
      expect(typed.deserialize(Buffer.from(text))).toBe(sha256('hunter2'))
    }
  })

  it('rejects another value of the option, and the option without a schema', () => {
    expect(() => topic('t', signup, { store: 'output' as never })).toThrow('not "output"')
    expect(() => topic('t', undefined, { store: 'input' })).toThrow('needs a schema')
  })
})

describe.each<[string, Schema]>([
  ['z.unknown()', z.object({ payload: z.unknown() })],
  ['z.any() in a record', z.record(z.string(), z.any())],
  ['a loose object in a union', z.union([z.string(), z.looseObject({})])],
  ['v.unknown()', v.object({ payload: v.unknown() })],
])('%s follows the rules of a topic without a schema', (_, schema) => {
  class Order {
    readonly at = new Date(0)
  }
  const converted = [
    new Date(0),
    new URL('a:b'),
    new Order(),
    [undefined],
    Buffer.of(1),
    Object(1),
    { toJSON: () => 1 },
  ]

  it.each([...converted, { converted }].map(payload => ({ payload })))(
    'and stores $payload',
    async value => {
      for (const options of [{}, { store: 'input' }] as const) {
        const { text, read } = await roundTrip(schema, value, options)
        expect(text).toBe(topic('t').serialize(value))
        expect(read).toStrictEqual(JSON.parse(text))
      }
    },
  )

  it.each([
    new Map([[1, 2]]),
    Number.NaN,
    1n,
    new Money(1),
    new Date(Number.NaN),
    Uint8Array.of(1),
  ])('and rejects %o', payload => {
    expect(() => topic('t', schema).serialize({ payload })).toThrow('value.payload')
  })
})

describe('the output is stored, and reads back equal', () => {
  it.each<Case>([
    ['an idempotent transform', z.string().trim(), ' a ', '"a"'],
    ['a stripped key', z.object({ cents: z.number() }), { cents: 5, secret: 1 }, '{"cents":5}'],
    ['a default date', z.object({ at: z.coerce.date().default(() => new Date()) }), {}, /"at":"/],
    [
      'a random fallback',
      z.object({ id: z.string().catch(() => randomUUID()) }),
      { id: 1 },
      /"id":"/,
    ],
    ['a coerced date', z.coerce.date(), new Date(0), '"1970-01-01T00:00:00.000Z"'],
    ['a coerced bigint', z.coerce.bigint(), 2n ** 70n, '"1180591620717411303424"'],
    ['an instance with toJSON', z.string().transform(url => new URL(url)), 'a:b', '"a:b"'],
    [
      'negative zero',
      z.object({ list: z.array(z.number()) }),
      { list: [0, -0] },
      '{"list":[0,-0]}',
    ],
    [
      'a key named __proto__',
      z.any(),
      JSON.parse('{"__proto__":{"a":-0}}'),
      '{"__proto__":{"a":-0}}',
    ],
    ['a random default', z.object({ id }), {}, /^{"id":"[^"]+"}$/],
    [
      'a key that a transform removes',
      z.object({ a: z.number(), secret: z.string().optional() }).transform(({ a }) => ({ a })),
      { a: 1, secret: 'x' },
      '{"a":1}',
    ],
    [
      'a key that only another member of a union reads',
      z.union([z.object({ secret: z.string() }), z.object({ p: z.string() })]),
      { p: 'a', secret: 1 },
      '{"p":"a"}',
    ],
  ])('with %s', (...sample) => expectStored(sample))

  it('except that an undefined property is missing', async () => {
    const { read } = await roundTrip(z.object({ a: z.number().optional() }), { a: undefined })
    expect(read).toStrictEqual({})
  })

  it('after one validation if the schema changes nothing', async () => {
    const { count } = await roundTrip(z.object({ a: z.array(z.number()) }), { a: [1] })
    expect(count).toBe(1)
  })
})

describe.each([{}, { store: 'input' }] as const)(
  'a write with %o fails and names the field',
  options => {
    const cycle: Record<string, unknown> = {}
    cycle['self'] = cycle
    it.each<[string, z.ZodType, unknown]>([
      ['a date', z.date(), new Date(0)],
      ['a date as a default', z.date().default(() => new Date()), undefined],
      ['the time from a transform', z.string().transform(() => Date.now()), 'x'],
      [
        'the time in seconds as a default before a transform',
        z
          .number()
          .default(() => Math.floor(Date.now() / 1000))
          .transform(s => new Date(s * 1000)),
        undefined,
      ],
      ['a random transform', z.string().transform(() => randomUUID()), 'x'],
      ['a bigint', z.bigint(), 1n],
      ['a Map', z.map(z.string(), z.number()), new Map([['a', 1]])],
      ['a Set', z.set(z.number()), new Set([1])],
      ['NaN', z.nan().nullable(), Number.NaN],
      ['an instance', z.instanceof(Money), new Money(1)],
      ['the time in place of the value', z.number().transform(() => Date.now()), 1],
      ['undefined in an array', z.array(z.number().nullish()), [undefined]],
      ['a cycle', z.any(), cycle],
      ['a union that takes another branch', z.union([z.date(), z.string()]), new Date(0)],
    ])('for %s', (_, field, value) => {
      const typed = topic('t', z.object({ id, field }) as Schema, options)
      const error = {
        code: 'INVALID_REQUEST',
        details: expect.objectContaining({ field: expect.stringMatching(/^value\.field/) }),
      }
      // A verification in the same millisecond would accept the current time.
      for (let i = 0; i < 20; i++) {
        expect(() => typed.serialize({ field: value })).toThrow(expect.objectContaining(error))
      }
    })

    it.each<[string, Schema]>([
      ['zod', z.object({ items: z.array(z.object({ sku: z.string() })) })],
      ['valibot', v.object({ items: v.array(v.object({ sku: v.string() })) })],
    ])('for a value that %s rejects', (_, schema) => {
      expect(() => topic('t', schema).serialize({ items: [{ sku: 1 }] })).toThrow(
        expect.objectContaining({
          message: expect.stringContaining('value.items[0].sku: '),
          details: {
            field: 'value.items[0].sku',
            issues: [{ message: expect.any(String), path: ['items', 0, 'sku'] }],
          },
        }),
      )
    })
  },
)

it('reports an exception in a zod transform without an unhandled rejection', () => {
  expect(() => topic('t', split as Schema).serialize(1)).toThrow(/has thrown an exception/)
})

it('reads the input that builds between 0.9.1 and 0.10.0 stored', () => {
  const typed = topic('t', z.object({ cents, id }))
  expect(typed.deserialize(Buffer.from('{"cents":5,"id":"a"}'))).toEqual({ cents: 500, id: 'a' })
})

it('reads the output that 0.9.1 stored', () => {
  const typed = topic('t', z.object({ id, at: z.coerce.date(), name: z.string().trim() }))
  const stored = '{"id":"a","at":"1970-01-01T00:00:00.000Z","name":"b"}'
  expect(typed.deserialize(Buffer.from(stored))).toEqual({ id: 'a', at: new Date(0), name: 'b' })
  expect(typed.serialize({ id: 'a', at: 0, name: ' b ' })).toBe(stored)
})

it('rejects the time from a transform in a field that earlier values lacked', () => {
  const at = z.number().transform(() => Date.now())
  const typed = topic('t', z.object({ id, at: at.optional() }))
  typed.serialize({})
  for (let i = 0; i < 20; i++) expect(() => typed.serialize({ at: 1 })).toThrow('value.at')
})
