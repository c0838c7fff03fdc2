// An engine whose statements read the user's CSV and JSON files through normalized copies (docs/reference/sql.md,
// "Files").
//
// The copies are made here rather than in the engine process, which is killed without a chance to delete them.

import { mkdtemp, rm } from 'node:fs/promises'
import { homedir, tmpdir } from 'node:os'
import { join } from 'node:path'
import { LogloomError } from '../../../../wire/errors.ts'
import type { Engine } from '../../../applications/sql/session/engine-process.ts'
import { quoteString } from '../../../applications/sql/session/lexer.ts'
import type {
  FileRequest,
  Job,
  JobResult,
  OpenedFile,
  ParentCalls,
  ResultEvent,
} from '../../../applications/sql/session/messages.ts'
import { convertCsv } from './csv-file.ts'
import type { CsvOptions } from './csv-survey.ts'
import { isUsualName, missingHeader } from './csv-suspicions.ts'
import { InsertTarget, type TargetTypes } from './insert-target.ts'
import { convertJson, type JsonCopy } from './json-file.ts'
import { withCell } from './rejected-cell.ts'
import { withoutLines } from './skipped-lines.ts'
import {
  type FileContext,
  type FileCopy,
  type FileTable,
  fileError,
  openTextFile,
} from './text-file.ts'

export type FileOptions = CsvOptions & Pick<FileContext, 'warn'>

const csvName = /\.(csv|tsv|txt)(\.gz)?$/i
const jsonName = /\.(json|jsonl|ndjson)(\.gz)?$/i
const unsupportedName = /\.(xlsx?|ods|numbers|(csv|tsv|json|jsonl|ndjson)\.zst)$/i
/** Parts of DuckDB's errors that concern the rewritten statement, the copy's lines, or its readers' options. */
const copyDetails =
  /^CSV Error on .*?\n(?=Error when)|\s+(LINE \d+:|Try (increasing|setting) '|Column [^\n]* is being converted).*/gs

export class FileEngine implements Engine {
  private readonly engine: Engine
  private readonly options: FileOptions
  private directory: string | undefined
  /** The original's path, by that of its copy. */
  private readonly paths = new Map<string, string>()
  /** By the original's path and the columns that it is inserted into. */
  private readonly copies = new Map<string, FileTable | JsonCopy>()
  private readonly warned = new Set<string>()

  constructor(engine: Engine, options: FileOptions) {
    this.engine = engine
    this.options = options
  }

  async *run(
    job: Job,
    calls: ParentCalls,
    signal?: AbortSignal,
  ): AsyncGenerator<ResultEvent, JobResult> {
    const opened = new Set<FileCopy>()
    // A call that fails would end the engine process.
    const openFile = (request: FileRequest): Promise<OpenedFile | undefined> =>
      this.open(request, job, opened, signal).catch((error: unknown) => {
        if (error instanceof LogloomError) return { error: error.toWire() }
        throw error
      })
    try {
      return yield* this.engine.run({ ...job, hasFiles: true }, { ...calls, openFile }, signal)
    } catch (error) {
      if (!(error instanceof LogloomError) || this.paths.size === 0) throw error
      error.message = error.message.replace(copyDetails, '')
      for (const file of opened) {
        const located = await withCell(error, file)
        if (located !== undefined) throw located
      }
      const { message } = error
      for (const [copy, path] of this.paths)
        error.message = error.message.replaceAll(copy, () => path)
      throw error.message === message ? error : fileError(error.message, 'correct the file')
    }
  }

  /** Deletes the copies. Until then, a job that is repeated sees a file as it was at first. */
  async reset(): Promise<void> {
    if (this.directory !== undefined) await rm(this.directory, { recursive: true, force: true })
    this.directory = undefined
    for (const each of [this.paths, this.copies, this.warned]) each.clear()
  }

  private async open(
    { path, insert, names = [], isUnfilteredWrite }: FileRequest,
    job: Job,
    opened: Set<FileCopy>,
    signal: AbortSignal | undefined,
  ): Promise<OpenedFile | undefined> {
    if (unsupportedName.test(path))
      throw fileError(`cannot read the format of ${path}`, 'save it as CSV, JSON or Parquet')
    const target = insert && new InsertTarget(insert)
    if (/\.parquet$/i.test(path)) {
      target?.checkOrder(path, names)
      // Pushdown needs the call (duckdb/file-scans.ts).
      return { query: `from read_parquet(${quoteString(path)})` }
    }
    if (!csvName.test(path) && !jsonName.test(path)) return undefined
    const key = JSON.stringify([path, insert])
    const file = this.copies.get(key) ?? (await this.convert(path, target, signal))
    this.copies.set(key, file)
    opened.add(file)
    target?.checkOrder(path, file.names)
    target?.checkNames(file)
    if ('copy' in file) return { copy: file.copy, records: file.records }
    const suspicions = [...file.suspicions, ...(target?.suspicionsOf(path, file) ?? [])]
    if (target === undefined && file.mayLackHeader && !file.names.some(isUsualName))
      suspicions.push(
        missingHeader(path, `${JSON.stringify(file.names.join().slice(0, 100))} may be a row`),
      )
    for (const { message, hint, isCertain } of job.type === 'execute' ? suspicions : []) {
      if (isCertain && isUnfilteredWrite) throw fileError(message, hint)
      this.warn(`${message}; ${hint}`)
    }
    const decoded = (file.isExport ? target?.decodersOf(file).join() : '') ?? ''
    return { query: `${decoded && `select * replace (${decoded}) `}from ${file.table}` }
  }

  private async convert(
    path: string,
    target: InsertTarget | undefined,
    signal: AbortSignal | undefined,
  ): Promise<FileTable | JsonCopy> {
    const file = await openTextFile(path.replace(/^~(?=\/)/, homedir()), {
      warn: this.warn,
      signal,
    })
    this.directory ??= await mkdtemp(join(tmpdir(), 'logloom-sql-'))
    const copy = join(this.directory, `${this.paths.size}.copy`)
    this.paths.set(copy, path)
    const { options } = this
    const types: TargetTypes = (name, position) => target?.typeOf(name, position)
    const skipped = options.skipLines ?? []
    return csvName.test(path)
      ? convertCsv(withoutLines(file, skipped), copy, options, types)
      : convertJson(withoutLines(file, skipped, /^\s*\/\//), copy, options, target && types)
  }

  private readonly warn = (warning: string): void => {
    if (!this.warned.has(warning)) this.options.warn(warning)
    this.warned.add(warning)
  }
}
