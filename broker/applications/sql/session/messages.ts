// What the engine process and its parent send each other, in the frames of frames.ts.
//
// The parent sends an execution. The engine then makes calls, one at a time, and blocks until each has its response,
// because a DuckDB table function cannot await. It holds no credential, and what it keeps from one execution to
// the next changes no result.

import type { WireError } from '../../../../wire/errors.ts'
import type { DecodeOutput, RecordField, Resolution, SchemaId } from '../../../../wire/schemas.ts'
import type { SqlCell, SqlColumn, SqlParameter } from '../../../../wire/sql.ts'

/** The engine's end of the pipe. */
export const engineFd = 3

/** A topic or table at the position of the transaction. */
export interface Relation {
  readonly name: string
  /** Negative until it exists. */
  readonly topicId: number
  readonly isTable: boolean
  readonly partitions: number
  /** For the optimizer. */
  readonly recordsEstimate: number
  /** Its stored size, if it exists. */
  readonly sizeBytes?: number | undefined
  /** Two samples of one version are equal. A table's `end` is its next offset. Without it, no sample is kept. */
  readonly sampleVersion?: { readonly id: string; readonly end: number } | undefined
  /** The column list of its `CREATE TABLE`. Without one, the columns are inferred. */
  readonly definition?: string | undefined
  /** Set while `CREATE TABLE … AS` fills it. */
  readonly isTypedByQuery?: boolean
  /** Which of `create`, `read`, `write` and `delete` the caller may not do. Older brokers leave some out. */
  readonly denied?: readonly string[] | undefined
  /** Whether it has deletion protection. */
  readonly isProtected?: boolean
  /** For a JSON file, which the engine reads itself. With `isCopied`, its columns are the JSON of its fields. */
  readonly file?: { readonly copy: string; readonly isCopied: boolean }
}

export interface Execution {
  /** `describe` only reports the parameters and columns. `parse` ignores all but `statements` and `isPostgres`. */
  readonly type: 'execute' | 'describe' | 'parse'
  readonly statements?: readonly { readonly text: string; readonly kind: string }[]
  /** Whether `statements` are from a PostgreSQL client. */
  readonly isPostgres?: boolean
  /** One statement. */
  readonly text: string
  readonly values: readonly SqlParameter[]
  /** Those that the statement may name. */
  readonly relations: readonly Relation[]
  /** Whether writes may be committed in several transactions. */
  readonly isBulk: boolean
  /** Whether the statement reads a file, so that a write rounds nothing. */
  readonly readsFile?: boolean
  /** Infers types from all records that it reads before it starts, as a write does. */
  readonly isExhaustive?: boolean | undefined
  /** With `isExhaustive`: describes the objects and arrays of files as JSON, not as structs and lists. */
  readonly keepsJson?: boolean | undefined
  /** How the caller writes the rows. A field of mixed types is then text in CSV, and keeps its values in JSON. */
  readonly textFormat?: 'csv' | 'json' | undefined
  /** The columns that the client has been told. Types are not widened if that would change them. */
  readonly described?: readonly SqlColumn[] | undefined
  /** Whether the parent responds to `openFile`. */
  readonly hasFiles?: boolean
  /** Writes the result to a file instead of sending it. A confined engine cannot. */
  readonly output?: ExportTarget | undefined
  /** Set if the statement came over PostgreSQL's protocol, and must be translated. */
  readonly postgres?: PostgresClient | undefined
}

export interface PostgresClient {
  readonly user: string
  readonly database: string
  readonly settings: ReadonlyMap<string, string>
  /** Set if the statement may refer to a system catalog. */
  readonly catalog?: CatalogRows | undefined
}

/** duckdb/postgres/system-catalog.ts lists all properties of the rows. */
export interface CatalogRows {
  readonly relations: readonly { readonly oid: number; readonly name: string }[]
  readonly types: readonly {
    readonly oid: number
    readonly name: string
    readonly sqlName: string
  }[]
  readonly columns: readonly object[]
  /** A catalog query. The execution then returns the OIDs of the relations whose columns that query may need. */
  readonly scopeOf?: string
}

export type ParsedStatement = { readonly kind: 'read' | 'write' } | CreateTable | DropTable

export interface CreateTable {
  readonly kind: 'create'
  readonly name: string
  readonly ifNotExists: boolean
  /** The column list, or else the query. */
  readonly definition?: string
  readonly query?: string
  readonly key?: string | undefined
}

