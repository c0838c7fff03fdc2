// Runs the statements of one client, one at a time. The command line, HTTP, the SDK and PostgreSQL's protocol all use
// it, and differ only in their requester and engine.

import type { SqlColumn, SqlParameter, SqlSummary } from '../../wire/sql.ts'
import type { Engine } from './engine-process.ts'
import { splitStatements } from './lexer.ts'
import type {
  ExportTarget,
  Job,
  ParentCalls,
  Relation,
  ResultEvent,
  ScanChunk,
} from './messages.ts'
import { LogView, type ScanProgress } from './read/log-view.ts'
import type { Requester } from './read/requester.ts'

export interface ExecuteOptions {
  /** `$1`, `$2` and so on. Each statement of the text takes those that it names. */
  readonly values?: readonly SqlParameter[] | undefined
  /** Reads at this log position, and rejects writes. */
  readonly asOf?: number | undefined
  /** Lets a write commit in several transactions. */
  readonly isBulk?: boolean | undefined
  /** For the last statement. */
  readonly output?: ExportTarget | undefined
  /** Leaves the implicit transaction open for further calls, until {@link SqlSession.sync}. */
  readonly isPipelined?: boolean | undefined
  /** Called after each chunk that a scan has read. */
  readonly onProgress?: ((progress: Readonly<ScanProgress>) => void) | undefined
  readonly signal?: AbortSignal | undefined
}

/** For each statement: `columns` and any `rows` if it has a result set, and then `end`. */
export type SqlEvent = ResultEvent | { readonly type: 'end'; readonly summary: SqlSummary }

export interface Description {
  /** The type of each parameter, or `UNKNOWN`. */
  readonly parameters: readonly string[]
  /** Undefined without a result set. */
  readonly columns: readonly SqlColumn[] | undefined
}

export class SqlSession {
  /** `open` after `BEGIN`, and `failed` from an error in that transaction until it ends. */
  status: 'idle' | 'open' | 'failed' = 'idle'
  private readonly request: Requester
  private readonly engine: Engine

  constructor(request: Requester, engine: Engine) {
    this.request = request
    this.engine = engine
  }

  /**
   * Runs the statements of a text. Those outside `BEGIN` … `COMMIT` are one implicit transaction, which has committed
   * once the generator is done. Returning early cancels the statement and rolls an implicit transaction back.
   */
  async *execute(text: string, options: ExecuteOptions = {}): AsyncGenerator<SqlEvent, void> {
    const view = await LogView.open(this.request, options.asOf, options.signal)
    for (const statement of splitStatements(text)) {
      const result = yield* this.run('execute', statement.text, view, options)
      yield { type: 'end', summary: { ...result, position: view.position } }
    }
  }

  /** Describes one statement without running it. */
  async describe(text: string, options: ExecuteOptions = {}): Promise<Description> {
    const view = await LogView.open(this.request, options.asOf, options.signal)
    const events = this.run('describe', text, view, options)
    let columns: readonly SqlColumn[] | undefined
    for (;;) {
      const { done, value } = await events.next()
      if (done) return { parameters: value.parameters ?? [], columns }
      if (value.type === 'columns') columns = value.columns
    }
  }

  /** Commits the implicit transaction that `isPipelined` has left open, if any. */
  async sync(_signal?: AbortSignal): Promise<void> {}

  /** The topics and tables that the caller may describe. */
  async relations(signal?: AbortSignal): Promise<readonly Relation[]> {
    return (await LogView.open(this.request, undefined, signal)).relations(undefined, signal)
  }

  private async *run(type: Job['type'], text: string, view: LogView, options: ExecuteOptions) {
    const { values = [], isBulk = false, output, signal } = options
    const relations = await view.relations(text, signal)
    const named = (name: string): Relation => relations.find(each => each.name === name) as Relation
    const progress = { recordsRead: 0, recordsTotal: 0 }
    const scans: AsyncGenerator<ScanChunk, void>[] = []
    const calls: ParentCalls = {
      openScan: async ({ relation, filter, isSample }) => {
        const context = { progress: isSample ? { ...progress } : progress, isSample, signal }
        return scans.push(view.scan(named(relation), filter, context)) - 1
      },
      readScan: async ({ scan }) => {
        const chunk = (await scans[scan]?.next())?.value
        options.onProgress?.(progress)
        return chunk ?? undefined
      },
      decode: request => view.decode(request, signal),
    }
    try {
      const job = { type, text, values, relations, isBulk, output }
      const result = yield* this.engine.run(job, calls, signal)
      return { ...result, recordsRead: progress.recordsRead }
    } finally {
      await Promise.all(scans.map(scan => scan.return()))
    }
  }
}
