// An engine whose statements read the user's CSV and JSON files through normalized copies (docs/sql.md, "Files").
//
// The copies are made here rather than in the engine process, which is killed without a chance to delete them.

import { mkdtemp, rm } from 'node:fs/promises'
import { homedir, tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { LogloomError } from '../../../../wire/errors.ts'
import type { SqlColumn } from '../../../../wire/sql.ts'
import type { Engine } from '../../../sql/engine-process.ts'
import { quoteName, quoteString } from '../../../sql/lexer.ts'
import type { Job, JobResult, ParentCalls, ResultEvent } from '../../../sql/messages.ts'
import { type CsvOptions, convertCsv } from './csv-file.ts'
import { fileReferencesIn } from './file-references.ts'
import { convertJson } from './json-file.ts'
import { type FileContext, fileError, openTextFile } from './text-file.ts'

export type FileOptions = CsvOptions & Pick<FileContext, 'warn'>

const csvName = /\.(csv|tsv|txt)(\.gz)?$/i
const jsonName = /\.(json|jsonl|ndjson)(\.gz)?$/i
const unsupportedName = /\.(xlsx?|ods|numbers|(csv|tsv|json|jsonl|ndjson)\.zst)$/i

export class FileEngine implements Engine {
  private readonly engine: Engine
  private readonly options: FileOptions
  private directory: string | undefined
  /** By the original's path. */
  private readonly copies = new Map<string, { readonly copy: string; readonly table: string }>()

  constructor(engine: Engine, options: FileOptions) {
    this.engine = engine
    this.options = options
  }

  async *run(
    job: Job,
    calls: ParentCalls,
    signal?: AbortSignal,
  ): AsyncGenerator<ResultEvent, JobResult> {
    const files = fileReferencesIn(job.text).filter(
      ({ path }) => !job.relations.some(({ name }) => name.toLowerCase() === path.toLowerCase()),
    )
    let { text } = job
    try {
      for (const { path, from, to, needsAlias } of files.reverse()) {
        const table = await this.tableOf(path, calls, signal)
        const alias = needsAlias ? ` as ${quoteName(/[^.]+/.exec(basename(path))?.[0] ?? '')}` : ''
        if (table !== undefined) text = `${text.slice(0, from)}(${table})${alias}${text.slice(to)}`
      }
      return yield* this.engine.run({ ...job, text }, calls, signal)
    } catch (error) {
      if (!(error instanceof LogloomError) || this.copies.size === 0) throw error
      // DuckDB quotes the rewritten statement.
      error.message = error.message.replace(/\s+LINE \d+:.*/s, '')
      for (const [path, { copy }] of this.copies)
        error.message = error.message.replaceAll(copy, path)
      throw error
    }
  }

  /** Deletes the copies. Until then, all jobs see a file as it was at first. */
  async reset(): Promise<void> {
    if (this.directory !== undefined) await rm(this.directory, { recursive: true, force: true })
    this.directory = undefined
    this.copies.clear()
  }

  /** A query for the file's rows, or undefined to leave the name to DuckDB. */
  private async tableOf(
    path: string,
    calls: ParentCalls,
    signal?: AbortSignal,
  ): Promise<string | undefined> {
    if (unsupportedName.test(path))
      throw fileError(`cannot read the format of ${path}`, 'save it as CSV, JSON or Parquet')
    // Pushdown needs the call (engine/file-scans.ts).
    if (/\.parquet$/i.test(path)) return `from read_parquet(${quoteString(path)})`
    if (!csvName.test(path) && !jsonName.test(path)) return undefined
    const known = this.copies.get(path)
    if (known !== undefined) return known.table
    const context = { ...this.options, signal }
    const file = await openTextFile(path.replace(/^~(?=\/)/, homedir()), context)
    this.directory ??= await mkdtemp(join(tmpdir(), 'logloom-sql-'))
    const copy = join(this.directory, `${this.copies.size}.copy`)
    const isCsv = csvName.test(path)
    const entry = {
      copy,
      table: `from ${await (isCsv ? convertCsv(file, copy, context) : convertJson(file, copy))}`,
    }
    this.copies.set(path, entry)
    // A field of mixed types has the type JSON, whose strings would keep their quotes in a text column.
    const mixed = (isCsv ? [] : await this.columnsOf(entry.table, calls, signal))
      .filter(({ type }) => type === 'JSON')
      .map(({ name }) => `${quoteName(name)} ->> '$' as ${quoteName(name)}`)
    if (mixed.length > 0) entry.table = `select * replace (${mixed.join()}) ${entry.table}`
    return entry.table
  }

  private async columnsOf(
    text: string,
    calls: ParentCalls,
    signal?: AbortSignal,
  ): Promise<readonly SqlColumn[]> {
    const job = { type: 'describe', text, values: [], relations: [], isBulk: false } as const
    let columns: readonly SqlColumn[] = []
    for await (const event of this.engine.run(job, calls, signal))
      if (event.type === 'columns') columns = event.columns
    return columns
  }
}
