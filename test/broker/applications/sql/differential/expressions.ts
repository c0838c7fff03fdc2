// Random SQL expressions over events, each with its value as JavaScript computes it. This model shares no code with
// the engine: it knows each field's kind from the generator, and has SQL's rules for null.

import type { FuzzRandom } from '../../../../support/fuzz/random.ts'
import { fractions, longs, type Spec, type Value, words } from './events.ts'
import { instantsByText, isoTimes, unambiguousTimes } from './times.ts'

export interface Expression {
  readonly sql: string
  readonly of: (row: Value) => Value
}

/** A field, or an item of a list. */
export interface Path extends Expression {
  readonly spec: Spec
  /** The same with JSON's operators, as text. Undefined for a column, and for a field with several spellings. */
  readonly arrows: string | undefined
  /** Whether it or what contains it has mixed types or spellings, so that no answer is the only right one. */
  readonly isAmbiguous: boolean
}

const memberOf = (value: Value, name: string): Value =>
  (value as Record<string, Value> | null)?.[name] ??
  (value as Record<string, Value> | null)?.[name.toUpperCase()] ??
  null

const isAmbiguous = ({ twist }: Spec): boolean => twist === 'string' || twist === 'case'
export const containsAmbiguous = (spec: Spec): boolean =>
  isAmbiguous(spec) || spec.inner.some(containsAmbiguous)

/** `prefix` is empty, or a table's name and a dot. */
export function pathsOf(specs: readonly Spec[], prefix: string): Path[] {
  return specs.flatMap(spec =>
    withInner(
      {
        spec,
        sql: prefix + spec.name,
        of: row => {
          const value = memberOf(row, spec.name)
          // A column of numbers and strings is text, in which 9 and "9" are the same value.
          return spec.twist === 'string' && value !== null ? Number(value) : value
        },
        arrows: undefined,
        isAmbiguous: isAmbiguous(spec),
      },
      prefix + spec.name,
    ),
  )
}

function withInner(path: Path, json: string): Path[] {
  const step = (spec: Spec, sql: string, key: string, of: (value: Value) => Value): Path[] =>
    withInner(
      {
        spec,
        sql: path.sql + sql,
        of: row => of(path.of(row)),
        arrows: json && spec.twist !== 'case' ? `(${json}->>${key})` : undefined,
        isAmbiguous: path.isAmbiguous || isAmbiguous(spec),
      },
      json && spec.twist !== 'case' ? `(${json}->${key})` : '',
    )
  const inner = path.spec.inner.flatMap(spec =>
    path.spec.kind === 'object'
      ? step(spec, `.${spec.name}`, `'${spec.name}'`, value => memberOf(value, spec.name))
      : [1, 2, -1].flatMap(n =>
          step(
            spec,
            `[${n}]`,
            String(n > 0 ? n - 1 : n),
            list => (list as Value[] | null)?.at(n > 0 ? n - 1 : n) ?? null,
          ),
        ),
  )
  return [path, ...inner]
}

export const containsSurrogates = (spec: Spec): boolean =>
  spec.twist === 'surrogate' || spec.inner.some(containsSurrogates)

const instantOf = (text: string): number => instantsByText.get(text) as number

/** Times are ordered by their instants, and other text by its UTF-8 bytes. */
export function compare(a: Value, b: Value): number {
  if (instantsByText.has(a) && instantsByText.has(b)) {
    return instantOf(a as string) - instantOf(b as string)
  }
  if (typeof a === 'string' && typeof b === 'string')
    return Buffer.compare(Buffer.from(a), Buffer.from(b))
  return (a as number) < (b as number) ? -1 : (a as number) > (b as number) ? 1 : 0
}

const operators: Record<string, (order: number) => boolean> = {
  '=': order => order === 0,
  '<>': order => order !== 0,
  '<': order => order < 0,
  '<=': order => order <= 0,
  '>': order => order > 0,
  '>=': order => order >= 0,
}

/** Null if an operand is. */
export function strict(
  sql: string,
  operands: readonly Expression[],
  of: (...values: never[]) => Value,
): Expression {
  return {
    sql,
    of: row => {
      const values = operands.map(operand => operand.of(row))
      return values.includes(null) ? null : of(...(values as never[]))
    },
  }
}

export class Expressions {
  readonly values: (string | number | bigint)[] = []
  /** Whether an expression has used an ambiguous field. */
  isAmbiguous = false
  paths: readonly Path[]
  private readonly random: FuzzRandom

  constructor(random: FuzzRandom, paths: readonly Path[]) {
    this.random = random
    this.paths = paths
  }

