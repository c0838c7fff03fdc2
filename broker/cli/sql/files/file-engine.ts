// An engine whose statements read the user's CSV and JSON files through normalized copies (docs/reference/files.md).
//
// The copies are made here rather than in the engine process, which is killed without a chance to delete them.

import { mkdtemp, rm } from 'node:fs/promises'
import { homedir, tmpdir } from 'node:os'
import { join } from 'node:path'
import { LogloomError } from '../../../../wire/errors.ts'
import type { Engine } from '../../../applications/sql/session/engine-process.ts'
import { quoteString } from '../../../applications/sql/session/lexer.ts'
import type {
  ColumnParser,
  Execution,
  ExecutionResult,
  FileColumn,
  FileFailure,
  FileRequest,
  OpenedFile,
  ParentCalls,
  ParserRequest,
  ResultEvent,
} from '../../../applications/sql/session/messages.ts'
import { CsvSource } from './csv-source.ts'
import type { CsvOptions } from './csv-survey.ts'
import { unusualHeader } from './csv-suspicions.ts'
import { InsertTarget, type TargetTypes } from './insert-target.ts'
import { convertJson, type JsonCopy } from './json-file.ts'
import { JsonSource } from './json-source.ts'
import { withCell } from './rejected-cell.ts'
import { withoutLines } from './skipped-lines.ts'
import {
  type FileContext,
  type FileCopy,
  type FileTable,
  fileError,
  openTextFile,
  type Parser,
} from './text-file.ts'

export type FileOptions = CsvOptions & Pick<FileContext, 'warn'>

