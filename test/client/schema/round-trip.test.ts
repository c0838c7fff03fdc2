// What a topic with a schema stores, and which values it rejects.

import { randomUUID } from 'node:crypto'
import * as v from 'valibot'
import { describe, expect, it } from 'vitest'
import { z } from 'zod'
import { type StandardSchema, topic } from '../../../client/index.ts'

type Schema = StandardSchema<unknown>

/** Writes a value, and reads it in a later millisecond. `validated` is the first result of the schema. */
async function roundTrip(schema: Schema, value: unknown) {
  const results: unknown[] = []
  const validate = (given: unknown): unknown => {
    results.push(schema['~standard'].validate(given))
    return results.at(-1)
  }
  const typed = topic('t', { '~standard': { version: 1, vendor: 'test', validate } })
  const text = typed.serialize(value) as string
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

describe('a value reads back equal to the validated one', () => {
  it.each<[string, Schema, unknown, string | RegExp]>([
    ['a transform', cents, 5, '5'],
    ['an idempotent transform', z.string().trim(), ' a ', '"a"'],
    ['a change of type', z.object({ n: z.string().transform(Number) }), { n: '1' }, '{"n":"1"}'],
    ['a stripped key', z.object({ cents }), { cents: 5, secret: 1 }, '{"cents":5}'],
    [
      'a stripped key below a reshaped object',
      z.object({ u: z.object({ p: z.string() }) }).transform(({ u }) => ({ name: u.p })),
      { u: { p: 'a', secret: 1 } },
      '{"name":"a","u":{"p":"a"}}',
    ],
    [
      'a stripped key of an object that becomes a string',
      v.pipe(
        v.object({ p: v.string() }),
        v.transform(({ p }) => p),
      ),
      { p: 'a', secret: 1 },
      '{"p":"a"}',
    ],
    [
      'hundreds of stripped keys in a list that becomes a number',
      z.array(z.object({ p: z.string() })).transform(list => list.length),
      [{ p: 'a', ...Object.fromEntries(Array.from({ length: 300 }, (_, i) => [`secret${i}`, i])) }],
      '[{"p":"a"}]',
    ],
    [
      'a key that only another member of a union reads',
      z
        .union([z.object({ secret: z.string() }), z.object({ p: z.string() })])
        .transform(o => JSON.stringify(o)),
      { p: 'a', secret: 1 },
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
    ['a default date', z.object({ at: z.coerce.date().default(() => new Date()) }), {}, /"at":"/],
    [
      'a random fallback',
      z.object({ cents, id: z.string().catch(() => randomUUID()) }),
      { cents: 1, id: 1 },
      /"id":"/,
    ],
    ['a fallback that hides a rejection', z.string().transform(Number).catch(-1), '7', '"7"'],
    [
      'the time under another key',
      z.strictObject({ ms: z.number() }).transform(({ ms }) => ({ at: new Date(ms) })),
      { ms: Date.now() },
      /"ms":\d+/,
    ],
    ['a coerced date', z.coerce.date(), new Date(0), '"1970-01-01T00:00:00.000Z"'],
    ['a date from a number', z.number().transform(ms => new Date(ms)), 5, '5'],
    ['a coerced bigint', z.coerce.bigint(), 2n ** 70n, '"1180591620717411303424"'],
    ['a Set', z.array(z.number()).transform(list => new Set(list)), [1, 1], '[1,1]'],
    [
      'a Map',
      z.record(z.string(), cents).transform(all => new Map(Object.entries(all))),
      { a: 1 },
      '{"a":1}',
    ],
    ['an instance with private fields', z.any().transform(n => new Money(n)), 5, '5'],
    ['an instance with toJSON', z.string().transform(url => new URL(url)), 'a:b', '"a:b"'],
    [
      'negative zero',
      z.object({ list: z.array(z.number()) }),
      { list: [0, -0] },
      '{"list":[0,-0]}',
    ],
    ['NaN from a transform', z.string().transform(Number), 'x', '"x"'],
    ['null from a transform', z.string().transform(() => null), 'x', '"x"'],
    [
      'a transform that throws on its output',
      z.object({ split, id }),
      { split: 'a,b', secret: 1 },
      /^{"split":"a,b","id":"[^"]+"}$/,
    ],
    [
      'a union',
      z.union([z.object({ cents, id }), z.string()]),
      { cents: 1, secret: 1 },
      /^{"cents":1,"id":"[^"]+"}$/,
    ],
    [
      'a renamed key',
      z.object({ a: z.number(), id }).transform(({ a, id }) => ({ b: a, id })),
      { a: 1, secret: 1 },
      /^{"b":1,"id":"[^"]+","a":1}$/,
    ],
    [
      'a transform that modifies its argument',
      z.any().transform(order => Object.assign(order, { n: order.n * 2 })),
      { n: 1 },
      '{"n":1}',
    ],
    [
      'a key named __proto__',
      z.any(),
      JSON.parse('{"__proto__":{"a":-0}}'),
      '{"__proto__":{"a":-0}}',
    ],
    [
      'valibot',
      v.object({
        list: v.array(v.object({ vCents, id: v.optional(v.string(), () => randomUUID()) })),
      }),
      { list: [{ vCents: 1, secret: 1 }] },
      /^{"list":\[{"vCents":1,"id":"[^"]+"}\]}$/,
    ],
  ])('with %s', async (_, schema, value, stored) => {
    const { text, read, validated } = await roundTrip(schema, value)
    expect(read).toStrictEqual(validated)
    if (typeof stored === 'string') expect(text).toBe(stored)
    else expect(text).toMatch(stored)
  })

  it('except that an undefined property is missing', async () => {
    const { read } = await roundTrip(z.object({ a: z.number().optional() }), { a: undefined })
    expect(read).toStrictEqual({})
  })

  it('after one validation if the schema changes nothing', async () => {
    const { count } = await roundTrip(z.object({ a: z.array(z.number()) }), { a: [1] })
    expect(count).toBe(1)
  })
})

describe('a write fails and names the field', () => {
  const cycle: Record<string, unknown> = {}
  cycle['self'] = cycle
  it.each<[string, z.ZodType, unknown]>([
    ['a date', z.date(), new Date(0)],
    ['a date as a default', z.date().default(() => new Date()), undefined],
    ['a date that the schema does not restore', z.unknown(), new Date(0)],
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
    ['toJSON', z.any(), { toJSON: () => 1 }],
    ['undefined in an array', z.array(z.number().nullish()), [undefined]],
    ['a cycle', z.any(), cycle],
    ['a union that takes another branch', z.union([z.date(), z.string()]), new Date(0)],
  ])('for %s', (_, field, value) => {
    const typed = topic('t', z.object({ cents, id, field }) as Schema)
    const error = {
      code: 'INVALID_REQUEST',
      details: expect.objectContaining({ field: expect.stringMatching(/^value\.field/) }),
    }
    // A verification in the same millisecond would accept the current time.
    for (let i = 0; i < 20; i++) {
      expect(() => typed.serialize({ cents: 1, field: value })).toThrow(
        expect.objectContaining(error),
      )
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
})

it('reports an exception in a zod transform without an unhandled rejection', () => {
  expect(() => topic('t', split as Schema).serialize(1)).toThrow(/has thrown an exception/)
})

it('reads the output that 0.9.1 stored', () => {
  const typed = topic('t', z.object({ id, at: z.coerce.date(), name: z.string().trim() }))
  const stored = '{"id":"a","at":"1970-01-01T00:00:00.000Z","name":"b"}'
  expect(typed.deserialize(Buffer.from(stored))).toEqual({ id: 'a', at: new Date(0), name: 'b' })
  expect(typed.serialize({ id: 'a', at: 0, name: ' b ' })).toBe(stored)
})