  path(test: (path: Path) => boolean): Path | undefined {
    const path = this.random.pick(this.paths.filter(test)) as Path | undefined
    this.isAmbiguous ||= path !== undefined && (path.isAmbiguous || containsSurrogates(path.spec))
    return path
  }

  ofKind(...kinds: Spec['kind'][]): Path | undefined {
    return this.path(({ spec }) => kinds.includes(spec.kind))
  }

  /** A list, whose items a function then reads. */
  listOf(...kinds: Spec['kind'][]): Path | undefined {
    const list = this.path(
      ({ spec }) => spec.kind === 'list' && kinds.includes((spec.inner[0] as Spec).kind),
    )
    this.isAmbiguous ||= list !== undefined && containsAmbiguous(list.spec)
    return list
  }

  constant(value: string | number | bigint): Expression {
    const literal = typeof value === 'string' ? `'${value.replaceAll("'", "''")}'` : `(${value})`
    const isParameter = this.random.oneIn(4) || literal.includes('\0')
    return { sql: isParameter ? `$${this.values.push(value)}` : literal, of: () => value }
  }

  private time(): Expression {
    return this.constant(this.random.pick(unambiguousTimes))
  }

  number(depth = 2): Expression {
    const { random } = this
    // A number in a string stays a string for as long as nothing computes with it.
    const field = (): Expression | undefined => this.ofKind('integer', 'fraction')
    const composite = (): Expression => {
      const [a, b, test] = [this.number(depth - 1), this.number(depth - 1), this.condition(0)]
      return random.pick<Expression>([
        strict(`(${a.sql} + ${b.sql})`, [a, b], (x, y) => Number(x) + Number(y)),
        strict(`abs(${a.sql})`, [a], Math.abs),
        { sql: `coalesce(${a.sql}, ${b.sql})`, of: row => a.of(row) ?? b.of(row) },
        {
          sql: `case when ${test.sql} then ${a.sql} else ${b.sql} end`,
          of: row => (test.of(row) === true ? a : b).of(row),
        },
      ])
    }
    return (
      this.first([
        field,
        field,
        field,
        () => (depth > 0 ? composite() : undefined),
        () => {
          const path = this.ofKind('digits', 'integer', 'fraction')
          return (
            path &&
            strict(`${random.pick([path.sql, path.arrows ?? path.sql])}::double`, [path], Number)
          )
        },
        () => {
          const time = this.ofKind('time')
          return (
            time &&
            strict(
              `month(${time.sql})`,
              [time],
              text => new Date(instantOf(text)).getUTCMonth() + 1,
            )
          )
        },
        () => {
          const list = this.ofKind('list')
          const name = random.pick(['len', 'array_length', 'json_array_length'])
          const guarded = `case when ${list?.sql} is not null then ${name}(${list?.sql}) end`
          return (
            list &&
            strict(
              name.startsWith('json') ? guarded : `${name}(${list.sql})`,
              [list],
              (items: Value[]) => items.length,
            )
          )
        },
        () => {
          const list = this.listOf('integer', 'fraction')
          const maxOf = (items: Value[]): Value =>
            items
              .filter(each => each !== null)
              .sort(compare)
              .at(-1) ?? null
          return list && strict(`list_max(${list.sql})`, [list], maxOf)
        },
      ]) ?? { sql: 'id', of: row => memberOf(row, 'id') }
    )
  }

  /** Returns an expression of any type that has an order. */
  scalar(): Expression {
    const path = this.random.oneIn(2)
      ? this.ofKind('word', 'digits', 'time', 'boolean', 'long')
      : undefined
    if (path === undefined) return this.number()
    const isText = path.spec.kind !== 'boolean' && path.spec.kind !== 'long'
    return isText && this.random.oneIn(3) ? { ...path, sql: path.arrows ?? path.sql } : path
  }

