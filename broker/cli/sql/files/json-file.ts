// Copies a JSON or NDJSON file as UTF-8 with one record on each line, which the engine reads like a topic.

import { appendFile } from 'node:fs/promises'
import { entriesOf } from '../../../../wire/text/json-text.ts'
import { isNumeric, isTemporal } from './cell-forms.ts'
import { CellParser } from './cell-parser.ts'
import { type CsvOptions, notationContext } from './csv-survey.ts'
import type { TargetTypes } from './insert-target.ts'
import { formatHint, JsonSplitter } from './json-splitter.ts'
import { type Cell, type FileCopy, fileError, type TextFile } from './text-file.ts'

export interface JsonCopy extends FileCopy {
  readonly copy: string
  readonly records: number
}

/** What a statement needs of the fields. */
export interface JsonPlan {
  /** Undefined if it converts none. */
  readonly targetTypes: TargetTypes | undefined
  /** The fields whose numbers become strings. */
  readonly quoted: ReadonlySet<string>
  readonly isWholeInsert: boolean
}

type JsonRecord = readonly [line: number, object: string, lines: string]
/** From the source text of a field's value to that in the copy. */
type Rewrite = (name: string, json: string) => string

export const namesMax = 1000

/** Writes the copy (duckdb/file-records.ts). @throws SQL_ERROR */
export async function convertJson(
  file: TextFile,
  copy: string,
  options: CsvOptions,
  plan: JsonPlan,
): Promise<JsonCopy> {
  const { targetTypes, quoted } = plan
  const isRewritten = targetTypes !== undefined || quoted.size > 0 || options.null !== undefined
  const { lines, rewrite } = await surveyOf(file, options, plan, isRewritten)
  // A relation needs a column.
  if (lines.size === 0) throw fileError(`${file.path} has no fields`, formatHint)
  const memberOf = ([name, json]: readonly [string, string]): string =>
    `${JSON.stringify(name)}:${rewrite(name, json)}`
  let [records, lastLine, isPacked] = [0, 0, false]
  for await (const chunk of recordsOf(file)) {
    const copied = chunk.map(
      ([line, object]) =>
        `${line}\t${isRewritten ? `{${Array.from(entriesOf(object), memberOf).join()}}` : object}\n`,
    )
    await appendFile(copy, copied.join(''))
    records += chunk.length
    for (const [line] of chunk) [isPacked, lastLine] = [isPacked || line === lastLine, line]
  }
  async function* cells(): AsyncGenerator<Cell> {
    for await (const chunk of recordsOf(file))
      for (const [line, object, own] of chunk) {
        const members = new Map(entriesOf(object))
        for (const name of new Set([...lines.keys(), ...members.keys()])) {
          const json = members.get(name) ?? 'null'
          const copied = rewrite(name, json)
          const value = copied === 'null' ? null : textOf(copied)
          yield { line, lines: isPacked ? undefined : own, name, text: textOf(json), value }
        }
      }
  }
  return {
    path: file.path,
    copy,
    records,
    names: [...lines.keys()],
    lines: [...lines.values()],
    cells,
  }
}

export const isNullValue = (json: string, options: CsvOptions): boolean =>
  options.null?.includes(textOf(json).trim()) === true

export const textOf = (json: string): string =>
  json[0] === '"' ? (JSON.parse(json) as string) : json

/**
 * Finds the fields, by default only those of the first record. A string for a column of numbers or dates has one of the
 * notations of CSV files.
 */
async function surveyOf(
  file: TextFile,
  options: CsvOptions,
  { targetTypes, quoted, isWholeInsert }: JsonPlan,
  readsAll: boolean,
): Promise<{ lines: Map<string, number>; rewrite: Rewrite }> {
  const lines = new Map<string, number>()
  const typed = new Map<string, CellParser>()
  const isNull = (json: string): boolean => json === 'null' || isNullValue(json, options)
  for await (const chunk of recordsOf(file)) {
    for (const [line, object] of chunk)
      for (const [name, json] of entriesOf(object)) {
        if (!lines.has(name) && lines.size < namesMax) {
          const type = targetTypes?.(name, lines.size) ?? ''
          if (isNumeric(type) || isTemporal(type))
            typed.set(name, new CellParser(type, !isWholeInsert))
          lines.set(name, line)
        }
        if (json[0] === '"' && !isNull(json)) typed.get(name)?.add(textOf(json), line)
      }
    if (!readsAll && lines.size > 0) break
  }
  const survey = { columns: Array.from(typed.values(), ({ column }) => column), delimiter: ',' }
  const parsers = new Map(
    Array.from(typed, ([name, parser]) => [
      name,
      parser.finish(notationContext(file.path, name, survey, options)),
    ]),
  )
  const rewrite: Rewrite = (name, json) => {
    if (isNull(json)) return 'null'
    if (quoted.has(name)) return `"${json}"`
    const value = json[0] === '"' ? parsers.get(name)?.(textOf(json)) : undefined
    return value === undefined ? json : JSON.stringify(value)
  }
  return { lines, rewrite }
}

/** A value that is no object is the field `json` of one. */
export async function* recordsOf(file: TextFile): AsyncGenerator<JsonRecord[]> {
  const splitter = new JsonSplitter(file.path)
  const split = (text: string, isLast: boolean): JsonRecord[] =>
    Array.from(splitter.split(text, isLast), ([line, json, lines]) => [
      line,
      json[0] === '{' ? json : json === 'null' ? '{}' : `{"json":${json}}`,
      lines,
    ])
  for await (const chunk of file.chunks()) yield split(chunk, false)
  yield split('', true)
  if (splitter.state === 'start') throw fileError(`${file.path} is empty`, formatHint)
}
