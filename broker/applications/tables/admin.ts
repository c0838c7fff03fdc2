// `createTable` and `listTables` (protocol.md 14.1).

import { mapSliced } from '../../../wire/async/time-slice.ts'
import { LogloomError } from '../../../wire/errors.ts'
import type { ServiceResponse } from '../../../wire/responses/responses.ts'
import { tableConfigKey } from '../../../wire/tables.ts'
import type { ApplicationOperation } from '../../gateway/application.ts'
import type { ApplicationContext } from '../../service/application-context.ts'
import type { Caller } from '../../service/caller.ts'
import { anyPrincipal } from '../../service/permissions.ts'
import type { NoParams } from '../../service/requests.ts'
import { allTopicRows } from '../../service/response-rows.ts'
import { notATable } from './find-table.ts'
import { type CreateTableRequest, parseCreateTable } from './requests.ts'
import { tableState } from './state/table-machine.ts'
import { isTable } from './state/topic-rules.ts'

export const createTableOperation: ApplicationOperation<CreateTableRequest> = {
  api: 'admin',
  parse: parseCreateTable,
  rule: (access, { table }) => access.requireCreate(table),
  handle: createTable,
  auditedFields: ['table', 'config'],
}

export const listTablesOperation: ApplicationOperation<NoParams> = {
  api: 'admin',
  parse: () => undefined,
  rule: anyPrincipal,
  handle: listTables,
  responseRows: allTopicRows,
  isListing: true,
}

async function createTable(
  context: ApplicationContext,
  { table, config, ifNotExists, producer }: CreateTableRequest,
  caller: Caller,
): Promise<ServiceResponse<'createTable'>> {
  const { broker } = context
  const request = {
    topic: table,
    config: { ...config, [tableConfigKey]: 'true' },
    ifNotExists,
    producer,
  }
  const topic = await context.createTopic(request, caller).catch((error: unknown) => {
    const existing = broker.topicByName(table)
    const isTaken = error instanceof LogloomError && error.code === 'TOPIC_EXISTS'
    throw isTaken && existing !== undefined && !isTable(existing)
      ? notATable(table, error.details)
      : error
  })
  const { topicId, created } = topic as ServiceResponse<'createTopic'>
  return { table, topicId, created }
}

async function listTables(
  { broker }: ApplicationContext,
  _request: NoParams,
  { access }: Caller,
): Promise<ServiceResponse<'listTables'>> {
  await broker.fresh()
  const machine = broker.machineOf(tableState)
  const visible = [...broker.topics()].filter(
    topic => isTable(topic) && (access?.mayDescribe('topic', topic.name) ?? true),
  )
  const tables = await mapSliced(visible, ({ id, name }) => {
    const { rows, bytes } = machine.stats(id)
    return { table: name, topicId: id, rows, bytes }
  })
  return { tables: tables.sort((a, b) => (a.table < b.table ? -1 : 1)) }
}
