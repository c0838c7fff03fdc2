// `CREATE TABLE` and `DROP TABLE`. Later statements of their transaction see them, and other clients once it commits.

import { LogloomError } from '../../../../../wire/errors.ts'
import { type SqlColumn, type SqlSummary, sqlColumnsBytesMax } from '../../../../../wire/sql.ts'
import { checkNewTopicName } from '../../../../../wire/topic-name.ts'
import { sqlError } from '../errors.ts'
import { quoteName } from '../lexer.ts'
import type { CreateTable, DropTable, ResultEvent } from '../messages.ts'
import {
  describeExecution,
  runExecution,
  type StatementContext,
  summaryOf,
} from '../run-execution.ts'
import { alreadyExists, protectedError, sendDrop } from './pending-ddl.ts'

const metadataName = /^_(key|value|headers|timestamp|partition|offset|revision)$/i
/** Types whose values are equal only if their texts are, which a lookup by key relies on. */
const keyType =
  /^(VARCHAR|U?(TINY|SMALL|BIG|HUGE)INT|U?INTEGER|UUID|DATE|TIMESTAMP[\w ]*|BOOLEAN|DECIMAL\([\d,]+\))$/

/** In bulk mode, the topic of a query is created before the first commit. */
export async function* createTable(
  context: StatementContext,
  { name, ifNotExists, definition, key, query }: CreateTable,
): AsyncGenerator<ResultEvent, SqlSummary> {
  const { committer, signal, transaction } = context
  checkNewTopicName(name)
  let summary = summaryOf('CREATE TABLE')
  if ((await transaction.relations(quoteName(name), signal)).length > 0) {
    if (ifNotExists) return summary
    throw alreadyExists(name)
  }
  transaction.checkCreate(name)
  const copy = query === undefined ? undefined : await planCopy(context, name, query)
  const relation = {
    name,
    topicId: transaction.nextNewId(),
    isTable: key !== undefined,
    partitions: 1,
    recordsEstimate: 0,
    definition: copy === undefined ? definition : copy.definition,
  }
  if (Buffer.byteLength(relation.definition ?? '') > sqlColumnsBytesMax)
    throw sqlError(
      'programLimitExceeded',
      `the column list is longer than ${sqlColumnsBytesMax} bytes (sqlColumnsBytesMax)`,
      'declare fewer columns',
    )
  const { columns = [] } = await describeExecution(context, `from ${quoteName(name)}`, { relation })
  if (copy === undefined) checkColumns(columns, key)
  let creation: Promise<void> | undefined
  if (copy !== undefined) {
    const create = (): Promise<void> => {
      if (creation === undefined) transaction.create(relation, false)
      return (creation ??= transaction.applyDdl(committer, signal))
    }
    const target = { ...relation, definition: copy.writtenDefinition, isTypedByQuery: true }
    const inserted = (yield* runExecution(context, copy.insert, { relation: target, create }))
      .summary
    const warnings = [...inserted.warnings, ...copy.warnings]
    summary = { ...inserted, command: summary.command, warnings }
  }
  if (creation === undefined) transaction.create(relation, ifNotExists)
  transaction.endStatement()
  return summary
}

export async function dropTable(
  { committer, signal, transaction, view }: StatementContext,
  { tables, ifExists }: DropTable,
): Promise<SqlSummary> {
  const found = []
  for (const { name, isQuoted } of tables) {
    const [relation] = await transaction.relations(quoteName(name), signal)
    if (relation !== undefined && (relation.name === name || !isQuoted)) {
      if (relation.isProtected === true) throw protectedError(relation)
      found.push(relation)
      continue
    }
    const hint = relation
      ? `a quoted name must match exactly: "${relation.name}"`
      : 'see SHOW TABLES'
    const missing = sqlError('undefinedTable', `${name} does not exist`, hint)
    const named = LogloomError.fromWire({ ...missing.toWire(), relation: name })
    const error = await view.explain(named, signal)
    if (!ifExists || error !== named) throw error
  }
  // The broker rejects and audits it now, before the rest of the transaction has any effect.
  for (const { name, denied } of found)
    if (denied?.includes('delete') === true) await sendDrop(committer, name, signal)
  transaction.drop(found)
  return summaryOf('DROP TABLE')
}

function checkColumns(columns: readonly SqlColumn[], key: string | undefined): void {
  for (const { name, type } of columns) {
    if (metadataName.test(name))
      throw sqlError('featureNotSupported', `${name} is a metadata column`, 'choose another name')
    if (name.toLowerCase() === key?.toLowerCase() && !keyType.test(type))
      throw sqlError(
        'featureNotSupported',
        `a primary key cannot be ${type}`,
        'use text, an integer, a decimal, a UUID, a date or a timestamp',
      )
  }
}

/** The query's metadata columns become the metadata of the new records, as far as they can. */
async function planCopy(context: StatementContext, name: string, query: string) {
  const describe = async (keepsJson: boolean): Promise<readonly SqlColumn[]> =>
    (await describeExecution({ ...context, isExhaustive: true, keepsJson }, `from (${query})`))
      .columns ?? []
  const columns = await describe(false)
  const fields = columns.filter(column => !metadataName.test(column.name))
  const lost =
    fields.length > 0 ? /^_(partition|offset|revision|value)$/i : /^_(partition|offset|revision)$/i
  const names = columns.map(column => column.name)
  const copied = names.filter(each => !lost.test(each)).map(quoteName)
  const omitted = names.filter(each => lost.test(each)).join(', ')
  const hint = 'rename them with AS to keep them'
  if (copied.length === 0) throw sqlError('featureNotSupported', `cannot copy ${omitted}`, hint)
  // A struct can read the JSON of a file, but writing it as one would add its absent members as nulls.
  const hasNested = fields.some(({ type }) => /^STRUCT|\]$/.test(type))
  return {
    definition: formatDefinition(columns),
    writtenDefinition: formatDefinition(hasNested ? await describe(true) : columns),
    insert: `insert into ${quoteName(name)} (${copied.join()}) select ${copied.join()} from (${query})`,
    warnings: omitted === '' ? [] : [`these metadata columns were not copied: ${omitted}; ${hint}`],
  }
}

function formatDefinition(columns: readonly SqlColumn[]): string | undefined {
  const fields = columns.filter(({ name }) => !metadataName.test(name))
  return fields.map(({ name, type }) => `${quoteName(name)} ${type}`).join(', ') || undefined
}
