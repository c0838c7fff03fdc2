// Runs one statement in the engine, and serves the engine's calls from a transaction.

import type { SqlColumn, SqlParameter, SqlSummary } from '../../../../wire/sql.ts'
import type { Engine } from './engine-process.ts'
import { spellingsIn } from './lexer.ts'
import type {
  Execution,
  ExportTarget,
  ParentCalls,
  Relation,
  ResultEvent,
  ScanRequest,
} from './messages.ts'
import { LogView, type ScanProgress } from './read/log-view.ts'
import { OpenScans } from './read/open-scans.ts'
import type { Requester } from './read/requester.ts'
import { BulkWriter } from './write/bulk-writer.ts'
import type { Committer } from './write/committer.ts'
import type { Transaction } from './write/transaction.ts'

export interface ExecutionOptions {
  /** `$1`, `$2` and so on. Each statement of the text takes those that it names. */
  readonly values?: readonly SqlParameter[] | undefined
  /** Outside `BEGIN`, lets each statement commit by itself, in as many transactions as it needs. */
  readonly isBulk?: boolean | undefined
  /** Infers types from all records that a query reads, so that it cannot fail halfway for lack of that. */
  readonly isExhaustive?: boolean | undefined
  readonly textFormat?: Execution['textFormat']
  readonly described?: Execution['described']
  /** For the last statement. */
  readonly output?: ExportTarget | undefined
  readonly postgres?: Execution['postgres']
  /** Called after each chunk that a scan has read. */
  readonly onProgress?: ((progress: Readonly<ScanProgress>) => void) | undefined
  readonly signal?: AbortSignal | undefined
}

export interface StatementContext extends ExecutionOptions {
  readonly request: Requester
  readonly engine: Engine
  readonly committer: Committer
  readonly transaction: Transaction
  readonly view: LogView
  readonly keepsJson?: boolean
}

/** A relation that does not exist yet. `create` is called before a write in bulk mode. */
export interface PlannedRelation {
  readonly relation: Relation
  readonly create?: () => Promise<unknown>
}

export interface Description {
  /** The type of each parameter, or `UNKNOWN`. */
  readonly parameters: readonly string[]
  /** Undefined without a result set. */
  readonly columns: readonly SqlColumn[] | undefined
}

/** A statement with one of these words can concern relations that it does not name. */
const catalogWord =
  /^(information_schema|pg_(catalog|class|tables|attribute)|duckdb_(tables|columns|constraints)|sqlite_master)$/
const listing = /^(show|desc|describe)(\s+all)?(\s+tables\b|$)|\bquery(_table)?\s*\(/i

export async function describeExecution(
  context: StatementContext,
  text: string,
  planned?: PlannedRelation,
): Promise<Description> {
  const events = runExecution({ ...context, isBulk: false }, text, planned, 'describe')
  let columns: readonly SqlColumn[] | undefined
  for (;;) {
    const { done, value } = await events.next()
    if (done) return { parameters: value.parameters, columns }
    if (value.type === 'columns') columns = value.columns
  }
}

export async function* runExecution(
  context: StatementContext,
  text: string,
  planned?: PlannedRelation,
  type: Execution['type'] = 'execute',
): AsyncGenerator<ResultEvent, { summary: SqlSummary; parameters: readonly string[] }> {
  const { transaction, view, values = [], isBulk = false, output, postgres, signal } = context
  // PostgreSQL's catalogs come with their rows.
  const isCatalog = (name: string): boolean =>
    catalogWord.test(name) && !(postgres && /^(pg_|information)/.test(name))
  const isListing = listing.test(text) || (await spellingsIn(text, isCatalog)).size > 0
  const relations = await transaction.relations(text, signal, isListing)
  if (planned !== undefined) relations.push(planned.relation)
  const named = (name: string): Relation => relations.find(each => each.name === name) as Relation
  const bulk = isBulk
    ? new BulkWriter(context.committer, signal, transaction.scannedWhole, planned?.create)
    : undefined
  const progress = { recordsRead: 0, recordsTotal: 0 }
  const scans = new OpenScans()
  const scanWarnings = new Set<string>()
  const openScan = async ({ relation, filter, isSample }: ScanRequest): Promise<number> => {
    let source: Pick<LogView, 'scan'> = transaction
    if (relation === planned?.relation.name) source = { scan: async function* () {} }
    else if (bulk !== undefined && filter.isForInsert === true) {
      await bulk.flush()
      source = await LogView.open(context.request, undefined, signal)
    }
    const scanContext = {
      progress: isSample ? { ...progress } : progress,
      isSample,
      warnings: scanWarnings,
      signal,
    }
    return scans.add(source.scan(named(relation), filter, scanContext))
  }
  const calls: ParentCalls = {
    readScan: async ({ scan }) => {
      const isNew = typeof scan !== 'number'
      const mayHaveEnded = (): boolean =>
        isNew && !scan.isSample && progress.recordsRead >= progress.recordsTotal
      const part = await scans.read(isNew ? await openScan(scan) : scan, mayHaveEnded)
      context.onProgress?.(progress)
      return part
    },
    findSpellings: async request =>
      transaction.isNew(request.relation)
        ? []
        : view.findSpellings(named(request.relation), request, signal),
    write: async ({ relation, changes, isRetried }) =>
      bulk === undefined
        ? transaction.write(named(relation), changes)
        : bulk.write(named(relation), changes, isRetried),
    settle: async ({ canRetry }) =>
      (await bulk?.settle(canRetry)) ?? { keys: [], isRetried: false },
    decode: request => view.decode(request, signal),
  }
  try {
    const execution = {
      type,
      text,
      values,
      relations: isListing ? relations : await transaction.withSampleVersions(relations, signal),
      isBulk,
      output,
      postgres,
      isExhaustive: context.isExhaustive,
      textFormat: context.textFormat,
      keepsJson: context.keepsJson,
      described: context.described,
    }
    const { parameters = [], ...result } = yield* context.engine.run(execution, calls, signal)
    await bulk?.finish()
    const { recordsRead } = progress
    const warnings = [...result.warnings, ...scanWarnings]
    return { summary: { ...result, warnings, recordsRead, position: view.position }, parameters }
  } catch (error) {
    const cause = await view.explain(error, signal).catch(() => error)
    throw bulk === undefined ? cause : await bulk.stop(cause)
  } finally {
    await Promise.all([bulk?.stop(), scans.close()])
  }
}

/** The summary of a statement that reads nothing. */
export function summaryOf(command: string, warnings: readonly string[] = []): SqlSummary {
  return { command, rowCount: 0, recordsRead: 0, recordsUnreadable: 0, warnings }
}
