// An INSERT of all of a file's columns assigns them without naming them, so they are checked against its target.

import { cellKindOf } from '../../../../wire/sql.ts'
import { sqlError } from '../../../applications/sql/session/errors.ts'
import { quoteName } from '../../../applications/sql/session/lexer.ts'
import type { FileRequest } from '../../../applications/sql/session/messages.ts'
import { missingHeader } from './csv-suspicions.ts'
import { type FileCopy, type FileTable, fileError, type Suspicion } from './text-file.ts'

type WholeInsert = NonNullable<FileRequest['insert']>

/** The declared type of the column that receives a file's column, if there is one. */
export type TargetTypes = (name: string, position: number) => string | undefined

export class InsertTarget {
  private readonly insert: WholeInsert
  /** By lower-case name, in the order of the columns. */
  private readonly types: ReadonlyMap<string, string>
  private readonly names: readonly string[]

  constructor(insert: WholeInsert) {
    this.insert = insert
    this.types = new Map(insert.targetColumns.map(({ name, type }) => [name.toLowerCase(), type]))
    this.names = [...this.types.keys()]
  }

  /** An inferred VARCHAR may hold dates or decimals, so only a declared type counts. */
  typeOf(name: string, position: number): string | undefined {
    const { columns = this.names } = this.insert
    const target = columns === 'byName' ? name.toLowerCase() : columns[position]
    return this.insert.isDeclared ? this.types.get(target ?? '') : undefined
  }

  /** Items for `SELECT * REPLACE`. An export has blobs as base64, also inside the JSON of a list or a struct. */
  decodersOf({ names }: FileTable): string[] {
    return names.flatMap((name, i) => {
      const [column, type = ''] = [quoteName(name), this.typeOf(name, i)]
      if (type === 'BLOB') return `from_base64(${column}) as ${column}`
      return cellKindOf(type) === 'json' ? `${column}::json as ${column}` : []
    })
  }

  private blobsOf({ names }: FileTable): string[] {
    return names.filter((name, i) => this.typeOf(name, i) === 'BLOB')
  }

  /** @throws SQL_ERROR if the position of a file's column contradicts its name */
  checkOrder(path: string, names: readonly string[]): void {
    if (this.insert.columns !== undefined) return
    for (const [i, name] of names.entries()) {
      const target = this.names[i]
      if (target !== undefined && target !== name.toLowerCase() && this.has(name))
        throw fileError(
          `column ${JSON.stringify(name)} of ${path} would be written to column ${JSON.stringify(target)}`,
          'use INSERT INTO … BY NAME, or list the columns',
        )
    }
  }

  suspicionsOf(path: string, file: FileTable): Suspicion[] {
    const suspicions: Suspicion[] = (file.isExport ? [] : this.blobsOf(file)).map(name => ({
      message: `column ${JSON.stringify(name)} of ${path} is written to a BLOB without decoding`,
      hint: 'if it is base64, select it with from_base64()',
    }))
    if (file.mayLackHeader && !file.names.some(name => this.has(name)))
      suspicions.push(missingHeader(path, `names no column of ${this.insert.target}`))
    return suspicions
  }

  /** @throws SQL_ERROR if a column of the file has no place */
  checkNames({ path, names, lines }: FileCopy): void {
    const { columns, isDeclared, target } = this.insert
    const at = columns === 'byName' && isDeclared ? names.findIndex(name => !this.has(name)) : -1
    if (at >= 0)
      throw sqlError(
        'undefinedColumn',
        `line ${lines[at]} of ${path} has the column ${JSON.stringify(names[at])}, which ${target} does not have`,
        `leave it out with SELECT * EXCLUDE (${quoteName(names[at] as string)})`,
      )
  }

  private has(name: string): boolean {
    return this.types.has(name.toLowerCase())
  }
}
