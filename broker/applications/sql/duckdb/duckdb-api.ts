// Loads DuckDB's packages. They are CommonJS, and `import` would first scan all their files for exports, which doubles
// the time that they take to load.

import { createRequire } from 'node:module'
import type * as api from '@duckdb/node-api'

const require = createRequire(import.meta.resolve('@duckdb/node-api'))

const duckdb = require('@duckdb/node-api') as typeof api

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
} = duckdb
export type DuckDBTypeId = api.DuckDBTypeId
export type StatementType = api.StatementType

/** From the name of a type that is not nested. */
export function scalarTypeOf(name: string): api.DuckDBType {
  const [, width, scale] = /^DECIMAL\((\d+),(\d+)\)$/.exec(name) ?? []
  if (width !== undefined) return duckdb.DECIMAL(Number(width), Number(scale))
  return duckdb[name.replace(' WITH TIME ZONE', 'TZ') as 'BIGINT']
}

/** The low-level API. It is a dependency of the other package, and may be installed inside it. */
export const bindings = require('@duckdb/node-bindings') as typeof import('@duckdb/node-bindings')