const csvName = /\.(csv|tsv|txt)(\.gz)?$/i
const jsonName = /\.(json|jsonl|ndjson)(\.gz)?$/i
const unsupportedName = /\.(xlsx?|ods|numbers|(csv|tsv|json|jsonl|ndjson)\.zst)$/i
/** Parts of DuckDB's errors that concern the rewritten statement, the copy's lines, or its readers' options. */
const copyDetails =
  /^CSV Error on .*?\n(?=Error when)|\s+(LINE \d+:|Try (increasing|setting) '|Column [^\n]* is being converted).*/gs
const typeMismatch =
  /^(No function matches|Cannot (compare|mix)|Could not choose)[^.\n]*VARCHAR[^.\n]*/

export class FileEngine implements Engine {
  private readonly engine: Engine
  private readonly options: FileOptions
  private directory: string | undefined
  /** The original's path, by that of its copy. */
  private readonly paths = new Map<string, string>()
  private readonly sources = new Map<string, CsvSource | JsonSource>()
  /** The index is the id. */
  private parsers: (Parser & { readonly key: string })[] = []
  /** By the original's path and what the statement needs of it. */
  private readonly copies = new Map<string, FileTable | JsonCopy>()
  private readonly warned = new Set<string>()

  constructor(engine: Engine, options: FileOptions) {
    this.engine = engine
    this.options = options
  }

  async *run(
    execution: Execution,
    calls: ParentCalls,
    signal?: AbortSignal,
  ): AsyncGenerator<ResultEvent, ExecutionResult> {
    const opened = new Map<FileCopy, FileRequest>()
    const fileCalls: ParentCalls = {
      ...calls,
      describeFile: request =>
        this.describe(request.path, request.includesJson, signal).catch(toFailure),
      openFile: request => this.open(request, execution, opened, signal).catch(toFailure),
      openParser: request => this.openParser(request, signal).catch(toFailure),
      parseCells: async ({ id, texts }) =>
        texts.map(text => (text === null ? null : (this.parsers[id]?.parse?.(text) ?? null))),
    }
    try {
      return yield* this.engine.run({ ...execution, hasFiles: true }, fileCalls, signal)
    } catch (error) {
      if (!(error instanceof LogloomError) || this.paths.size === 0) throw error
      error.message = error.message.replace(copyDetails, '')
      for (const [file, request] of opened) {
        const located = (await withCell(error, file)) ?? (await this.withTextColumn(error, request))
        if (located !== undefined) throw located
      }
      const { message } = error
      for (const [copy, path] of this.paths)
        error.message = error.message.replaceAll(copy, () => path)
      throw error.message === message ? error : fileError(error.message, 'correct the file')
    }
  }

  /** Deletes the copies. Until then, an execution that is repeated sees a file as it was at first. */
  async reset(): Promise<void> {
    if (this.directory !== undefined) await rm(this.directory, { recursive: true, force: true })
    this.directory = undefined
    this.parsers = []
    for (const each of [this.paths, this.sources, this.copies, this.warned]) each.clear()
  }

  private async describe(
    path: string,
    includesJson: boolean,
    signal: AbortSignal | undefined,
  ): Promise<FileColumn[] | undefined> {
    const isWanted = csvName.test(path) || (includesJson && jsonName.test(path))
    return isWanted ? (await this.source(path, signal)).describe() : undefined
  }

  private async openParser(
    { path, name, type }: ParserRequest,
    signal: AbortSignal | undefined,
  ): Promise<ColumnParser> {
    const key = JSON.stringify([path, name, type])
    let parser = this.parsers.find(each => each.key === key)
    if (parser === undefined) {
      parser = { ...(await (await this.source(path, signal)).parser(name, type)), key }
      this.parsers.push(parser)
    }
    return { type: parser.type, id: parser.parse && this.parsers.indexOf(parser) }
  }

  /** DuckDB names only the types that it has no function or comparison for. */
  private async withTextColumn(
    error: LogloomError,
    { path, reads }: FileRequest,
  ): Promise<Error | undefined> {
    const source = this.sources.get(path)
    const reason = typeMismatch.exec(error.message)?.[0]
    if (reason === undefined || !(source instanceof CsvSource)) return undefined
    const used = reads.filter(({ isComputed, isCompared }) => isComputed || isCompared)
    const causes = await Promise.all(
      used
        .sort((a, b) => Number(b.isComputed) - Number(a.isComputed))
        .map(({ name }) => source.explain(name)),
    )
    const cause = causes.find(each => each?.isCertain) ?? causes.find(Boolean)
    return (
      cause &&
      LogloomError.fromWire({
        ...error.toWire(),
        message: `${cause.message}: ${reason}`,
        hint: cause.hint,
      })
    )
  }

  private async open(
    request: FileRequest,
    execution: Execution,
    opened: Map<FileCopy, FileRequest>,
    signal: AbortSignal | undefined,
  ): Promise<OpenedFile | undefined> {
    const { path, insert, names = [], isUnfilteredWrite, reads } = request
    if (unsupportedName.test(path))
      throw fileError(`cannot read the format of ${path}`, 'save it as CSV, JSON or Parquet')
    const target = insert && new InsertTarget(insert)
    if (/\.parquet$/i.test(path)) {
      target?.checkOrder(path, names)
      // Pushdown needs the call (duckdb/file-scans.ts).
      return { query: `from read_parquet(${quoteString(path)})` }
    }
    if (!csvName.test(path) && !jsonName.test(path)) return undefined
    const key = JSON.stringify([path, insert, reads])
    const file = this.copies.get(key) ?? (await this.convert(request, target, signal))
    this.copies.set(key, file)
    opened.set(file, request)
    target?.checkOrder(path, file.names)
    target?.checkNames(file)
    if ('copy' in file) return { copy: file.copy, records: file.records }
    const suspicions = [...file.suspicions, ...(target?.suspicionsOf(path, file) ?? [])]
    if (target === undefined) suspicions.push(...unusualHeader({ ...file, path }))
    for (const { message, hint, isCertain } of execution.type === 'execute' ? suspicions : []) {
      if (isCertain && isUnfilteredWrite) throw fileError(message, hint)
      this.warn(`${message}; ${hint}`)
    }
    const decoded = (file.isExport ? target?.decodersOf(file).join() : '') ?? ''
    return { query: `${decoded && `select * replace (${decoded}) `}from ${file.table}` }
  }

  private async convert(
    { path, reads }: FileRequest,
    target: InsertTarget | undefined,
    signal: AbortSignal | undefined,
  ): Promise<FileTable | JsonCopy> {
    const source = await this.source(path, signal)
    this.directory ??= await mkdtemp(join(tmpdir(), 'logloom-sql-'))
    const copy = join(this.directory, `${this.paths.size}.copy`)
    this.paths.set(copy, path)
    const types: TargetTypes = (name, position) => {
      const declared = target?.typeOf(name, position)
      return reads.length === 0 || declared === 'JSON' ? declared : reads[position]?.type
    }
    if (source instanceof CsvSource) return source.convert(copy, types, reads)
    const columns = reads.length === 0 ? [] : await source.describe()
    const quoted = columns.filter(
      ({ kind }, i) => kind === 'fraction' && reads[i]?.type === 'VARCHAR',
    )
    const isConverted = target !== undefined || reads.some(({ type }) => type !== undefined)
    return convertJson(source.file, copy, this.options, {
      targetTypes: isConverted ? types : undefined,
      quoted: new Set(quoted.map(({ name }) => name)),
      isWholeInsert: target !== undefined,
    })
  }

  private async source(
    path: string,
    signal: AbortSignal | undefined,
  ): Promise<CsvSource | JsonSource> {
    const known = this.sources.get(path)
    if (known !== undefined) return known
    const { options, warn } = this
    const file = await openTextFile(path.replace(/^~(?=\/)/, homedir()), { warn, signal })
    const skipped = options.skipLines ?? []
    const source = csvName.test(path)
      ? await CsvSource.open(withoutLines(file, skipped), options)
      : new JsonSource(withoutLines(file, skipped, /^\s*\/\//), options)
    this.sources.set(path, source)
    return source
  }

  private readonly warn = (warning: string): void => {
    if (!this.warned.has(warning)) this.options.warn(warning)
    this.warned.add(warning)
  }
}

/** A call that fails would end the engine process. */
function toFailure(error: unknown): FileFailure {
  if (error instanceof LogloomError) return { error: error.toWire() }
  throw error
}
