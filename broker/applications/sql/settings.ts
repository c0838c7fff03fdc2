// The broker settings of SQL.

export const sqlSettings = {
  sql: {
    type: 'boolean',
    default: false,
    doc: 'run SQL for the SDK, HTTP, the console and PostgreSQL clients; needs DuckDB',
  },
  sqlPrincipals: {
    type: 'list',
    default: [],
    doc: 'principals besides administrators that are trusted to run SQL in the broker',
    allows: 'run SQL',
  },
  sqlTimeoutMs: {
    type: 'number',
    default: 30_000,
    unit: 'ms',
    doc: 'how long a statement may run, including sending its result',
    max: 86_400_000,
    limit: '`SQL_ERROR`',
  },
  sqlMemoryBytes: {
    type: 'number',
    default: 512 << 20,
    unit: 'bytes',
    doc: "DuckDB's memory in each of up to 4 engine processes",
    min: 64 << 20,
    limit: '`SQL_ERROR`',
  },
} as const
