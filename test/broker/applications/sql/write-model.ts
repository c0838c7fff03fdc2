// A model of a table's stored bytes, and random changes to its rows with their expected effect on those bytes.

import type { FuzzRandom } from '../../../support/fuzz/random.ts'

/** A string is the source text of a value that the model does not look into. */
export type Json = string | Json[] | Members
export type Members = Map<string, Json>

export function textOf(json: Json): string {
  if (typeof json === 'string') return json
  if (Array.isArray(json)) return `[${json.map(textOf).join()}]`
  return `{${Array.from(json, ([name, value]) => `"${name}":${textOf(value)}`).join()}}`
}

export interface KeyType {
  readonly type: string
  /** How SQL spells key `i`, followed by other spellings. */
  readonly spellings: (i: number) => string[]
  /** Its JSON in a value. */
  readonly json: (i: number) => string
  readonly count?: number
}

const uuid = (i: number): string => `a${i}eebc99-9c0b-4ef8-bb6d-6bb9bd380a1f`
const day = (i: number): string => `2026-01-1${i}`
export const keyTypes: readonly KeyType[] = [
  { type: 'text', spellings: i => [`k${i}`], json: i => `"k${i}"` },
  { type: 'int', spellings: i => [`${i}`], json: String },
  {
    type: 'uuid',
    spellings: i => [uuid(i), uuid(i).toUpperCase(), uuid(i).replace('b', 'B').replace(/f$/, 'F')],
    json: i => `"${uuid(i)}"`,
  },
  {
    type: 'timestamptz',
    spellings: i =>
      [' 00:00:00+00', 'T00:00:00Z', 'T00:00:00.000Z', 'T05:45:00+05:45', ' 00:00', '']
        .map(time => day(i) + time)
        .concat(i > 0 ? `${day(i - 1)}T16:00:00-0800` : []),
    json: i => `"${day(i)}T00:00:00Z"`,
  },
  {
    type: 'timestamp',
    spellings: i => [' 10:00:00.5', 'T10:00:00.50', 'T10:00:00.500Z'].map(time => day(i) + time),
    json: i => `"${day(i)}T10:00:00.5"`,
  },
  {
    type: 'decimal(6,2)',
    spellings: i => [`${i}.50`, `${i}.5`, `0${i}.500`, `${i}5e-1`],
    json: i => `"${i}.50"`,
  },
  { type: 'date', spellings: i => [day(i)], json: i => `"${day(i)}"` },
  {
    type: 'boolean',
    spellings: i => (i === 0 ? ['false', 'FALSE', '0', 'f'] : ['true', 'True', '1', 't']),
    json: i => String(i === 1),
    count: 2,
  },
]

export const columns =
  'n int, d decimal(10,2), x double, s text, a struct(city text, n int), l struct(sku text, q int)[], j json'
export const columnNames = ['n', 'd', 'x', 's', 'a', 'l', 'j']

/** A row as another client might write it: with absent, null and undeclared members, and with unusual numbers. */
export function randomRow(random: FuzzRandom): Members {
  const object = (members: Record<string, Json>): Members => {
    const entries = Object.entries(members).filter(() => !random.oneIn(5))
    const start = random.below(entries.length)
    return new Map(
      [...entries.slice(start), ...entries.slice(0, start)].map(([name, value]) => [
        name !== 'sku' && random.oneIn(8) ? name.toUpperCase() : name,
        random.oneIn(8) ? 'null' : value,
      ]),
    )
  }
  const integer = (): string => random.pick(['1', '2.0', '3e0', '0.4E1'])
  const other = (): string => random.pick(['12345678901234567890.10', '[ 1.0, {} ]', '"\\u00e9"'])
  const item = (_: unknown, i: number): Members =>
    object({ q: integer(), note: other() }).set('sku', `"s${i}"`)
  return object({
    n: integer(),
    d: random.pick(['1.5', '"2.250"', '3']),
    x: random.pick(['1.50', '1e2', '0.1000000000000000055']),
    s: random.pick(['"a"', '"\\u0062"', '7']),
    a: object({ city: '"Oslo"', n: integer(), zip: other() }),
    l: Array.from({ length: random.below(4) }, item),
    j: new Map([['big', random.pick(['12345678901234567890.10', '1.0', '1e2'])]]),
    extra: other(),
  })
}

const nameIn = (object: Members, name: string): string =>
  [...object.keys()].find(each => each.toLowerCase() === name) ?? name
const get = (object: Members, name: string): Json => object.get(nameIn(object, name)) ?? 'null'
const numberOf = (json: Json): number => Number(textOf(json).replaceAll('"', ''))

/** A member that keeps its value keeps its text, also if it is absent. */
export function set(object: Members, name: string, json: string): void {
  const read = (text: string): unknown => {
    const value = JSON.parse(text) as string | number | null
    return value === null ? null : name === 's' ? String(value) : numberOf(text) || value
  }
  if (read(textOf(get(object, name))) !== read(json)) object.set(nameIn(object, name), json)
}

