// Runs a statement, and shows its progress, its first rows and its summary.
//
// A query is cancelled once the grid is full, and a download then runs it again. A text that may write always runs to
// its end, and only runs again at a fixed position, where the broker rejects writes.

import type {
  SqlBatch,
  SqlCell,
  SqlColumn,
  SqlOptions,
  SqlQuery,
  SqlSummary,
} from '../../../client/index.ts'
import { linkSignals } from '../../../wire/async/abortable.ts'
import { cellKindOf, mayWrite } from '../../../wire/sql.ts'
import { type Column, pagedTable, type SortKey } from '../data-table.ts'
import { type Child, download, fill, h } from '../dom.ts'
import { bytes, count, counted, milliseconds, sum, truncate } from '../format.ts'
import { visibleText } from '../records/row.ts'
import { showError, type ViewContext } from '../view.ts'
import { type ResultFormat, resultFile, resultFormats } from './result-file.ts'
import { sortKeyOf } from './sort-key.ts'

const gridRowsMax = 10_000
const gridBytesMax = 16 << 20
const cellLengthMax = 500

type Row = readonly SqlCell[]

export class ResultPanel {
  readonly cancelButton = h(
    'button',
    { type: 'button', disabled: true, onclick: () => this.running?.abort() },
    'Cancel',
  )
  private readonly progress = h('progress', { 'aria-label': 'Progress', hidden: true })
  private readonly status = h('div', { role: 'status' })
  private readonly grid = h('div', { class: 'sql-grid' })
  private readonly footer = h('div', { role: 'status' })
  readonly element = h(
    'section',
    { class: 'card', 'aria-label': 'Result', hidden: true },
    this.progress,
    this.status,
    this.grid,
    this.footer,
  )
  private readonly context: ViewContext
  private running: AbortController | undefined

  constructor(context: ViewContext) {
    this.context = context
  }

  /** `optionsOf` may throw an error for the user. */
  run(text: string, optionsOf: () => SqlOptions): Promise<void> {
    const isWrite = mayWrite(text)
    return this.exclusively(isWrite, async signal => {
      fill(this.grid)
      fill(this.footer)
      const options = { ...optionsOf(), onWarning: () => {} }
      const start = (signal: AbortSignal, asOf = options.asOf): SqlQuery =>
        this.context.client.sql(text, [], { ...options, asOf, signal })
      const startMs = performance.now()
      const query = start(signal)
      const rows: Row[] = []
      let size = 0
      let isComplete = true
      for await (const { cells } of this.withProgress(query)) {
        for (const row of cells) {
          isComplete &&= rows.length < gridRowsMax && size < gridBytesMax
          if (!isComplete) break
          rows.push(row)
          size += sum(row, cell => 8 + (cell?.length ?? 0))
        }
        if (!isComplete && !isWrite) break
      }
      const { columns, summary } = query
      const isRepeatable =
        !isWrite || (summary?.command === 'SELECT' && summary.position !== undefined)
      const save = (format: ResultFormat): Promise<void> =>
        this.exclusively(false, async signal => {
          const again = isComplete ? undefined : start(signal, summary?.position)
          const batches = again ? this.withProgress(again) : [{ columns, cells: rows }]
          const file = await resultFile(format, batches)
          download(`result.${format}`, file)
          const saved = h('p', { class: 'good' }, `Saved result.${format} (${bytes(file.size)}).`)
          return [saved, ...(again?.summary ? summaryOf(again.summary) : [])]
        })
      const buttons = resultFormats.map(format =>
        h(
          'button',
          { type: 'button', onclick: () => void save(format) },
          `Download ${format.toUpperCase()}`,
        ),
      )
      if (columns.length > 0) {
        const downloads = isComplete || isRepeatable ? buttons : []
        const grid = pagedTable('Result', columns.map(gridColumn), 'No rows.', ...downloads)
        grid.show(rows)
        fill(this.grid, grid.element)
      }
      const partial = `Only the first ${counted(rows.length, 'row')} are shown, filtered and sorted.`
      const stopped =
        summary === undefined ? ' The query was stopped there, so its warnings are unknown.' : ''
      const rest = isRepeatable ? ' A download runs it again, to its end.' : ''
      fill(
        this.footer,
        !isComplete && h('p', { class: 'warn' }, partial, stopped, rest),
        ...(summary ? summaryOf(summary, performance.now() - startMs) : []),
      )
      return []
    })
  }

  /** Does nothing while other work runs. Shows what `work` returns, or its error. */
  private async exclusively(
    isWrite: boolean,
    work: (signal: AbortSignal) => Promise<readonly Child[]>,
  ): Promise<void> {
    if (this.running !== undefined) return
    const running = new AbortController()
    const { signal, release } = linkSignals(this.context.signal, running.signal)
    this.setRunning(running)
    fill(this.status, h('p', { class: 'dim' }, 'Running…'))
    try {
      fill(this.status, ...(await work(signal)))
    } catch (error) {
      const cancelled = `Cancelled.${isWrite ? ' Its writes may have been committed.' : ''}`
      if (signal.aborted) fill(this.status, h('p', { class: 'warn' }, cancelled))
      else showError(this.status, error)
    }
    release()
    this.setRunning(undefined)
  }

  private setRunning(running: AbortController | undefined): void {
    const { cancelButton, progress } = this
    this.running = running
    this.element.hidden = false
    progress.hidden = running === undefined
    progress.removeAttribute('value')
    // A disabled button would lose the focus.
    if (document.activeElement === cancelButton)
      cancelButton.form?.querySelector('textarea')?.focus()
    cancelButton.disabled = running === undefined
    cancelButton.form?.setAttribute('aria-busy', String(running !== undefined))
  }

  private async *withProgress(query: SqlQuery): AsyncGenerator<SqlBatch> {
    for await (const batch of query.batches()) {
      const { recordsRead = 0, recordsTotal = 0 } = batch.progress ?? {}
      if (recordsTotal > 0) {
        this.progress.value = recordsRead / recordsTotal
        const read = `Read ${count(recordsRead)} of ${counted(recordsTotal, 'record')}…`
        fill(this.status, h('p', { class: 'dim' }, read))
      }
      yield batch
    }
  }
}

function summaryOf(summary: SqlSummary, elapsedMs?: number): HTMLElement[] {
  const { command, rowCount, position, recordsRead, warnings } = summary
  const facts = [
    `${command}: ${counted(rowCount, 'row')}`,
    position !== undefined && `position ${position}`,
    `${counted(recordsRead, 'record')} read`,
    elapsedMs !== undefined && milliseconds(elapsedMs),
  ]
  return [
    h('p', { class: 'dim' }, facts.filter(Boolean).join(' · ')),
    ...warnings.map(warning => h('p', { class: 'warn' }, 'Warning: ', visibleText(warning))),
  ]
}

function gridColumn({ name, type }: SqlColumn, index: number): Column<Row> {
  const isNumber = ['integer', 'float', 'decimal'].includes(cellKindOf(type))
  const value = ({ [index]: cell }: Row): SqlCell => cell ?? null
  const keyOf = sortKeyOf(type)
  const sortKey = ({ [index]: cell }: Row): SortKey =>
    typeof cell === 'string' ? keyOf(cell) : null
  const cell = ({ [index]: text }: Row): Child =>
    typeof text === 'string'
      ? h('code', {}, visibleText(truncate(text, cellLengthMax)))
      : h('i', { class: 'dim' }, 'NULL')
  return { title: name, isNumber, value, sortKey, cell, text: row => value(row) ?? 'NULL' }
}
