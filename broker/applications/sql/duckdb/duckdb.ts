// The DuckDB instance of this process: in memory, and with settings that no statement of a user can change.

import type {
  DuckDBConnection,
  DuckDBMaterializedResult,
  DuckDBPreparedStatement,
  DuckDBValue,
} from '@duckdb/node-api'
import { evictOldest } from '../../../../wire/lru.ts'
import type { EngineOptions } from '../session/engine-process.ts'
import { quoteString } from '../session/lexer.ts'
import { DuckDBInstance } from './duckdb-api.ts'

export const options = JSON.parse(process.argv[2] as string) as EngineOptions

const { isConfined, memoryBytes, threads = isConfined ? 1 : undefined } = options
export const instance = await DuckDBInstance.create(':memory:', {
  autoinstall_known_extensions: 'false',
  autoload_known_extensions: 'false',
  allow_community_extensions: 'false',
  allow_persistent_secrets: 'false',
  // The process can be killed at any time, and would leave its temporary files behind.
  temp_directory: '',
  ...(memoryBytes === undefined ? {} : { memory_limit: `${memoryBytes}B` }),
  ...(threads === undefined ? {} : { threads: String(threads) }),
})

export const connection = await instance.connect()
/** For statements that must run while `connection` streams a result. */
export const sideConnection = await instance.connect()
await sideConnection.run("set TimeZone = 'UTC'; set Calendar = 'gregorian'")
await connection.run(`
  set TimeZone = 'UTC';
  set Calendar = 'gregorian';
  create schema public;
  use public;
  ${isConfined ? 'set enable_external_access = false;' : ''}
  set allowed_configs = ['disabled_optimizers', 'TimeZone'];
  set lock_configuration = true`)

let currentZone = 'UTC'

export const timeZone = (): string => currentZone

/** @param zone an IANA name, or an offset such as `+05:30` */
export async function setTimeZone(zone: string): Promise<void> {
  if (zone === currentZone) return
  const name = quoteString(zone.replace(/^[+-]/, 'GMT$&'))
  for (const each of [connection, sideConnection])
    await query(`set TimeZone = ${name}`, undefined, each)
  currentZone = zone
}

const preparedMax = 64

/** Statements that stay prepared, with no values bound. */
export class PreparedStatements {
  /** The least recently used first. */
  private readonly byKey = new Map<string, DuckDBPreparedStatement>()

  /** Like {@link withPrepared}. `key` MUST determine the text. */
  async use<T>(
    key: string,
    sql: string,
    use: (prepared: DuckDBPreparedStatement) => T | Promise<T>,
    on: DuckDBConnection,
  ): Promise<T> {
    const id = `${on === connection}${key}`
    const prepared = this.byKey.get(id) ?? (await on.prepare(sql))
    this.byKey.delete(id)
    this.byKey.set(id, prepared)
    try {
      return await use(prepared)
    } finally {
      prepared.clearBindings()
    }
  }

  /** Destroys the oldest statements, or all. Call it only while none runs. */
  trim(isAll: boolean): void {
    while (this.byKey.size > (isAll ? 0 : preparedMax)) evictOldest(this.byKey)[1].destroySync()
  }
}

const ownStatements = new PreparedStatements()

/** Runs one of our own statements. With `values`, it stays prepared, so its text MUST be a constant. */
export async function query(
  sql: string,
  values?: DuckDBValue[],
  on = connection,
): Promise<DuckDBValue[][]> {
  const run = (prepared: DuckDBPreparedStatement): Promise<DuckDBMaterializedResult> => {
    prepared.bind(values ?? [])
    return prepared.run()
  }
  const result = await (values === undefined ? on.run(sql) : ownStatements.use(sql, sql, run, on))
  try {
    // Fetching would take another trip to DuckDB's thread for each chunk, and one for the end.
    return Array.from({ length: result.chunkCount }, (_, i) => result.getChunk(i).getRows()).flat()
  } finally {
    result.closeSync()
  }
}

/**
 * Prepares exactly one statement. Never leave a prepared statement or a result to the garbage collector: collecting it
 * while a table function runs deadlocks the process.
 */
export async function withPrepared<T>(
  sql: string,
  use: (prepared: DuckDBPreparedStatement) => T | Promise<T>,
  on = connection,
): Promise<T> {
  const prepared = await on.prepare(sql)
  try {
    return await use(prepared)
  } finally {
    prepared.destroySync()
  }
}
