// SQL in the broker (docs/reference/sql.md, protocol.md 15). It has no state: statements use the operations of topics
// and tables.

import type { Application } from '../../gateway/application.ts'
import { sqlRoute, sqlSchemas } from './http.ts'
import { sqlOperations } from './operations.ts'
import { postgresProtocol } from './postgres/index.ts'
import { SqlService } from './service.ts'
import { requireDuckDb } from './session/installation.ts'

export const sql: Application = {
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
      metrics: registry => service.pool.metrics(registry),
      close: () => service.pool.close(),
    }
  },
}
