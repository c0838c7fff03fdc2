// Converts some columns of a query's result, with an outer `SELECT * REPLACE (…)`.

import { findNamed } from '../lineage/columns.ts'
import { columnRef, type Node, replace, selectFrom, star } from '../syntax/nodes.ts'
import { type Field, lineageOf, type ScopeColumn, withLineage } from './lineage.ts'
import { type FieldConverter, typeOfField } from './typed-fields.ts'

type Columns = readonly ScopeColumn[]

/** Wraps a query if `convert` rewrites a reference to one of its columns. @returns its columns afterwards */
export function replaceColumns(
  query: Node,
  columns: Columns,
  convert: (value: Node, column: ScopeColumn) => void,
): Columns {
  const replace_list: { key: string; value: Node }[] = []
  const converted = columns.map(column => {
    const { name } = column
    if (name === '' || findNamed(columns, name) !== column || column.isCandidate) return column
    const value = withLineage(columnRef(name), column)
    convert(value, column)
    if (value.class === 'COLUMN_REF') return column
    replace_list.push({ key: name, value })
    return { ...lineageOf(value), name }
  })
  if (replace_list.length > 0) {
    replace(query, node => selectFrom([{ ...star(), replace_list }], node))
  }
  return converted
}

/** Wraps a query so that the chosen objects and arrays among its columns are structs and lists. */
export function convertResult(
  converter: FieldConverter,
  query: Node,
  columns: Columns,
  isChosen: (field: Field) => boolean,
): void {
  replaceColumns(query, columns, (value, { field }) => {
    if (field === undefined || field.declared === 'column') return
    if (/^(object|array)$/.test(typeOfField(field)) && isChosen(field)) {
      converter.convert(value, field, 'keep')
    }
  })
}
