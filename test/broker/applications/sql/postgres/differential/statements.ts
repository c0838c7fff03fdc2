// Random tables and statements from ./grammar.ts.

import type { FuzzRandom } from '../../../../../support/fuzz/random.ts'
import { expressions, queries, type Type, types, values, writes } from './grammar.ts'

export interface Statement {
  readonly text: string
  readonly parameters: readonly { readonly type: Type; readonly text: string | null }[]
  /** Whether it may write JSON's null to a column, which reads back as SQL's NULL. */
  readonly mayStoreJsonNull: boolean
  readonly isWrite: boolean
}

const allTypes = Object.keys(types) as Type[]
/** Equal intervals can be written differently, and either may represent a group. */
const orderedTypes = allTypes.filter(type => type !== 'json' && type !== 'interval')
const quote = (text: string): string => `'${text.replaceAll("'", "''")}'`

/** `CREATE TABLE t`, and an `INSERT` for each of its rows. */
export function tableOf(random: FuzzRandom): string[] {
  const literal = (type: Type): string => quote(random.pick(values[type]))
  const columns = allTypes.map(type => {
    const { column, names } = types[type]
    return `${column} ${random.pick<string>(names)}${random.oneIn(3) ? ` default ${literal(type)}` : ''}`
  })
  const check = random.pick([
    String.raw`s not like 'ab\_%'`,
    'n / 3 <> 3',
    'x::float <> 1234567.875',
  ])
  const rows = Array.from({ length: 7 }, (_, id) => {
    const cells = allTypes.map(type =>
      random.pick(['null', 'default', ...Array(5).fill(literal(type))]),
    )
    return `insert into t values (${id}, ${cells.join(', ')})`
  })
  return [`create table t (id int primary key, ${columns.join(', ')}, check (${check}))`, ...rows]
}

export function statementOf(random: FuzzRandom, hasParameters: boolean): Statement {
  // A statement without a table is several times as fast.
  const percentile = random.below(100)
  const isWrite = percentile < 8
  const template = random.pick(
    isWrite ? writes : percentile < 28 ? queries : ['select {any}', 'select {any}, {any}'],
  )
  const parameters: Statement['parameters'][number][] = []
  const hasColumns = /\b(from t|update t)\b/.test(template)

  const value = (type: Type, isUntyped: boolean): string => {
    const text = random.oneIn(12) ? null : random.pick(values[type])
    const sql =
      hasParameters && !random.oneIn(3)
        ? `$${parameters.push({ type, text })}`
        : text === null
          ? 'null'
          : quote(text)
    if (isUntyped) return sql
    const isNumber = /^(int|numeric)$/.test(type) && sql.startsWith("'") && random.oneIn(2)
    return isNumber ? `(${text})` : `(${sql}::${random.pick<string>(types[type].names)})`
  }
  const expression = (type: Type, depth: number): string => {
    if (depth === 0 || random.oneIn(6))
      return hasColumns && !random.oneIn(3) ? `t.${types[type].column}` : value(type, false)
    const generic = [
      `coalesce({${type}}, {${type}?})`,
      `case when {bool} then {${type}} else {${type}?} end`,
    ]
    const chosen = random.pick(random.oneIn(10) ? generic : expressions[type])
    return `(${expand(chosen, depth - 1)})`
  }
  const operand = (type: Type, depth: number): string =>
    random.oneIn(3) ? expression(type, depth) : value(type, true)
  const some = (): Type[] => [...new Set([0, 1, 2].map(() => random.pick(allTypes)))]
  const expand = (text: string, depth: number): string =>
    text
      .replace(/\{:((?:[^{}]|\{\w+\??\})*)\}/g, (_, words: string) =>
        random.pick(words.split('|')).replaceAll('¦', '|'),
      )
      .replace(/\{(\w+)(\??)\}/g, (_, name: string, mayBeUntyped: string) => {
        if (name === 'any')
          return expression(random.pick(random.oneIn(2) ? allTypes : ['bool', 'text']), depth)
        if (name === 'key') return `coalesce(${expression(random.pick(orderedTypes), 1)})`
        const chosen = some()
        const columns = chosen.map(type => types[type].column)
        if (name === 'set')
          return chosen.map((type, i) => `${columns[i]} = ${operand(type, 1)}`).join(', ')
        if (name === 'insert') {
          const row = (id: number): string =>
            `(${id}, ${chosen.map(type => operand(type, 1)).join(', ')})`
          return `insert into t (id, ${columns.join(', ')}) values ${row(5 + random.below(8))}, ${row(20)}`
        }
        return mayBeUntyped ? operand(name as Type, depth) : expression(name as Type, depth)
      })
  const text = expand(template, 1 + random.below(2))
  return { text, parameters, isWrite, mayStoreJsonNull: isWrite && /-> |to_json/.test(text) }
}
