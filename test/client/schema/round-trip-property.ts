// Random nested schemas of zod and valibot, with values that they accept. Node's deep equality is the oracle.

import { deepStrictEqual } from 'node:assert'
import { randomUUID } from 'node:crypto'
import * as fc from 'fast-check'
import * as v from 'valibot'
import { expect, it } from 'vitest'
import { z } from 'zod'
import { LogloomError, type StandardSchema, topic } from '../../../client/index.ts'
import { testSeed } from '../../support/seed.ts'

const modes = ['output', 'input'] as const
type Mode = (typeof modes)[number]

interface Sample {
  readonly zod: z.ZodType
  readonly valibot: v.GenericSchema
  /** Undefined for a missing key. */
  readonly value: unknown
  /** The write may fail if the topic stores anything else. */
  readonly storable: readonly Mode[]
}

function leaf(
  zod: z.ZodType,
  valibot: v.GenericSchema,
  values: fc.Arbitrary<unknown>,
  storable: readonly Mode[] = modes,
): fc.Arbitrary<Sample> {
  return values.map(value => ({ zod, valibot, value, storable }))
}

const numbers = fc.oneof(fc.integer(), fc.constantFrom(0, -0, 0.1, 1e21))
const dates = fc.date({ noInvalidDate: true })
const missing = fc.constant(undefined)
const uuid = (): string => randomUUID()

const fromNumber = (convert: (n: number) => unknown, storable: readonly Mode[] = ['input']) =>
  leaf(z.number().transform(convert), v.pipe(v.number(), v.transform(convert)), numbers, storable)
const fromString = (convert: (text: string) => unknown, storable: readonly Mode[] = ['input']) =>
  leaf(
    z.string().transform(convert),
    v.pipe(v.string(), v.transform(convert)),
    fc.string(),
    storable,
  )

const leaves = fc.oneof(
  leaf(z.number(), v.number(), numbers),
  leaf(z.string().nullable(), v.nullable(v.string()), fc.option(fc.string({ unit: 'binary' }))),
  fromNumber(n => n * 100),
  fromNumber(Math.abs, modes),
  fromNumber(n => new Date(n % 1e12)),
  fromNumber(n => new Map([[n, { n }]])),
  fromString(text => text.trim(), modes),
  fromString(text => `${text}!`),
  fromString(text => text.split(' ')),
  fromString(text => new Set(text)),
  fromString(Number),
  leaf(z.coerce.date(), v.pipe(v.unknown(), v.toDate()), dates),
  leaf(z.coerce.bigint(), v.pipe(v.unknown(), v.toBigint()), fc.bigInt()),
  leaf(z.string().default(uuid), v.optional(v.string(), uuid), missing),
  leaf(z.number().default(Date.now), v.optional(v.number(), Date.now), missing),
  leaf(z.string().catch(uuid), v.fallback(v.string(), uuid), numbers, ['output']),
  fromNumber(uuid, []),
  leaf(z.date(), v.date(), dates, []),
  leaf(z.any(), v.any(), fc.oneof(fc.bigInt(), fc.double(), fc.uint8Array(), fc.jsonValue()), []),
)

function objectOf(fields: Readonly<Record<string, Sample>>): Sample {
  const entries = Object.entries(fields)
  const pick = <K extends keyof Sample>(key: K) =>
    Object.fromEntries(entries.map(([name, sample]) => [name, sample[key]]))
  const given = Object.entries(pick('value')).filter(([, value]) => value !== undefined)
  return {
    zod: z.object(pick('zod')),
    valibot: v.object(pick('valibot')),
    value: { ...Object.fromEntries(given), strippedSecret: 1 },
    storable: modes.filter(mode => entries.every(([, { storable }]) => storable.includes(mode))),
  }
}

const { object } = fc.letrec<{ object: Sample; any: Sample }>(tie => ({
  object: fc.dictionary(fc.constantFrom('a', 'b', 'c'), tie('any')).map(objectOf),
  any: fc.oneof(
    { maxDepth: 3 },
    { weight: 4, arbitrary: leaves },
    tie('object'),
    tie('object').map(item => ({
      ...item,
      zod: z.array(item.zod),
      valibot: v.array(item.valibot),
      value: [item.value, item.value],
    })),
    tie('object').map(option => ({
      ...option,
      zod: z.union([z.boolean(), option.zod]),
      valibot: v.union([v.boolean(), option.valibot]),
    })),
  ),
}))

/** A bigint, and a number that was parsed from a string, are stored as strings. */
const stringify = (value: unknown): string =>
  JSON.stringify(value, (_, part: unknown) =>
    typeof part === 'bigint' || typeof part === 'number' ? String(part) : part,
  )

/** Each test has 1,000 cases. The short test runs this many, and the long test the rest. */
export const shortCases = 100

/** Declares the tests for the cases `[from, to)` of the seed. */
export function testRoundTrips(from: number, to = 1000): void {
  it.each(
    modes.flatMap(
      mode =>
        [
          ['zod', mode],
          ['valibot', mode],
        ] as const,
    ),
  )(
    '%s, storing the %s: a value reads back equal, or the write names a field',
    async (vendor, mode) => {
      const property = fc.property(object, sample => {
        const results: unknown[] = []
        const validate = (value: unknown): unknown => {
          results.push(sample[vendor]['~standard'].validate(value))
          return results.at(-1)
        }
        const schema: StandardSchema<unknown> = { '~standard': { version: 1, vendor, validate } }
        const typed = topic('t', schema, mode === 'input' ? { store: mode } : {})
        let text: string
        try {
          text = typed.serialize(sample.value)
        } catch (error) {
          if (sample.storable.includes(mode) || !(error instanceof LogloomError)) throw error
          expect(error.details['field']).toMatch(/^value\.[abc]/)
          expect(error.message).toContain('option store')
          return
        }
        const { value } = results[0] as { readonly value: unknown }
        deepStrictEqual(typed.deserialize(Buffer.from(text)), value)
        if (mode === 'output') expect(stringify(JSON.parse(text))).toBe(stringify(value))
      })
      await fc.assert(property, { seed: testSeed, path: String(from), numRuns: to - from })
    },
  )
}
