// Finds the files that a statement names as tables, as in `FROM 'orders.csv'`, and has the parent prepare them.

import { basename } from 'node:path'
import { LogloomError } from '../../../../wire/errors.ts'
import { quoteString } from '../session/lexer.ts'
import type { Execution, FileFailure, FileRequest, Relation } from '../session/messages.ts'
import { sideConnection, withPrepared } from './duckdb.ts'
import { insertConversions, planRead } from './file-columns/column-reads.ts'
import type { SourceColumn } from './file-columns/lineage.ts'
import { recordUses } from './file-columns/statement-lineage.ts'
import { call } from './parent.ts'
import type { TypedRelation } from './relations.ts'
import { ctesOf, isWrite, type Node, nodesOf, pathOf, replace, tableRef } from './syntax/nodes.ts'
import { parse } from './syntax/tree.ts'

/** Replaces each by a query, or by a relation. @returns those relations */
export async function openFiles(
  execution: Execution,
  statement: Node,
  relations: readonly TypedRelation[],
): Promise<Relation[]> {
  const nodes = [...nodesOf(statement)]
  const taken = [...relations, ...nodes.flatMap(ctesOf)].map(({ name }) => name.toLowerCase())
  const hasCondition = nodes.some(
    ({ where_clause, condition, type }) =>
      where_clause ?? (type === 'JOIN' ? undefined : condition),
  )
  const writes = isWrite(statement)
  const references = nodes
    .filter(({ type }) => type === 'BASE_TABLE')
    .flatMap(node => {
      // DuckDB also takes a quoted or dotted name for a file, if there is no such table.
      const path = pathOf(node).join('.')
      const name = path.replace(/^(memory\.)?(public\.)?/i, '').toLowerCase()
      if (!path.includes('.') || taken.includes(name)) return []
      const insert = wholeInsertOf(statement, node, relations)
      // A whole INSERT copies the JSON of each field. `CREATE TABLE … AS` first describes its query.
      const includesJson = writes
        ? insert === undefined
        : execution.isExhaustive === true && execution.type === 'describe'
      const described = unwrap(call('describeFile', { path, includesJson }))
      const columns = described?.map((column): SourceColumn => ({ ...column, uses: [] }))
      const alias = node.alias || (/[^.]+/.exec(basename(path))?.[0] ?? '')
      if (columns !== undefined) node.alias = alias
      return { node, path, alias, insert, columns }
    })
  const sources = new Map(
    references.flatMap(({ node, columns }) => (columns ? [[node, columns]] : [])),
  )
  if (sources.size > 0) await recordUses(statement, sources, relations, execution.values)
  const files: Relation[] = []
  for (const { node, path, alias, insert, columns = [] } of references) {
    const reads = columns.map(column => {
      const read = planRead(column, path, { isWrite: writes, isWholeInsert: insert !== undefined })
      insertConversions(column, path, read, type =>
        unwrap(call('openParser', { path, name: column.name, type })),
      )
      return read
    })
    const isParquet = /\.parquet$/i.test(path)
    const names = isParquet && insert !== undefined ? await parquetNames(path) : undefined
    const isUnfilteredWrite = writes && !hasCondition
    const file = unwrap(call('openFile', { path, insert, names, isUnfilteredWrite, reads }))
    if (file === undefined) continue
    node.alias = alias
    let table: Node
    if ('query' in file) table = { type: 'SUBQUERY', subquery: { node: await parse(file.query) } }
    else {
      // Paths can differ only in case, and a file can be used twice.
      const count = files.filter(
        each => each.name.trim().toLowerCase() === path.toLowerCase(),
      ).length
      const relation = { topicId: -1, isTable: false, partitions: 1, recordsEstimate: file.records }
      files.push({
        ...relation,
        name: path + ' '.repeat(count),
        file: { copy: file.copy, isCopied: insert !== undefined },
      })
      table = tableRef(path + ' '.repeat(count))
    }
    replace(node, ({ sample, column_name_alias }) => ({ ...table, sample, column_name_alias }))
  }
  return files
}

function unwrap<T extends object | undefined>(response: T | FileFailure): T {
  if (response !== undefined && 'error' in response) throw LogloomError.fromWire(response.error)
  return response
}

/** For an `INSERT` that takes all columns of this table as they are. */
function wholeInsertOf(
  statement: Node,
  table: Node,
  relations: readonly TypedRelation[],
): FileRequest['insert'] {
  const source = (statement['select_statement'] as Node | undefined)?.['node'] as Node | undefined
  const target = relations.find(
    ({ name }) => name.toLowerCase() === String(statement['table']).toLowerCase(),
  )
  const list = (source?.['select_list'] ?? []) as Node[]
  const isAll = (item: Node): boolean =>
    item.class === 'STAR' &&
    Object.values(item).every(
      value => typeof value !== 'object' || value === undefined || (value as []).length === 0,
    )
  if (
    target === undefined ||
    source?.['from_table'] !== table ||
    list.length > 1 ||
    !list.every(isAll)
  ) {
    return undefined
  }
  const listed = (statement['columns'] as string[]).map(name => name.toLowerCase())
  const byPosition = listed.length > 0 ? listed : undefined
  return {
    target: target.name,
    isDeclared: target.definition !== undefined,
    targetColumns: target.columns.map(({ name, type }) => ({ name, type })),
    columns: statement['column_order'] === 'INSERT_BY_NAME' ? 'byName' : byPosition,
  }
}

const parquetNames = (path: string): Promise<string[]> =>
  withPrepared(
    `from read_parquet(${quoteString(path)})`,
    select => Array.from({ length: select.columnCount }, (_, i) => select.columnName(i)),
    sideConnection,
  )