export interface DropTable {
  readonly kind: 'drop'
  readonly tables: readonly { readonly name: string; readonly isQuoted: boolean }[]
  readonly ifExists: boolean
}

export interface ExportTarget {
  readonly path: string
  readonly format: 'parquet'
}

export interface ExecutionResult {
  readonly command: string
  readonly rowCount: number
  readonly recordsUnreadable: number
  readonly warnings: readonly string[]
  /** For `describe`: the type of each parameter, or `UNKNOWN`. */
  readonly parameters?: readonly string[]
  /** For `parse`. */
  readonly statements?: readonly ParsedStatement[]
}

/** What a scan must return at least. DuckDB still applies all conditions. An absent field excludes nothing. */
export interface ScanFilter {
  readonly partitions?: readonly number[] | undefined
  /** In each partition, the offsets `[fromOffset, toOffset)`. For a table's sample, those of its changelog. */
  readonly fromOffset?: number | undefined
  readonly toOffset?: number | undefined
  /** Unix ms, inclusive. Timestamps are unordered, so there is no upper bound. */
  readonly fromTimestamp?: number | undefined
  /** Only this many records at the start, or at the end, of each partition. */
  readonly first?: number | undefined
  readonly last?: number | undefined
  /** For a table, which then looks them up. The engine itself skips a topic's other keys. */
  readonly keys?: readonly string[] | undefined
  /** The statement is about to insert `keys`. Only this scan sees what the statement has already written. */
  readonly isForInsert?: boolean | undefined
}

/** A stored batch of either format, of which the records with offsets in `[from, to)` belong to the scan. */
export interface ScannedBatch {
  readonly partition: number
  /** The base offset. */
  readonly offset: number
  readonly from: number
  readonly to: number
  /** The log append time. */
  readonly timestamp: number
  readonly batch: Uint8Array
}

/** A row of a table. Also a record or row that the transaction has written, which has no `revision`. */
export interface ScannedRow {
  readonly key: Uint8Array | null
  readonly value: Uint8Array | null
  readonly revision?: number | undefined
  readonly expiresAt?: number | undefined
  readonly leased?: true | undefined
}

/** About 1 MiB. */
export type ScanChunk =
  | { readonly batches: readonly ScannedBatch[]; readonly rows?: undefined }
  | { readonly rows: readonly ScannedRow[]; readonly batches?: undefined }

export interface ScanRequest {
  readonly relation: string
  readonly filter: ScanFilter
  /** A sample is for inferring columns, and does not count as a read of the transaction. */
  readonly isSample: boolean
}

export interface ScanPart {
  /** At most two, and none only at the end. */
  readonly chunks: readonly ScanChunk[]
  /** The scan's id, unless it has ended. */
  readonly next?: number
}

/** Keys or values that name a schema. They share one buffer, which is much faster to serialize than many. */
export interface DecodeRequest {
  readonly relation: string
  readonly field: RecordField
  readonly output: DecodeOutput
  readonly data: Uint8Array
  readonly ends: readonly number[]
  /** By index, the header of those that name their schema in one. */
  readonly headers: ReadonlyMap<number, Uint8Array>
  /** The schemas against which values are resolved. */
  readonly readers?: readonly SchemaId[] | undefined
}

export interface DecodeResult {
  /** JSON, or null for what does not match its schema. */
  readonly texts: readonly (string | null)[]
  /** Absent without `readers`, and from brokers up to 0.9.1. */
  readonly resolutions?: readonly (Resolution | null)[] | undefined
}

export interface SpellingRequest {
  readonly relation: string
  /** That of its declared key. */
  readonly type: string
  /** As SQL spells them. */
  readonly keys: readonly string[]
  /** Only the current rows matter. */
  readonly isForInsert: boolean
}

/** A record to append. In a table it is a put, or a delete if `value` is null. */
export interface Change {
  readonly key: string | null
  readonly value: string | null
  readonly headers?: readonly (readonly [name: string, value: string])[]
  readonly timestamp?: number
  readonly partition?: number
  /** That of the row that it replaces. Absent if there is none. */
  readonly revision?: number | undefined
  readonly expiresAt?: number | undefined
  /** Whether it must be in the same commit as the next change. */
  readonly isLinked?: boolean
}

