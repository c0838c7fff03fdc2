// A bound statement and its result, which the client may fetch in parts.

import { LogloomError } from '../../../../wire/errors.ts'
import type { SqlCell, SqlColumn } from '../../../../wire/sql.ts'
import type { ResultEvent } from '../session/messages.ts'
import type { Parameter } from './parameters.ts'

type Row = readonly SqlCell[]

export interface Statement {
  /** One statement, or none. */
  readonly text: string
  /** For each parameter, the OID that the client has declared, or 0. */
  readonly declaredTypes: readonly number[]
  /** Roughly, the memory that it holds. */
  readonly bytes?: number
  /** Set once it has been described. */
  parameterTypes?: readonly number[]
  /** The columns that the client was last told, and by which it decodes rows. */
  knownColumns?: readonly SqlColumn[] | undefined
}

/** Yields the result, and returns the command tag. */
export type RunningStatement = AsyncGenerator<ResultEvent, string>

/** What a connection may hold in statements, parameters and the rows of suspended portals. */
export const sessionBytesMax = 16 << 20

export class Portal {
  readonly statement: Statement
  readonly parameters: readonly Parameter[]
  /** The result format codes: none, one for all columns, or one for each. */
  readonly formats: readonly number[]
  /** Set once it has started. */
  execution: RunningStatement | undefined
  columns: readonly SqlColumn[] | undefined
  /** Set once the statement has ended. Rows may still be buffered. */
  tag: string | undefined
  /** Roughly, the memory that it holds. */
  bytes: number
  private readonly chunks: (readonly Row[])[] = []
  /** The next row of the first chunk. */
  private at = 0

  constructor(
    statement: Statement,
    parameters: readonly Parameter[] = [],
    formats: readonly number[] = [],
    bytes = 0,
  ) {
    this.statement = statement
    this.parameters = parameters
    this.formats = formats
    this.bytes = bytes
  }

  get isRunning(): boolean {
    return this.execution !== undefined && this.tag === undefined
  }

  /** Waits for the next row. @returns false at the end of the result */
  async hasRows(): Promise<boolean> {
    while (this.chunks.length === 0 && this.isRunning) await this.pull()
    return this.chunks.length > 0
  }

  /** Removes a buffered row. */
  shift(): Row | undefined {
    const row = this.chunks[0]?.[this.at++]
    if (this.at >= (this.chunks[0]?.length ?? 0)) {
      this.bytes -= sizeOf(this.chunks.shift() ?? [])
      this.at = 0
    }
    return row
  }

  /** Runs the statement to its end, and buffers its rows. @throws LIMIT_EXCEEDED after `bytesLeft` more bytes */
  async finish(bytesLeft: number): Promise<void> {
    for (const bytesMax = this.bytes + bytesLeft; this.isRunning; await this.pull())
      if (this.bytes > bytesMax)
        throw new LogloomError(
          'LIMIT_EXCEEDED',
          `the unread rows of a portal exceed ${sessionBytesMax} bytes (sessionBytesMax)`,
          { limit: sessionBytesMax },
          {
            hint: 'read or close the result before the next statement, or use a second connection',
          },
        )
  }

  async close(): Promise<void> {
    await this.execution?.return('')
  }

  private async pull(): Promise<void> {
    const { done, value } = await (this.execution as RunningStatement).next()
    if (done) this.tag = value
    else if (value.type === 'columns') this.columns = value.columns
    else if (value.rows.length > 0) {
      this.chunks.push(value.rows)
      this.bytes += sizeOf(value.rows)
    }
  }
}

function sizeOf(rows: readonly Row[]): number {
  let bytes = 0
  for (const row of rows) for (const cell of row) bytes += 16 + (cell?.length ?? 0)
  return bytes
}