export interface Assignment {
  readonly column: string
  /** @param value turns a string into a literal, a parameter or a subquery */
  sql(value: (text: string) => string): string
  /** Undefined if the statement must fail. */
  readonly apply: ((row: Members) => void) | undefined
  /** Whether it reads the old row, which is named `t`. */
  readonly isDerived?: true
}

/** `id` makes the items of lists distinct. */
export function randomAssignment(random: FuzzRandom, column: string, id: number): Assignment {
  const i = 1 + random.below(4)
  const scalar = (sql: Assignment['sql'], json: string): Assignment => ({
    column,
    sql,
    apply: row => set(row, column, json),
  })
  const derived = (sql: Assignment['sql'], apply: (old: Json, row: Members) => void) =>
    ({
      column,
      sql,
      apply: (row: Members) => apply(get(row, column), row),
      isDerived: true,
    }) as const
  const invalid = (sql: Assignment['sql']): Assignment => ({ column, sql, apply: undefined })
  const put = (row: Members, json: Json): void => void row.set(nameIn(row, column), json)
  const increment = (object: Members, name: string): void => {
    if (get(object, name) !== 'null') set(object, name, `${numberOf(get(object, name)) + 1}`)
  }
  const setCity = (old: Json, row: Members, n: string | undefined): void => {
    if (!(old instanceof Map))
      return put(row, new Map(Object.entries({ city: `"c${i}"`, n: n ?? 'null' })))
    set(old, 'city', `"c${i}"`)
    if (n !== undefined) set(old, 'n', n)
  }
  const newItem = (): Members => new Map(Object.entries({ sku: `"new${id}"`, q: 'null' }))
  const choices: Record<string, Assignment[]> = {
    n: [
      scalar(v => v(`${i}`), `${i}`),
      scalar(v => `${v(`${i}.0`)}::json`, `${i}`),
      scalar(() => `${i}.0::double`, `${i}`),
      derived(
        () => 't.n + 1',
        (_, row) => increment(row, 'n'),
      ),
      invalid(v => (i % 2 === 0 ? v('1.5') : `${v('1.5')}::json`)),
    ],
    d: [
      scalar(v => v(`${i}.5`), `"${i}.50"`),
      scalar(() => `${i}.25::double`, `"${i}.25"`),
      invalid(v => `${v('1.005')}::json`),
    ],
    x: [
      scalar(v => v('1.5'), '1.5'),
      scalar(() => '100', '100'),
      derived(
        () => 't.x',
        () => {},
      ),
    ],
    s: [
      scalar(v => v('b'), '"b"'),
      scalar(v => `${v(`"it's\\n"`)}::json`, `"it's\\n"`),
      scalar(() => '7', '"7"'),
    ],
    a: [
      derived(
        v => `struct_update(t.a, city := ${v(`c${i}`)})`,
        (old, row) => setCity(old, row, undefined),
      ),
      ...[
        (v: (text: string) => string) => `{city: ${v(`c${i}`)}, n: ${v(`${i}`)}}`,
        (v: (text: string) => string) => `${v(`{"n":${i},"City":"c${i}"}`)}::json`,
      ].map(sql => ({ column, sql, apply: (row: Members) => setCity(get(row, 'a'), row, `${i}`) })),
      invalid(v => (i % 2 === 0 ? `{city: 'x', n: ${v('1.5')}}` : v('{"city":"x","zip":"1"}'))),
    ],
    l: [
      derived(
        v => `list_append(t.l, {sku: ${v(`new${id}`)}})`,
        (old, row) => put(row, [...(Array.isArray(old) ? old : []), newItem()]),
      ),
      derived(
        () => 'list_transform(t.l, lambda e: struct_update(e, q := e.q + 1))',
        old => Array.isArray(old) && old.forEach(item => increment(item as Members, 'q')),
      ),
      derived(
        () => 'list_reverse(t.l)',
        old => Array.isArray(old) && old.reverse(),
      ),
      derived(
        () => 't.l[2:]',
        old => Array.isArray(old) && old.shift(),
      ),
      invalid(v => v('[{"q":1.5}]')),
    ],
    j: [
      derived(
        v => `if(t.j is null, null, json_merge_patch(t.j, ${v(`{"k${id}":${i}}`)}))`,
        old => old instanceof Map && old.set(`k${id}`, `${i}`),
      ),
      { column, sql: v => v('{"x":1.10}'), apply: row => put(row, new Map([['x', '1.10']])) },
    ],
  }
  const cleared: Assignment = {
    column,
    sql: () => 'null',
    apply: row => get(row, column) !== 'null' && put(row, 'null'),
  }
  const choice = random.oneIn(10) ? cleared : random.pick(choices[column] ?? [])
  return choice.apply === undefined && !random.oneIn(4) ? cleared : choice
}
