// An engine whose statements read the user's CSV and JSON files through normalized copies (docs/sql.md, "Files").
//
// The copies are made here rather than in the engine process, which is killed without a chance to delete them.

import { mkdtemp, rm } from 'node:fs/promises'
import { homedir, tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { LogloomError } from '../../../../wire/errors.ts'
import type { SqlColumn } from '../../../../wire/sql.ts'
import type { Engine } from '../../../applications/sql/session/engine-process.ts'
import { namesIn, quoteName, quoteString } from '../../../applications/sql/session/lexer.ts'
import type {
  Job,
  JobResult,
  ParentCalls,
  Relation,
  ResultEvent,
} from '../../../applications/sql/session/messages.ts'
import { classify } from '../../../applications/sql/session/statement.ts'
import { type CsvOptions, convertCsv } from './csv-file.ts'
import { type FileReference, fileReferencesIn } from './file-references.ts'
import { InsertTarget, type TargetTypes, wholeInsertOf } from './insert-target.ts'
import { convertJson } from './json-file.ts'
import { type FileContext, type FileTable, fileError, openTextFile } from './text-file.ts'

export type FileOptions = CsvOptions & Pick<FileContext, 'warn'>

const csvName = /\.(csv|tsv|txt)(\.gz)?$/i
const jsonName = /\.(json|jsonl|ndjson)(\.gz)?$/i
const unsupportedName = /\.(xlsx?|ods|numbers|(csv|tsv|json|jsonl|ndjson)\.zst)$/i
/** Parts of DuckDB's errors that concern the rewritten statement, the copy's lines, or its readers' options. */
const copyDetails =
  /^CSV Error on .*?\n(?=Error when)|\s+(LINE \d+:|Try (increasing|setting) '|Column [^\n]* is being converted).*/gs

type Describe = (query: string, relation?: Relation) => Promise<readonly SqlColumn[]>

export class FileEngine implements Engine {
  private readonly engine: Engine
  private readonly options: FileOptions
  private directory: string | undefined
  /** The original's path, by that of its copy. */
  private readonly paths = new Map<string, string>()
  /** By the original's path and the columns that it is inserted into. */
  private readonly tables = new Map<string, FileTable>()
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
    const files = fileReferencesIn(job.text).filter(({ path }) => !relationOf(job, path))
    const describe: Describe = async (text, relation) => {
      const relations = relation === undefined ? [] : [relation]
      const query = { type: 'describe', text, values: [], relations, isBulk: false } as const
      let columns: readonly SqlColumn[] = []
      for await (const event of this.engine.run(query, calls, signal))
        if (event.type === 'columns') columns = event.columns
      return columns
    }
    let { text } = job
    try {
      for (const file of files.reverse()) {
        const { path, from, to, needsAlias } = file
        const query = await this.queryOf(file, job, describe, signal)
        const alias = needsAlias ? ` as ${quoteName(/[^.]+/.exec(basename(path))?.[0] ?? '')}` : ''
        if (query !== undefined) text = `${text.slice(0, from)}(${query})${alias}${text.slice(to)}`
      }
      return yield* this.engine.run({ ...job, text }, calls, signal)
    } catch (error) {
      if (!(error instanceof LogloomError) || this.paths.size === 0) throw error
      error.message = error.message.replace(copyDetails, '')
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
    for (const each of [this.paths, this.tables, this.warned]) each.clear()
  }

  /** A query for the file's rows, or undefined to leave the name to DuckDB. */
  private async queryOf(
    { path, from, to }: FileReference,
    job: Job,
    describe: Describe,
    signal: AbortSignal | undefined,
  ): Promise<string | undefined> {
    if (unsupportedName.test(path))
      throw fileError(`cannot read the format of ${path}`, 'save it as CSV, JSON or Parquet')
    const isParquet = /\.parquet$/i.test(path)
    if (!isParquet && !csvName.test(path) && !jsonName.test(path)) return undefined
    const insert = wholeInsertOf(job.text.slice(0, from), job.text.slice(to))
    const relation = insert && relationOf(job, insert.target)
    const columns = relation ? await describe(`from ${quoteName(relation.name)}`, relation) : []
    const target = insert && relation && new InsertTarget(insert, relation, columns)
    if (isParquet) {
      // Pushdown needs the call (engine/file-scans.ts).
      const query = `from read_parquet(${quoteString(path)})`
      target?.checkOrder(
        path,
        (await describe(query)).map(({ name }) => name),
      )
      return query
    }
    const key = JSON.stringify([path, insert, columns])
    const file = this.tables.get(key) ?? (await this.convert(path, target, describe, signal))
    this.tables.set(key, file)
    target?.checkOrder(path, file.names)
    const suspicions = [...file.suspicions, ...(target?.suspicionsOf(path, file) ?? [])]
    for (const { message, hint, isCertain } of job.type === 'execute' ? suspicions : []) {
      if (isCertain && classify(job.text).kind !== 'read' && !namesIn(job.text).has('where'))
        throw fileError(message, hint)
      this.warn(`${message}; ${hint}`)
    }
    const blobs = file.isExport ? (target?.blobsOf(file) ?? []).map(quoteName) : []
    const decoded = blobs.map(name => `from_base64(${name}) as ${name}`).join()
    return `${decoded && `select * replace (${decoded}) `}from ${file.table}`
  }

  private async convert(
    path: string,
    target: InsertTarget | undefined,
    describe: Describe,
    signal: AbortSignal | undefined,
  ): Promise<FileTable> {
    const file = await openTextFile(path.replace(/^~(?=\/)/, homedir()), {
      warn: this.warn,
      signal,
    })
    this.directory ??= await mkdtemp(join(tmpdir(), 'logloom-sql-'))
    const copy = join(this.directory, `${this.paths.size}.copy`)
    this.paths.set(copy, path)
    const types: TargetTypes = (name, position) => target?.typeOf(name, position)
    return csvName.test(path)
      ? convertCsv(file, copy, this.options, types)
      : convertJson(file, copy, types, describe)
  }

  private readonly warn = (warning: string): void => {
    if (!this.warned.has(warning)) this.options.warn(warning)
    this.warned.add(warning)
  }
}

const relationOf = ({ relations }: Job, name: string): Relation | undefined =>
  relations.find(each => each.name.toLowerCase() === name.toLowerCase())
