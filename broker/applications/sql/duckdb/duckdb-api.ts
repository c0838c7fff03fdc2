// Loads DuckDB's packages. They are CommonJS, and `import` would first scan all their files for exports, which doubles
// the time that they take to load.

import { createRequire } from 'node:module'
import type * as api from '@duckdb/node-api'

const require = createRequire(import.meta.resolve('@duckdb/node-api'))

export const {
  ANY,
  BIGINT,
  BOOLEAN,
  DECIMAL,
  DOUBLE,
  DuckDBInstance,
  DuckDBLogicalType,
  DuckDBScalarFunction,
  DuckDBTableFunction,
  DuckDBTimestampTZValue,
  DuckDBTupleValue,
  DuckDBTypeId,
  INTEGER,
  ResultReturnType,
  StatementType,
  TIMESTAMPTZ,
  VARCHAR,
} = require('@duckdb/node-api') as typeof api
export type DuckDBTypeId = api.DuckDBTypeId
export type StatementType = api.StatementType

/** The low-level API. It is a dependency of the other package, and may be installed inside it. */
export const bindings = require('@duckdb/node-bindings') as typeof import('@duckdb/node-bindings')
