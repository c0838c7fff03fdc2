// Random queries over events, each with the rows that the model expects.

import type { FuzzRandom } from '../../../../support/fuzz/random.ts'
import type { Event, Spec, Value } from './events.ts'
import {
  compare,
  containsAmbiguous,
  containsSurrogates,
  type Expression,
  Expressions,
  pathsOf,
} from './expressions.ts'

export interface Query {
  /** `SOURCE` stands for the topic, table or file. */
  readonly sql: string
  readonly values: readonly (string | number | bigint)[]
  readonly rows: readonly (readonly Value[])[]
  readonly isOrdered: boolean
  /** Whether the one value of each row is an event, whose fields are the columns. */
  readonly isStar: boolean
  readonly isAmbiguous: boolean
}

type Draft = Pick<Query, 'sql' | 'rows'> & Partial<Pick<Query, 'isOrdered' | 'isStar'>>

/** Select lists in which the value `@` passes through a list, a struct or a map. */
const containers = [
  'id, @',
  'id, @',
  'id, [@, @][2]',
  'id, unnest([@])',
  "id, {'p': @}.p",
  "id, map {'p': @}['p']",
  "id, list_transform([{'p': @}], lambda v: v.p)[1]",
  'id, list_last(list(@) over (partition by id))',
  'unnest(list(id order by id)) id, unnest(list(@ order by id))',
]

/** The same for equal values, whatever the order of their members. */
export const keyOf = (value: Value | readonly Value[]): string =>
  JSON.stringify(value, (_, each: Value) => {
    if (typeof each === 'bigint')
      return Number.isSafeInteger(Number(each)) ? Number(each) : `${each}n`
    // Sums of doubles depend on the order of their terms.
    if (typeof each === 'number') return Math.round(each * 1e6) / 1e6
    const isObject = typeof each === 'object' && each !== null && !Array.isArray(each)
    return isObject
      ? Object.fromEntries(Object.entries(each).sort(([a], [b]) => compare(a, b)))
      : each
  })

function groupBy(events: readonly Event[], key: Expression): Event[][] {
  const groups = new Map<string, Event[]>()
  for (const event of events) {
    const name = keyOf(key.of(event))
    if (!groups.get(name)?.push(event)) groups.set(name, [event])
  }
  return [...groups.values()]
}

