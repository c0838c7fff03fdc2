// Random statements that import a file of ./file-contents.ts, and what each must store.

import { isDeepStrictEqual } from 'node:util'
import type { FuzzRandom } from '../../../../support/fuzz/random.ts'
import { type FileCell, type FileColumn, type RandomFile, rowCount } from './file-contents.ts'

export interface ImportedColumn {
  readonly source: FileColumn
  /** That of the target. Undefined if `CREATE TABLE … AS` infers it. */
  readonly type: string | undefined
  readonly expression: string
}

export interface Import {
  /** Creates and fills `TARGET` from `FILE`. With inferred types, it also checks that they can read the records. */
  readonly text: string
  readonly columns: readonly ImportedColumn[]
  /** Whether all values can be stored, and the statement has only one meaning. */
  readonly isOrdinary: boolean
}

/** `LIST` has `id` and an expression for each column, and `FILTER` is true for all rows. */
const queries = [
  'select LIST from FILE f where FILTER',
  'select LIST from FILE f where FILTER order by f.id desc limit 9',
  'with f as (from FILE) select LIST from f where FILTER',
  'with w(id, x, y, z) as (select LIST from FILE f) select id, x as a, y as b, z as c from w',
  'select LIST from (select c, b, a, id from FILE) f where FILTER',
  'select * exclude (n) from (select LIST, 1 as n from FILE f)',
  'select LIST from range(9) r(id) join FILE f using (id) where FILTER',
  'select s.* from FILE g join (select LIST from FILE f) s on g.id = s.id',
  'select LIST from FILE f where id < 2 union all select LIST from FILE f where id >= 2',
  'select distinct on (id) LIST from FILE f',
  'select columns(*) from (select LIST from FILE f)',
]
const withIds = `insert into TARGET (id) from range(${rowCount});`
const merge = 'merge into TARGET t using'
const writes = [
  'create table TARGET as QUERY',
  'create table TARGET as QUERY',
  'create table TARGET as from FILE',
  'insert into TARGET QUERY',
  'insert into TARGET by name (QUERY)',
  'insert into TARGET (c, b, a, id) select c, b, a, id from (QUERY)',
  'insert into TARGET from FILE',
  `${withIds} insert or replace into TARGET QUERY`,
  `${withIds} update TARGET t set ASSIGNMENTS from FILE f where t.id = f.id and FILTER`,
  `${withIds} ${merge} FILE f on t.id = f.id when matched then update set ASSIGNMENTS`,
  `${merge} (QUERY) s using (id) when not matched then insert by name`,
  `${merge} FILE f using (id) when not matched then insert *`,
]
/** These return the value of `@`. */
const copies = [
  ...Array<string>(6).fill('@'),
  'coalesce(@, null)',
  'case when f.id >= 0 then @ end',
  '(select @)',
  '[@][1]',
  "({'m': @}).m",
]
const textCopies = ['@::text', 'cast(@ as varchar)', "@ || ''", "concat('', @)"]

export function randomImport(random: FuzzRandom, file: RandomFile): Import {
  const write = random.pick(writes).replace('QUERY', random.pick(queries))
  const isCreate = write.startsWith('create')
  const hasExpressions = /LIST|ASSIGNMENTS/.test(write)
  const columns = file.columns.map((source): ImportedColumn => {
    const isIncomplete = source.kind === 'incomplete'
    const isText = source.type !== 'json' && (random.oneIn(2) || (isIncomplete && !hasExpressions))
    const type = isText ? 'text' : source.type
    const isCast = hasExpressions && random.oneIn(3)
    const value = isIncomplete && !isText && (isCast || !isCreate) ? "nullif(@, 'n/a')" : '@'
    const cast = type === 'text' ? random.pick(textCopies) : `try_cast(@ as ${type})`
    const copy = random.pick(copies).replace('@', value)
    const expression = (isCast ? cast.replace('@', `(${copy})`) : copy).replace(
      '@',
      `f.${source.name}`,
    )
    return { source, type: isCreate && !isCast ? undefined : type, expression }
  })
  const list = (format: (column: ImportedColumn, name: string) => string): string =>
    columns.map(column => format(column, column.source.name)).join(', ')
  const create = `create table TARGET (id int primary key, ${list(({ type }, name) => `${name} ${type}`)});`
  const text = write
    .replaceAll('LIST', `f.id, ${list(({ expression }, name) => `${expression} as ${name}`)}`)
    .replace(
      'ASSIGNMENTS',
      list(({ expression }, name) => `${name} = ${expression}`),
    )
    .replace('FILTER', filterOn(random.pick(file.columns)))
  const isAmbiguous = ({ source, type }: ImportedColumn): boolean =>
    source.kind === 'surrogate' ||
    (type === undefined && source.kind === 'incomplete' && file.extension === 'csv') ||
    (type === undefined && hasEqualVersions(source))
  return {
    text: isCreate ? `${text}; from TARGET` : `${create} ${text}`,
    columns,
    isOrdinary: !columns.some(isAmbiguous),
  }
}

/** It needs the column's values, even if the import stores their text. */
function filterOn({ name, kind, isText }: FileColumn): string {
  if (!isText && /integer|amount|float/.test(kind)) return `f.${name} + 100 > 0`
  if (!isText && /date|time/.test(kind)) return `f.${name} between '2025-12-01' and '2026-12-31'`
  return `f.${name} is not null`
}

const hasEqualVersions = ({ kind, cells, isText }: FileColumn): boolean =>
  kind === 'version' &&
  !isText &&
  ['1.1', '1.10'].every(each => cells.some(({ text }) => text === each))

/** Whether `stored`, a member of a record, is what the file has in that row. */
export function isUnchanged(
  { source, type }: ImportedColumn,
  row: number,
  stored: unknown,
): boolean {
  const { text, value } = source.cells[row] as FileCell
  if (type === 'text' || (type === undefined && source.isText)) return stored === text
  if (source.kind === 'version') return !hasEqualVersions(source) && Number(stored) === Number(text)
  if (typeof value !== 'number' || stored === null) return isDeepStrictEqual(stored, value)
  return (/date|time/.test(source.kind) ? Date.parse(stored as string) : Number(stored)) === value
}
