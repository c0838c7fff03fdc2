// SQL in the broker (docs/develop/sql.md, protocol.md 15). It has no state: statements use the operations of topics
// and tables.

import { LogloomError } from '../../../wire/errors.ts'
import { sqlColumnsBytesMax, sqlColumnsKey } from '../../../wire/sql.ts'
import type { Application } from '../../gateway/application.ts'
import type { ServiceContext } from '../../service/context.ts'
import { checkRow } from './columns/check-row.ts'
import { sqlRoute, sqlSchemas } from './http.ts'
import { sqlOperations } from './operations.ts'
import { postgresProtocol } from './postgres/index.ts'
import { SqlService } from './service.ts'
import { requireDuckDb } from './session/installation.ts'

export const sql: Application<ServiceContext> = {
  checkSettings: settings => {
    if (settings.sql) requireDuckDb()
  },
  start: context => {
    const service = new SqlService(context)
    return {
      operations: sqlOperations(service),
      routes: [sqlRoute(service)],
      schemas: sqlSchemas,
      protocols: [postgresProtocol(context, service)],
      topicSettings: {
        [sqlColumnsKey]: {
          type: 'string',
          default: '',
          doc: 'The columns that SQL sees, as in CREATE TABLE. Without it they are inferred.',
          isPublic: true,
          parse: list => sqlColumnsOf(list),
        },
      },
      rules: { checkRow },
      capabilities: context.settings.sql ? { sql: true } : {},
      metrics: registry => service.pool.metrics(registry),
      close: () => service.pool.close(),
    }
  },
}

/** Statements parse the list. @throws INVALID_CONFIG */
function sqlColumnsOf(list: string): string {
  const [key, limit, actual] = [sqlColumnsKey, sqlColumnsBytesMax, Buffer.byteLength(list)]
  if (actual > 0 && actual <= limit) return list
  const message = `${key} has ${actual} bytes: use 1 to ${limit} (sqlColumnsBytesMax)`
  const hint = 'use a column list such as "id bigint, name text", or unset it'
  throw new LogloomError('INVALID_CONFIG', message, { key, limit, actual }, { hint })
}
