// Describes the fields of a JSON file to the engine, and reads them as a statement needs them.

import { entriesOf } from '../../../../wire/text/json-text.ts'
import { exceedsDouble } from '../../../applications/sql/duckdb/types/shape.ts'
import type { FileColumn } from '../../../applications/sql/session/messages.ts'
import { CellParser } from './cell-parser.ts'
import { type CsvOptions, notationContext } from './csv-survey.ts'
import { isNullValue, namesMax, recordsOf, textOf } from './json-file.ts'
import type { Parser, TextFile } from './text-file.ts'

type Form = 'string' | 'encoded' | 'nested' | 'integer' | 'fraction' | 'respelled' | 'other'

export class JsonSource {
  readonly file: TextFile
  private readonly options: CsvOptions
  private columns: Promise<FileColumn[]> | undefined

  constructor(file: TextFile, options: CsvOptions) {
    this.file = file
    this.options = options
  }

  /** Integers and booleans get no kind, since they have the same text in any statement. */
  describe(): Promise<FileColumn[]> {
    return (this.columns ??= this.survey())
  }

  /** From the strings of a field to `type`, or without one, from the text of its numbers. @throws SQL_ERROR */
  async parser(field: string, type: string | undefined): Promise<Parser> {
    if (type === undefined) return { type: 'DOUBLE', parse: undefined }
    const parser = new CellParser(type)
    await this.forEachMember((name, json, line) => {
      if (name === field && json[0] === '"') parser.add(textOf(json), line)
    })
    const context = notationContext(
      this.file.path,
      field,
      { columns: [], delimiter: ',' },
      this.options,
    )
    return { type, parse: parser.finish(context) }
  }

  private async survey(): Promise<FileColumn[]> {
    const fields = new Map<string, Set<Form>>()
    await this.forEachMember((name, json) => {
      if (!fields.has(name) && fields.size < namesMax) fields.set(name, new Set())
      if (json !== 'null') fields.get(name)?.add(formOf(json))
    })
    return Array.from(fields, ([name, forms]): FileColumn => {
      if (forms.has('string') || forms.has('encoded')) {
        const isText = [...forms].every(form => form === 'string' || form === 'encoded')
        return {
          name,
          kind: isText ? 'text' : 'mixed',
          isJsonString: isText && !forms.has('encoded'),
        }
      }
      if (forms.has('nested')) return { name, kind: 'nested', isPlain: true, isExact: true }
      if (forms.has('other') || !(forms.has('fraction') || forms.has('respelled'))) {
        return { name, isEmpty: forms.size === 0 }
      }
      return {
        name,
        kind: 'fraction',
        isPlain: true,
        isExact: forms.size === 1 && forms.has('fraction'),
      }
    })
  }

  private async forEachMember(
    visit: (name: string, json: string, line: number) => void,
  ): Promise<void> {
    for await (const chunk of recordsOf(this.file)) {
      for (const [line, object] of chunk) {
        for (const [name, json] of entriesOf(object)) {
          visit(name, isNullValue(json, this.options) ? 'null' : json, line)
        }
      }
    }
  }
}

/**
 * `encoded` is a string that may hold a JSON document, `respelled` a fraction that DuckDB may print differently, and
 * `other` includes numbers that no DOUBLE holds.
 */
function formOf(json: string): Form {
  if (json[0] === '"') return /^"(\s|\\[nrt])*[[{]/.test(json) ? 'encoded' : 'string'
  if (json[0] === '{' || json[0] === '[') return 'nested'
  const value = Number(json)
  if (/^-?\d+$/.test(json)) return Number.isSafeInteger(value) ? 'integer' : 'other'
  if (!Number.isFinite(value) || exceedsDouble(json)) return 'other'
  return String(value) === json && !/e|\.0000/.test(json) ? 'fraction' : 'respelled'
}
