// `CREATE TABLE` and `DROP TABLE`. They create and delete topics, so they take effect at once.

import { LogloomError } from '../../../../../wire/errors.ts'
import { type SqlColumn, type SqlSummary, sqlColumnsKey } from '../../../../../wire/sql.ts'
import { sqlError } from '../errors.ts'
import { quoteName } from '../lexer.ts'
import type { Relation, ResultEvent } from '../messages.ts'
import { describeJob, runJob, type StatementContext, summaryOf } from '../run-job.ts'
import { type CreateTable, parseDropTable } from './parse-ddl.ts'

const metadataName = /^_(key|value|headers|timestamp|partition|offset|revision)$/i
/** Types whose values are equal only if their texts are, which a lookup by key relies on. */
const keyType =
  /^(VARCHAR|U?(TINY|SMALL|BIG|HUGE)INT|U?INTEGER|UUID|DATE|TIMESTAMP[\w ]*|BOOLEAN|DECIMAL\([\d,]+\))$/

/** With a query, the topic is created only once the rows are known to fit, or in bulk mode before the first commit. */
export async function* createTable(
  context: StatementContext,
  { name, ifNotExists, definition, key, query }: CreateTable,
): AsyncGenerator<ResultEvent, SqlSummary> {
  const { committer, signal, transaction } = context
  const exists = sqlError(
    'duplicateTable',
    `${name} already exists`,
    `use another name or IF NOT EXISTS; to declare its columns, change its topic setting ${sqlColumnsKey}`,
  )
  let summary = summaryOf('CREATE TABLE')
  try {
    if ((await transaction.relations(quoteName(name), signal)).length > 0) throw exists
    const isTable = key !== undefined
    const copy = query === undefined ? undefined : await planCopy(context, name, query)
    const declared = copy === undefined ? definition : copy.definition
    const relation = {
      name,
      topicId: -1,
      isTable,
      partitions: 1,
      recordsEstimate: 0,
      definition: declared,
    }
    const { columns = [] } = await describeJob(context, `from ${quoteName(name)}`, { relation })
    if (copy === undefined) checkColumns(columns, key)
    const config = declared === undefined ? {} : { [sqlColumnsKey]: declared }
    const send = async (): Promise<void> => {
      // Rows must not disappear with the broker's default retention.
      const kept = { ...config, 'retention.ms': '-1', 'retention.bytes': '-1' }
      const { topicId, partitions = 1 } = await (isTable
        ? committer.send('createTable', { table: name, config }, signal)
        : committer.send('createTopic', { topic: name, config: kept }, signal))
      transaction.created({ ...relation, topicId, partitions } as Relation)
    }
    let creation: Promise<void> | undefined
    const create = (): Promise<void> => (creation ??= send())
    if (copy !== undefined) {
      const inserted = (yield* runJob(context, copy.insert, { relation, create })).summary
      const warnings = [...inserted.warnings, ...copy.warnings]
      summary = { ...inserted, command: summary.command, warnings }
    }
    await create()
    transaction.endStatement()
    return summary
  } catch (error) {
    if (isUnknownSetting(error))
      throw new LogloomError(
        'UNSUPPORTED_VERSION',
        'CREATE TABLE needs broker 0.8.0',
        {},
        { cause: error, hint: 'upgrade the broker, or write to an existing topic or table' },
      )
    const isTaken = error instanceof LogloomError && /^(TOPIC_EXISTS|NOT_A_TABLE)$/.test(error.code)
    if (!isTaken && error !== exists) throw error
    if (!ifNotExists) throw exists
    return summaryOf('CREATE TABLE')
  }
}

/** Brokers before 0.8.0 respond with the settings that they know. */
function isUnknownSetting(error: unknown): boolean {
  const details = error instanceof LogloomError ? error.details : {}
  return details['key'] === sqlColumnsKey && details['known'] !== undefined
}

export async function dropTable(context: StatementContext, text: string): Promise<SqlSummary> {
  const { committer, signal, transaction, view } = context
  const { names, ifExists } = parseDropTable(text)
  const found = new Set<string>()
  for (const name of names) {
    const [relation] = await transaction.relations(quoteName(name), signal)
    if (relation !== undefined) {
      transaction.checkDrop(relation.name)
      found.add(relation.name)
      continue
    }
    const missing = sqlError('undefinedTable', `${name} does not exist`, 'see SHOW TABLES')
    const named = LogloomError.fromWire({ ...missing.toWire(), relation: name })
    const error = await view.explain(named, signal)
    if (!ifExists || error !== named) throw error
  }
  for (const topic of found) {
    await committer.send('deleteTopic', { topic }, signal).catch((error: unknown) => {
      if (!(ifExists && error instanceof LogloomError && error.code === 'UNKNOWN_TOPIC'))
        throw error
    })
    transaction.dropped(topic)
  }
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
  const { columns = [] } = await describeJob(context, `from (${query})`)
  const fields = columns.filter(column => !metadataName.test(column.name))
  const lost =
    fields.length > 0 ? /^_(partition|offset|revision|value)$/i : /^_(partition|offset|revision)$/i
  const names = columns.map(column => column.name)
  const copied = names.filter(each => !lost.test(each)).map(quoteName)
  const omitted = names.filter(each => lost.test(each)).join(', ')
  const hint = 'rename them with AS to keep them'
  if (copied.length === 0) throw sqlError('featureNotSupported', `cannot copy ${omitted}`, hint)
  const list = fields.map(field => `${quoteName(field.name)} ${field.type}`)
  return {
    definition: list.length === 0 ? undefined : list.join(', '),
    insert: `insert into ${quoteName(name)} (${copied.join()}) select ${copied.join()} from (${query})`,
    warnings: omitted === '' ? [] : [`these metadata columns were not copied: ${omitted}; ${hint}`],
  }
}