  condition(depth = 2): Expression {
    const { random } = this
    const compared = (a: Expression | undefined, b: Expression, names = Object.keys(operators)) => {
      const name = random.pick(names)
      return (
        a &&
        strict(`(${a.sql} ${name} ${b.sql})`, [a, b], (x, y) =>
          (operators[name] as (order: number) => boolean)(compare(x, y)),
        )
      )
    }
    const integer = (): Expression => this.constant(random.pick([0, 1, 9, 20, 100]))
    const logical = (): Expression => {
      const [a, b] = [this.condition(depth - 1), this.condition(depth - 1)]
      const either = (sql: string, decisive: boolean): Expression => ({
        sql: `(${a.sql} ${sql} ${b.sql})`,
        of: row => {
          const values = [a.of(row), b.of(row)]
          return values.includes(decisive) ? decisive : values.includes(null) ? null : !decisive
        },
      })
      return random.pick([
        either('and', false),
        either('or', true),
        strict(`(not ${a.sql})`, [a], value => !value),
      ])
    }
    return this.first([
      () => compared(this.number(0), integer()),
      () => compared(this.number(0), this.constant(random.pick(fractions))),
      () => compared(this.number(0), this.number(0)),
      () => (depth > 0 ? logical() : undefined),
      () => (depth > 0 ? logical() : undefined),
      () => {
        const value = this.number(0)
        return random.oneIn(2)
          ? strict(`(${value.sql} between 1 and 100)`, [value], (x: number) => x >= 1 && x <= 100)
          : strict(`(${value.sql} in (0, 20, 100))`, [value], x => [0, 20, 100].includes(Number(x)))
      },
      () => compared(this.ofKind('long'), this.constant(random.pick(longs))),
      () => compared(this.ofKind('word'), this.constant(random.pick(words))),
      () => {
        const word = this.ofKind('word')
        return (
          word && strict(`(${word.sql} like 'O%')`, [word], (text: string) => text.startsWith('O'))
        )
      },
      () => this.ofKind('boolean'),
      () => {
        const path = this.path(() => true)
        const not = random.pick(['', 'not '])
        return (
          path && {
            sql: `(${path.sql} is ${not}null)`,
            of: row => (path.of(row) === null) === (not === ''),
          }
        )
      },
      // Text is equal to a number, or to a time, only if it has that value.
      () => {
        const path = this.path(
          ({ spec, arrows }) =>
            spec.kind === 'digits' || (spec.kind === 'fraction' && arrows !== undefined),
        )
        const sql =
          path?.spec.kind === 'digits' && random.oneIn(2) ? path.sql : (path?.arrows ?? path?.sql)
        return compared(path && strict(sql as string, [path], Number), integer(), ['=', '<>'])
      },
      () => {
        const path = this.path(({ spec, arrows }) => spec.kind === 'digits' && arrows !== undefined)
        return compared(path && strict(path.sql, [path], Number), integer())
      },
      () => {
        const path = this.ofKind('time')
        const day = { sql: "date '2026-01-01'", of: () => Date.parse('2026-01-01') }
        return compared(path && strict(path.sql, [path], instantOf), day)
      },
      () => {
        const [path, time] = [this.ofKind('time'), random.pick(isoTimes)]
        const instant = { sql: `timestamptz '${time}'`, of: () => instantOf(time) }
        return compared(path && strict(`${path.sql}::timestamptz`, [path], instantOf), instant)
      },
      () => compared(this.ofKind('time'), this.time()),
      () => compared(this.ofKind('time'), this.ofKind('time') ?? this.time()),
      () => {
        const [path, a, b] = [this.ofKind('time'), this.time(), this.time()]
        if (path === undefined) return undefined
        const sql = random.pick([path.sql, path.arrows ?? path.sql])
        return random.pick([
          strict(
            `(${sql} between ${a.sql} and ${b.sql})`,
            [path, a, b],
            (x, y, z) => compare(x, y) >= 0 && compare(x, z) <= 0,
          ),
          strict(
            `(${sql} in (${a.sql}, ${b.sql}))`,
            [path, a, b],
            (x, y, z) => compare(x, y) === 0 || compare(x, z) === 0,
          ),
        ])
      },
      () => {
        const list = this.listOf('word', 'integer')
        const item = this.constant(list?.spec.inner[0]?.kind === 'word' ? random.pick(words) : 9)
        const sql = random.pick([
          `list_contains(${list?.sql}, ${item.sql})`,
          `(${item.sql} in ${list?.sql})`,
        ])
        return list && strict(sql, [list, item], (items: Value[], value) => items.includes(value))
      },
      () => {
        const list = this.listOf('object')
        const member = list?.spec.inner[0]?.inner.find(
          ({ kind }) => kind === 'integer' || kind === 'fraction',
        )
        const sql = `(len(list_filter(${list?.sql}, lambda x: x.${member?.name} > 9)) > 0)`
        const isLarge = (item: Value): boolean => Number(memberOf(item, member?.name ?? '')) > 9
        return list && member && strict(sql, [list], (items: Value[]) => items.some(isLarge))
      },
    ]) as Expression
  }

  /** Tries a few at random, since the events may have no field of some kinds. */
  private first(options: readonly (() => Expression | undefined)[]): Expression | undefined {
    for (let i = 0; i < 20; i++) {
      const expression = this.random.pick(options)()
      if (expression !== undefined) return expression
    }
    return options[0]?.()
  }
}