export function queryOf(random: FuzzRandom, specs: readonly Spec[], all: readonly Event[]): Query {
  const prefix = random.pick(['', '', 'e.'])
  const make = new Expressions(random, pathsOf(specs, prefix))
  const condition = random.oneIn(5) ? { sql: 'true', of: () => true } : make.condition()
  const events = all.filter(event => condition.of(event) === true)
  const names = specs.map(({ name }) => name).join()
  const source = random.pick([
    'SOURCE e',
    'SOURCE e',
    'SOURCE e',
    '(from SOURCE) e',
    '(with c as (select * from SOURCE) from c) e',
    'SOURCE e join (select id from SOURCE) other using (id)',
    '(from SOURCE where id % 2 = 0 union all from SOURCE where id % 2 = 1) e',
    `(select id, ${names} from SOURCE) e`,
    random.pick(
      [
        '(select arg_max(r, id) e, id from SOURCE r group by id)',
        '(select e, e.id from (select unnest(list(r)) e from SOURCE r))',
      ].map(rows => (prefix === '' ? `(select e.* from ${rows}) e` : rows)),
    ),
  ])
  make.isAmbiguous ||= source.includes(names) && specs.some(({ twist }) => twist === 'case')
  const from = `from ${source} where ${condition.sql}`
  const whole = (): Expression => {
    const path = make.path(({ spec }) => spec.inner.length > 0)
    return path ?? make.scalar()
  }
  const aggregate = (): { sql: string; of: (group: readonly Event[]) => Value } => {
    const name = random.pick(['count', 'min', 'max', 'sum', 'distinct', 'latest'])
    const value =
      name === 'sum' ? make.number() : name === 'count' && random.oneIn(2) ? whole() : make.scalar()
    const sql = { distinct: `count(distinct ${value.sql})`, latest: `arg_max(${value.sql}, id)` }[
      name
    ]
    return {
      sql: sql ?? `${name}(${value.sql})`,
      of: group => {
        const values = group.map(value.of).filter(each => each !== null)
        if (name === 'count') return values.length
        if (name === 'distinct') return new Set(values.map(keyOf)).size
        if (values.length === 0) return null
        if (name === 'sum') return (values as number[]).reduce((a, b) => a + b)
        return (
          (name === 'latest' ? values : values.sort(compare)).at(name === 'min' ? 0 : -1) ?? null
        )
      },
    }
  }
  const drafts: (() => Draft | undefined)[] = [
    () => {
      const items = [make.scalar(), random.oneIn(2) ? whole() : make.condition(0)]
      const rows = events.map(event => [event.id, ...items.map(item => item.of(event))])
      return { sql: `select id, ${items.map(({ sql }) => sql).join()} ${from}`, rows }
    },
    () => {
      const items = [aggregate(), aggregate()]
      const sql = `select count(*), ${items.map(item => item.sql).join()} ${from}`
      return { sql, rows: [[events.length, ...items.map(item => item.of(events))]] }
    },
    () => {
      const [key, item] = [random.oneIn(4) ? whole() : make.scalar(), aggregate()]
      const by = random.pick(['1', 'all', 'k', key.sql])
      const rows = groupBy(events, key).map(group => [key.of(group[0] as Event), item.of(group)])
      return { sql: `select ${key.sql} as k, ${item.sql} ${from} group by ${by}`, rows }
    },
    () => {
      const key = random.oneIn(2) ? whole() : make.scalar()
      const rows = groupBy(events, key).map(([event]) => [key.of(event as Event)])
      return { sql: `select distinct ${key.sql} ${from}`, rows }
    },
    () => {
      const [key, direction] = [make.scalar(), random.pick([1, -1])]
      const rows = events
        .map(event => [key.of(event), event.id] as const)
        .sort(([a], [b]) =>
          a === null || b === null
            ? Number(a === null) - Number(b === null)
            : direction * compare(a, b),
        )
      const order = `${random.pick(['1', 'k', key.sql])} ${direction > 0 ? 'asc' : 'desc'}, id`
      const sql = `select ${key.sql} as k, id ${from} order by ${order} limit 7`
      return { sql, rows: rows.slice(0, 7), isOrdered: true }
    },
    () => {
      make.isAmbiguous ||= specs.some(spec => spec.twist === 'string' || containsSurrogates(spec))
      return { sql: `select e.* ${from}`, rows: events.map(event => [event]), isStar: true }
    },
    // A part of an event passes through a subquery under another name.
    () => {
      const path = make.path(({ spec }) => spec.inner.length > 0)
      if (path === undefined) return undefined
      const [inner, isLatest] = [path.sql, random.oneIn(3)]
      make.paths = pathsOf([{ ...path.spec, name: 'x', twist: 'none' }], '')
      const item = make.scalar()
      const rowOf = (event: Event): Value[] => [item.of({ id: event.id, x: path.of(event) })]
      const latest = events.filter(event => path.of(event) !== null).slice(-1)
      const list = isLatest
        ? `max(id) id, arg_max(${inner}, id) x ${from} and ${inner} is not null having count(*) > 0`
        : `${random.pick(containers).replaceAll('@', inner)} x ${from}`
      return {
        sql: `with s as (select ${list}) select ${item.sql} from s`,
        rows: (isLatest ? latest : events).map(rowOf),
      }
    },
    () => {
      const list = make.listOf('object', 'integer', 'fraction', 'word', 'long')
      const item = list?.spec.inner[0]
      if (list === undefined || item === undefined) return undefined
      make.isAmbiguous ||= containsAmbiguous(item)
      const value = random.pick(
        pathsOf([{ ...item, name: 'x' }], '').filter(({ spec }) => spec.kind !== 'object'),
      )
      const rows = events.flatMap(event =>
        ((list.of(event) ?? []) as Value[]).map(x => [event.id, value.of({ x })]),
      )
      const sql = random.oneIn(2)
        ? `select id, ${value.sql} from (select id, unnest(${list.sql}) x ${from})`
        : `select id, ${value.sql} from ${source}, unnest(${list.sql}) u(x) where ${condition.sql}`
      return { sql, rows }
    },
    () => {
      const key = make.scalar()
      const keyed = events.filter(event => key.of(event) !== null)
      const sorted = keyed.map(key.of).sort(compare)
      const ranks = new Map(
        [...new Set(sorted)].map(value => [
          value,
          1 + sorted.findIndex(each => compare(each, value) === 0),
        ]),
      )
      const rows = keyed.map(event => [event.id, ranks.get(key.of(event)) ?? null])
      const rest = `${from} and ${key.sql} is not null`
      const earliest = rows.find(([, rank]) => rank === 1)?.[0] ?? null
      return random.pick([
        { sql: `select id, rank() over (order by ${key.sql}) ${rest}`, rows },
        { sql: `select arg_min(id, (${key.sql}, id)) ${rest}`, rows: [[earliest]] },
      ])
    },
    () => {
      const [a, b] = [make.ofKind('time'), make.ofKind('time')]
      if (a === undefined || b === undefined) return undefined
      const others = [...new Set(all.filter(({ id }) => id % 50 === 0).map(b.of))]
      const rows = events
        .filter(
          event =>
            a.of(event) !== null &&
            others.some(other => other !== null && compare(a.of(event), other) === 0),
        )
        .map(({ id }) => [id])
      const right = `(select ${b.sql} y from SOURCE e where id % 50 = 0)`
      const match = random.pick([`semi join ${right} on x = y`, `where x in ${right}`])
      return { sql: `select id from (select id, ${a.sql} x ${from}) ${match}`, rows }
    },
    () => {
      const [key, value] = [make.scalar(), make.number(0)]
      const rows = groupBy(events, key).flatMap(group =>
        group.map((event, i) => [event.id, i === 0 ? null : value.of(group[i - 1] as Event)]),
      )
      return {
        sql: `select id, lag(${value.sql}) over (partition by ${key.sql} order by id) ${from}`,
        rows,
      }
    },
  ]
  for (;;) {
    const draft = random.pick(drafts)()
    if (draft !== undefined)
      return {
        isOrdered: false,
        isStar: false,
        ...draft,
        values: make.values,
        isAmbiguous: make.isAmbiguous,
      }
  }
}
