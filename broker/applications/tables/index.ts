// Tables: a transactional key-value store on compacted topics (docs/develop/tables.md, protocol.md 14).

import { tableConfigKey } from '../../../wire/tables.ts'
import type { Application } from '../../gateway/application.ts'
import type { ServiceContext } from '../../service/context.ts'
import { createTableOperation, listTablesOperation } from './admin.ts'
import { rowsPart } from './commit.ts'
import { expiryCorrectionTask } from './corrected-expiry.ts'
import { rowExpiryTask } from './expiry.ts'
import { tableRoutes, tableSchemas } from './http/routes.ts'
import { lookupOperation } from './lookup.ts'
import { tableMetrics } from './metrics.ts'
import { repairFindings, repairTask } from './repair.ts'
import { tableState } from './state/table-machine.ts'
import { tableTopicHooks } from './topic-hooks.ts'
import { undoRows } from './undo/undo-rows.ts'
import { streamRows } from './watch/event-stream.ts'
import { watchOperation } from './watch/operation.ts'
import { Watchers } from './watch/watchers.ts'

export const tables: Application<ServiceContext> = {
  state: tableState,
  start: context => {
    const watchers = new Watchers(context)
    return {
      operations: {
        createTable: createTableOperation,
        listTables: listTablesOperation,
        lookup: lookupOperation,
        watch: watchOperation(watchers),
      },
      transaction: rowsPart,
      routes: tableRoutes((http, table) => streamRows(http, table, watchers)),
      schemas: tableSchemas,
      topicSettings: {
        [tableConfigKey]: {
          type: 'boolean',
          default: 'false',
          values: ['true'],
          doc: 'The topic is a Logloom table. Set only at creation.',
          listTopics: { true: { table: true } },
          describeTopic: { true: { table: true } },
        },
      },
      topics: tableTopicHooks(context),
      undoRows,
      tasks: [rowExpiryTask, expiryCorrectionTask, repairTask].map(task => task(context.broker)),
      metrics: registry => tableMetrics(registry, context, watchers),
      findings: () => repairFindings(context.broker),
    }
  },
}
