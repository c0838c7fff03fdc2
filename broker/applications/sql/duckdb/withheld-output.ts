// Withholds the start of a result, so that the execution can still start over if a record widens an inferred type.

import { isDeepStrictEqual } from 'node:util'
import type { SqlColumn } from '../../../../wire/sql.ts'
import type { ResultEvent } from '../session/messages.ts'
import { emit } from './parent.ts'
import { scanFailure } from './scan.ts'

/** Counts the characters of the cells, and a few more for each. */
const withheldLengthMax = 2 << 20

export class ColumnsChangedError extends Error {}

export class WithheldOutput {
  private readonly described: readonly SqlColumn[] | undefined
  private readonly events: ResultEvent[] = []
  private length: number

  constructor(isWithheld: boolean, described: readonly SqlColumn[] | undefined) {
    this.described = described
    this.length = isWithheld ? 0 : Infinity
  }

  /** @throws ColumnsChangedError */
  send(event: ResultEvent): void {
    if (
      event.type === 'columns' &&
      !isDeepStrictEqual(event.columns, this.described ?? event.columns)
    )
      throw new ColumnsChangedError()
    if (this.length > withheldLengthMax && this.events.length === 0) return emit(event)
    this.events.push(event)
    for (const row of event.type === 'rows' ? event.rows : [])
      for (const cell of row) this.length += 4 + (cell?.length ?? 0)
    // A scan that has failed ends the result soon.
    if (this.length > withheldLengthMax && scanFailure() === undefined) this.flush()
  }

  flush(): void {
    for (const event of this.events.splice(0)) emit(event)
  }
}
