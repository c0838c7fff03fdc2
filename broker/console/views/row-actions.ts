// Row actions: add, view, edit and delete. Each write checks the revision that the user saw, so that it never
// overwrites another client's change.

import type { Row, Table } from '../../../client/index.ts'
import { compareKeys } from '../../../wire/tables.ts'
import { durationExamples } from '../../../wire/text/units.ts'
import { field, h, modal } from '../dom.ts'
import { bytes, dateTime, displayBytes, pretty, truncate, utf8 } from '../format.ts'
import { actionForm, type DialogAction, input } from '../forms.ts'
import { undoBox } from '../preview.ts'
import { ttlOf } from '../typed-values.ts'
import type { ViewContext } from '../view.ts'

export type RawTable = Table<Uint8Array, Uint8Array>
export type RawRow = Row<Uint8Array, Uint8Array>

const valueLengthMax = 600_000

export function expiryOf({ expiresAt, leased }: RawRow): string {
  if (expiresAt !== undefined) return dateTime(expiresAt)
  return leased === true ? 'with its lease' : 'never'
}

export function addRowForm(context: ViewContext, table: RawTable): HTMLElement {
  const key = input('key', { required: true })
  const value = h('textarea', { name: 'value', rows: 2 })
  const ttl = ttlInput('never')
  return actionForm(context, {
    submit: 'Add',
    body: [field('Key', key), field('Value', value, true), field('Expires in', ttl)],
    run: async () => {
      const options = { ifRevision: null, ttlMs: ttlOf(ttl) }
      const name = key.value
      const { revision } = await table.put(utf8(name), utf8(value.value), options)
      return `Added ${name} at revision ${revision}.`
    },
  })
}

/** Shows the whole row in a dialog, in which a text value can be edited. */
export function openRow(context: ViewContext, table: RawTable, row: RawRow): Promise<void> {
  const text = displayBytes(row.value)
  const value = h('textarea', { name: 'value', rows: 6, spellcheck: 'false' })
  value.value = text
  // False for binary values, and for line endings that a textarea would change.
  const isEditable = compareKeys(utf8(value.value), row.value) === 0
  const ttl = ttlInput(row.expiresAt === undefined && row.leased !== true ? 'never' : 'unchanged')
  const run = async (): Promise<string> => {
    const options = { ifRevision: row.revision, ttlMs: ttlOf(ttl) }
    const { revision } = await table.put(row.key, utf8(value.value), options)
    return `Saved ${titleOf(row)} at revision ${revision}.`
  }
  const body = [field('Value', value, true), field('Expires in', ttl)]
  return modal(titleOf(row), undefined, end => {
    const editor = h(
      'details',
      {},
      h('summary', {}, 'Edit'),
      row.leased === true &&
        h('p', { class: 'warn' }, 'A new expiry time, or never, detaches the row from its lease.'),
      actionForm(context, { submit: 'Save', body, run }, () => end(undefined)),
    )
    return [
      h(
        'p',
        { class: 'dim' },
        `Revision ${row.revision}, ${bytes(row.value.length)}, expires: ${expiryOf(row)}`,
      ),
      h('pre', { tabindex: 0 }, truncate(pretty(text, valueLengthMax), valueLengthMax)),
      isEditable && editor,
      h(
        'div',
        { class: 'buttons' },
        h('button', { type: 'button', onclick: () => end(undefined) }, 'Close'),
      ),
    ]
  })
}

export function deleteRow(context: ViewContext, table: RawTable, row: RawRow): DialogAction {
  const condition = `, if it is still at revision ${row.revision}.`
  return {
    title: 'Delete the row?',
    submit: 'Delete',
    body: [h('p', {}, 'This deletes ', h('code', {}, titleOf(row)), condition), undoBox(context)],
    run: async () => {
      await table.delete(row.key, { ifRevision: row.revision })
      return `Deleted ${titleOf(row)}.`
    },
  }
}

const titleOf = ({ key }: RawRow): string => displayBytes(key)

const ttlInput = (placeholder: string): HTMLInputElement =>
  input('ttl', { size: 10, placeholder, title: `${durationExamples}, a time, or never` })
