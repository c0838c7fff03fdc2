// Copies a JSON or NDJSON file as UTF-8 with one record on each line, which the engine reads like a topic.

import { appendFile } from 'node:fs/promises'
import { entriesOf } from '../../../../wire/text/json-text.ts'
import { isNumeric, isTemporal, plainFormOf } from './cell-forms.ts'
import { CsvColumn, chooseCandidate } from './csv-column.ts'
import type { CsvOptions } from './csv-survey.ts'
import type { TargetTypes } from './insert-target.ts'
import { formatHint, JsonSplitter } from './json-splitter.ts'
import { type Cell, cellText, type FileCopy, fileError, type TextFile } from './text-file.ts'

export interface JsonCopy extends FileCopy {
  readonly copy: string
  readonly records: number
}

type JsonRecord = readonly [line: number, object: string, lines: string]
/** From the source text of a field's value to that in the copy. */
type Rewrite = (name: string, json: string) => string

const namesMax = 1000

/** Writes the copy (duckdb/file-records.ts). @throws SQL_ERROR */
export async function convertJson(
  file: TextFile,
  copy: string,
  options: CsvOptions,
  targetTypes: TargetTypes | undefined,
): Promise<JsonCopy> {
  const isRewritten = targetTypes !== undefined || options.null !== undefined
  const { lines, rewrite } = await surveyOf(file, options, targetTypes, isRewritten)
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

const textOf = (json: string): string => (json[0] === '"' ? (JSON.parse(json) as string) : json)

/**
 * Finds the fields, by default only those of the first record. A string for a column of numbers or dates has one of the
 * notations of CSV files.
 */
async function surveyOf(
  file: TextFile,
  options: CsvOptions,
  targetTypes: TargetTypes | undefined,
  readsAll: boolean,
): Promise<{ lines: Map<string, number>; rewrite: Rewrite }> {
  const lines = new Map<string, number>()
  const typed = new Map<string, { column: CsvColumn; plain: (text: string) => string }>()
  const isNull = (json: string): boolean => options.null?.includes(textOf(json).trim()) === true
  for await (const chunk of recordsOf(file)) {
    for (const [line, object] of chunk)
      for (const [name, json] of entriesOf(object)) {
        if (!lines.has(name) && lines.size < namesMax) {
          const type = targetTypes?.(name, lines.size) ?? ''
          if (isNumeric(type) || isTemporal(type))
            typed.set(name, { column: new CsvColumn(), plain: plainFormOf(type) })
          lines.set(name, line)
        }
        const field = json[0] === '"' && !isNull(json) ? typed.get(name) : undefined
        field?.column.add(field.plain(textOf(json)), line)
      }
    if (!readsAll && lines.size > 0) break
  }
  const survey = { columns: Array.from(typed.values(), ({ column }) => column), delimiter: ',' }
  const parsers = new Map(
    Array.from(typed, ([name, { column, plain }]) => {
      const chosen = chooseCandidate(column, survey, options, at =>
        cellText(file.path, { ...at, name }),
      )
      return [name, (text: string) => chosen?.notation.parse(plain(text).trim())]
    }),
  )
  const rewrite: Rewrite = (name, json) => {
    if (isNull(json)) return 'null'
    const value = json[0] === '"' ? parsers.get(name)?.(textOf(json)) : undefined
    return value === undefined ? json : JSON.stringify(value)
  }
  return { lines, rewrite }
}

/** A value that is no object is the field `json` of one. */
async function* recordsOf(file: TextFile): AsyncGenerator<JsonRecord[]> {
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
