// The columns of relations and files, each with its lineage.

import type { DuckDBType } from '@duckdb/node-api'
import { quoteName } from '../../session/lexer.ts'
import { query, sideConnection, withPrepared } from '../duckdb.ts'
import { DuckDBTypeId } from '../duckdb-api.ts'
import { isFileScan } from '../file-scans.ts'
import type { TypedRelation } from '../relations.ts'
import { type Node, nodesOf, selectOf, star } from '../syntax/nodes.ts'
import { render } from '../syntax/tree.ts'
import {
  innerStrings,
  type Lineage,
  type Origin,
  type ScopeColumn,
  type Strings,
  unknownStrings,
} from './lineage.ts'
import { timeLengthMax } from './times/parse-time.ts'
import { StringFormats } from './times/string-formats.ts'
import { typeOfField } from './typed-fields.ts'

const sampleRows = 1000

export function scopeColumnsOf({
  columns,
  definition,
  inference,
  key,
}: TypedRelation): ScopeColumn[] {
  const records = (): Origin[] => (inference ? [{ inference, shape: inference.record }] : [])
  return columns.map(({ name, type, field }): ScopeColumn => {
    const isJson = type === 'JSON'
    if (name === '_key' || (name === key?.name && type === 'VARCHAR')) {
      return {
        name,
        type,
        strings: innerStrings(
          { origins: name === '_key' ? () => [] : records, isUnchecked: true, isKey: true },
          name,
        ),
      }
    }
    if (name === '_value') return { name, type, content: { origins: records, isUnchecked: true } }
    if (field === undefined || inference === undefined) return { name, type, isJson }
    const { origins } = innerStrings({ origins: records }, field.name)
    if (definition !== undefined) {
      if (isJson) return { name, type, field: { origins, isJson, declared: 'column' } }
      return {
        name,
        type,
        ...typeLineage(field.type, { origins, isUnchecked: type !== 'VARCHAR' }),
      }
    }
    const inferred = { origins, isJson }
    const isTyped = !isJson && /^[A-Z]/.test(typeOfField(inferred))
    const strings = type === 'VARCHAR' ? { origins } : undefined
    return { name, type, origin: origins()[0], ...(isTyped ? { strings } : { field: inferred }) }
  })
}

/** By table reference, the columns of the files that DuckDB reads itself. */
export async function describeFiles(statement: Node): Promise<Map<Node, ScopeColumn[]>> {
  const files = new Map<Node, ScopeColumn[]>()
  for (const table of nodesOf(statement)) {
    if (!isFileScan(table) || [...nodesOf(table)].some(each => each.class === 'PARAMETER')) continue
    const select = await render(selectOf([star()], table))
    const columns = await withPrepared(
      select,
      prepared =>
        Array.from({ length: prepared.columnCount }, (_, i) => ({
          name: prepared.columnName(i),
          ...typeLineage(prepared.columnType(i)),
        })),
      sideConnection,
    )
    const list = columns.map(({ name, strings }) =>
      strings ? `left(${quoteName(name)}, ${timeLengthMax + 1})` : 'null',
    )
    const rows = await query(
      `select ${list.join()} from (${select}) limit ${sampleRows}`,
      undefined,
      sideConnection,
    )
    files.set(
      table,
      columns.map((column, i) => {
        const texts = rows
          .map(row => row[i])
          .filter(text => typeof text === 'string' && text !== '')
        const formats = new StringFormats()
        for (const text of texts) formats.add(text as string)
        return texts.length === 0
          ? column
          : { ...column, strings: { ...unknownStrings, sampled: [formats] } }
      }),
    )
  }
  return files
}

/** For a value whose type is declared. */
function typeLineage(type: DuckDBType, strings: Strings = unknownStrings): Lineage {
  if (type.typeId === DuckDBTypeId.VARCHAR) {
    return type.alias === 'JSON' ? { isJson: true, content: strings } : { strings }
  }
  if (type.typeId === DuckDBTypeId.MAP) return { values: typeLineage(type.valueType) }
  if (type.typeId === DuckDBTypeId.LIST || type.typeId === DuckDBTypeId.ARRAY) {
    return { items: typeLineage(type.valueType, innerStrings(strings)) }
  }
  if (type.typeId !== DuckDBTypeId.STRUCT) return {}
  return {
    members: type.entryNames.map(name => ({
      name,
      ...typeLineage(type.typeForEntry(name), innerStrings(strings, name)),
    })),
  }
}
