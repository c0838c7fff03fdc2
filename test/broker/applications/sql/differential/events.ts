// Random events with nested, null, missing, mixed and late fields, maps, times, and numbers in text.

import type { FuzzRandom } from '../../../../support/fuzz/random.ts'
import { isoTimes, timesByFormat } from './times.ts'

export type Value = null | boolean | number | bigint | string | Value[] | { [name: string]: Value }
export type Event = { id: number } & Record<string, Value>

const scalars = [
  'integer',
  'fraction',
  'long',
  'boolean',
  'word',
  'digits',
  'time',
  'time',
] as const
export type ScalarKind = (typeof scalars)[number]

export interface Spec {
  readonly name: string
  readonly kind: ScalarKind | 'object' | 'list'
  /** The members of an object, or the one item of a list. */
  readonly inner: readonly Spec[]
  /** What is different in the middle of the events, which a sample does not see. */
  readonly twist: 'none' | 'absent' | 'null' | 'fraction' | 'string' | 'case' | 'zone' | 'surrogate'
  /** The values of a time. */
  readonly times?: readonly string[]
  /** An object can also have arbitrary keys, or be a string or `false` in some events. */
  readonly variant?: 'map' | 'union' | undefined
  /** One value in so many is null, and as many are missing. */
  readonly nullRate: number
}

export const words = [
  'Oslo',
  'oslo',
  'Rome',
  '',
  'a"b',
  'é😀',
  'null',
  'x,y',
  "o'k",
  '10',
  '9',
  'a\0b',
  '\\u0041\\',
  '\ufeff\n\u2028',
  '\uffff',
  '\u{10ffff}',
  'e\u0301',
  '1.2.3',
]
const loneSurrogates = ['cut \ud83d', '\udc00']
export const fractions = [0, 0.4, 1, 1.5, 9, 19.99, 20, 99.6, 100, 100.4, 250, -0.5, -3]
export const longs = [1n, 9007199254740992n, 9007199254740993n, -9007199254740993n]
const twistsByKind: Partial<Record<Spec['kind'], Spec['twist'][]>> = {
  integer: ['fraction', 'string'],
  time: ['zone', 'zone'],
  word: ['surrogate', 'none'],
}

export function specsOf(random: FuzzRandom, depth = 0): Spec[] {
  const count = depth === 0 ? 6 + random.below(4) : 2 + random.below(3)
  return Array.from({ length: count }, (_, i) => specOf(random, `${'fgh'[depth]}${i}`, depth))
}

function specOf(random: FuzzRandom, name: string, depth: number): Spec {
  const isNested = depth < 2 && random.below(5) < 2
  const kind = isNested ? random.pick(['object', 'object', 'list'] as const) : random.pick(scalars)
  const twists = ['absent', 'null', 'case', ...(twistsByKind[kind] ?? ['none', 'none'])] as const
  const item = (): Spec =>
    random.oneIn(2)
      ? { ...specOf(random, '', 2), twist: 'none' }
      : { name: '', kind: 'object', inner: specsOf(random, 2), twist: 'none', nullRate: 1000 }
  return {
    name,
    kind,
    inner: kind === 'object' ? specsOf(random, depth + 1) : kind === 'list' ? [item()] : [],
    twist: random.oneIn(3) ? random.pick(twists) : 'none',
    times: random.pick(timesByFormat),
    variant:
      kind === 'object' && random.oneIn(2) ? random.pick(['map', 'union'] as const) : undefined,
    nullRate: random.pick([4, 10, 1e6]),
  }
}

export function eventsOf(random: FuzzRandom, specs: readonly Spec[], count: number): Event[] {
  return Array.from({ length: count }, (_, id) => {
    const isMiddle = Math.abs(id - count / 2) < Math.min(30, count / 4)
    return { id, ...objectOf(random, specs, isMiddle) }
  })
}

function objectOf(
  random: FuzzRandom,
  specs: readonly Spec[],
  isMiddle: boolean,
): Record<string, Value> {
  const present = specs.filter(
    ({ nullRate, twist }) => !random.oneIn(nullRate) && (isMiddle || twist !== 'absent'),
  )
  if (random.oneIn(5)) present.reverse()
  return Object.fromEntries(
    present.map(spec => [
      spec.twist === 'case' && isMiddle ? spec.name.toUpperCase() : spec.name,
      valueOf(random, spec, isMiddle),
    ]),
  )
}

function valueOf(random: FuzzRandom, spec: Spec, isMiddle: boolean): Value {
  const { inner, kind, nullRate, twist } = spec
  if (random.oneIn(nullRate) || (twist === 'null' && !isMiddle)) return null
  if (spec.variant === 'union' && random.oneIn(3)) return random.pick([...words, false])
  if (spec.variant === 'map') {
    const key = random.oneIn(8) ? random.pick(words) : `key/${random.below(2000)}`
    return { ...objectOf(random, inner, isMiddle), [key]: random.pick(words) }
  }
  if (twist === 'zone' && isMiddle) return random.pick(isoTimes)
  if (twist === 'surrogate' && isMiddle) return random.pick(loneSurrogates)
  if (kind === 'object') return objectOf(random, inner, isMiddle)
  if (kind === 'list')
    return Array.from({ length: random.below(4) }, () =>
      valueOf(random, inner[0] as Spec, isMiddle),
    )
  if (kind === 'fraction' || (twist === 'fraction' && isMiddle)) return random.pick(fractions)
  const integer = random.pick([0, 1, 2, 9, 10, 20, 100, -3])
  if (kind === 'integer') return twist === 'string' && isMiddle ? String(integer) : integer
  if (kind === 'digits') return random.pick(fractions).toFixed(2)
  if (kind === 'boolean') return random.oneIn(2)
  return random.pick<Value>({ long: longs, word: words, time: spec.times ?? [] }[kind])
}

/** With the spaces that some producers write. */
export function jsonOf(value: Value, space = ''): string {
  if (typeof value === 'bigint') return String(value)
  if (Array.isArray(value)) return `[${value.map(item => jsonOf(item, space)).join(`,${space}`)}]`
  if (typeof value !== 'object' || value === null) return JSON.stringify(value)
  const members = Object.entries(value).map(
    ([name, each]) => `${JSON.stringify(name)}:${space}${jsonOf(each, space)}`,
  )
  return `{${members.join(`,${space}`)}}`
}

/** Keeps the digits of large integers. */
export const parseJson = (json: string): Value =>
  JSON.parse(
    json.replace(/(?<=^|[[:,\s])"?(-?\d{16,})"?(?=$|[\],}\s])/g, '"\\u0000$1"'),
    (_, value) => (typeof value === 'string' && value[0] === '\0' ? BigInt(value.slice(1)) : value),
  ) as Value