/** A name in a `FROM` clause that may be the path of a file. */
export interface FileRequest {
  readonly path: string
  /** If an `INSERT` takes all of its columns, as in `INSERT INTO t FROM 'f.csv'`. */
  readonly insert:
    | {
        readonly target: string
        readonly isDeclared: boolean
        readonly targetColumns: readonly SqlColumn[]
        /** In lower case. Undefined for all, by position. */
        readonly columns: readonly string[] | 'byName' | undefined
      }
    | undefined
  /** The columns of a Parquet file, if there is an `insert`. */
  readonly names: readonly string[] | undefined
  readonly isUnfilteredWrite: boolean
  /** For each column that `describeFile` has returned. */
  readonly reads: readonly ColumnRead[]
}

/** A column of a CSV or JSON file, as its values alone describe it. */
export interface FileColumn {
  readonly name: string
  /** `mixed` is JSON strings among other values. Absent if no use affects how it is read. */
  readonly kind?: 'text' | 'mixed' | 'nested' | 'integer' | 'fraction' | 'time' | 'boolean'
  readonly isEmpty?: boolean
  /** Whether it has JSON strings that hold no documents, so that a JSON column must not parse them. */
  readonly isJsonString?: boolean
  /** Whether DuckDB's cast of each cell's text gives its value. */
  readonly isPlain?: boolean
  /** Whether DuckDB's cast of each value gives the cell's text. */
  readonly isExact?: boolean
  /** Whether its trailing zeros look significant, as in 1.9 and 1.10. */
  readonly mayBeVersion?: boolean
}

/** What a statement needs of a file's column. */
export interface ColumnRead {
  readonly name: string
  /** VARCHAR for its text, DOUBLE or TIMESTAMP for any type of number or time, or undefined for its inferred type. */
  readonly type: string | undefined
  readonly isCompared: boolean
  readonly isComputed: boolean
  readonly isStoredAsInferred: boolean
}

export type ParserRequest = Pick<ColumnRead, 'name' | 'type'> & { readonly path: string }

export interface ColumnParser {
  /** For `parseCells`. Undefined if a cast to `type` is enough. */
  readonly id: number | undefined
  readonly type: string
}

export interface FileFailure {
  readonly error: WireError
}

/** A query for its rows, or the copy of a JSON file (duckdb/file-records.ts). */
export type OpenedFile =
  { readonly query: string } | { readonly copy: string; readonly records: number } | FileFailure

/** What the engine asks of its parent, which does it with the caller's permissions. */
export interface ParentCalls {
  /** Opens a scan, or continues the one with this id. */
  readScan(request: { scan: ScanRequest | number }): Promise<ScanPart>
  /** @returns undefined if the broker's registry has no subject for the relation */
  decode(request: DecodeRequest): Promise<DecodeResult | undefined>
  /** @returns the other spellings of these keys (read/key-spellings.ts) that the table has, or had at the position */
  findSpellings(request: SpellingRequest): Promise<string[]>
  /** @returns undefined to leave the name to DuckDB */
  openFile?(request: FileRequest): Promise<OpenedFile | undefined>
  /** @returns undefined unless it is a CSV file, or with `includesJson`, a JSON file */
  describeFile?(request: {
    path: string
    includesJson: boolean
  }): Promise<FileColumn[] | FileFailure | undefined>
  /** For a column that is read as text, and whose values are needed too. */
  openParser?(request: ParserRequest): Promise<ColumnParser | FileFailure>
  /** @returns text that DuckDB casts to the values */
  parseCells?(request: {
    id: number
    texts: readonly (string | null)[]
  }): Promise<(string | null)[]>
  /** At most about 1 MiB at a time. */
  write(request: {
    relation: string
    changes: readonly Change[]
    isRetried: boolean
  }): Promise<void>
  /**
   * In bulk mode: waits for the commits of all writes so far. Those with `isRetried` are skipped if their rows have
   * changed. @returns the keys of the skipped changes, and whether the engine must evaluate those rows again
   */
  settle(request: { canRetry: boolean }): Promise<{ keys: string[]; isRetried: boolean }>
}

/** A statement with a result set sends its columns once, and then its rows in chunks of at most about 1 MiB. */
export type ResultEvent =
  | { readonly type: 'columns'; readonly columns: readonly SqlColumn[] }
  | { readonly type: 'rows'; readonly rows: readonly (readonly SqlCell[])[] }

/** The parent responds to a call with its value, and to `rows` once it wants more. */
export type EngineMessage =
  | { readonly type: 'call'; readonly name: keyof ParentCalls; readonly request: unknown }
  | ResultEvent
  | { readonly type: 'done'; readonly result: ExecutionResult }
  | { readonly type: 'failed'; readonly error: WireError }
