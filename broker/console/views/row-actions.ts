// Row actions: add, view, edit and delete. Each write checks the revision that the user saw, so that it never
// overwrites another client's change.

import type { Row, Table } from '../../../client/index.ts'
import { compareKeys } from '../../../wire/tables.ts'
import { durationExamples, parseDuration } from '../../../wire/text/units.ts'
import { confirm, field, fill, form, h, modal } from '../dom.ts'
import { bytes, displayBytes, pretty, time, truncate, utf8 } from '../format.ts'
import { showError, showOutcome } from '../view.ts'

export type RawTable = Table<Uint8Array, Uint8Array>
export type RawRow = Row<Uint8Array, Uint8Array>

const valueLengthMax = 600_000

export function expiryOf({ expiresAt, leased }: RawRow): string {
  if (expiresAt !== undefined) return `${time(expiresAt).slice(0, 19)} UTC`
  return leased === true ? 'with its lease' : 'never'
}

export function addRowForm(table: RawTable): HTMLElement {
  const key = h('input', { name: 'key', required: true, autocomplete: 'off' })
  const value = h('textarea', { name: 'value', rows: 2 })
  const ttl = ttlInput('never')
  const outcome = h('div', { 'aria-live': 'polite' })
  const add = (): Promise<void> =>
    showOutcome(outcome, async () => {
      const options = { ifRevision: null, ...ttlOf(ttl) }
      const { revision } = await table.put(utf8(key.value), utf8(value.value), options)
      return `Added ${key.value} at revision ${revision}.`
    })
  const fields = [field('Key', key), field('Value', value, true), field('Expires in', ttl)]
  return h('div', {}, form(add, ...fields, h('button', { class: 'main' }, 'Add')), outcome)
}

/** Shows the whole row in a dialog, in which a text value can be edited. */
export async function openRow(table: RawTable, row: RawRow, outcome: HTMLElement): Promise<void> {
  const text = displayBytes(row.value)
  const value = h('textarea', { name: 'value', rows: 6, spellcheck: 'false' })
  value.value = text
  // False for binary values, and for line endings that a textarea would change.
  const isEditable = compareKeys(utf8(value.value), row.value) === 0
  const ttl = ttlInput(row.expiresAt === undefined ? 'never' : 'unchanged')
  const errors = h('div')
  const saved = await modal<number | undefined>(titleOf(row), undefined, end => {
    const save = async (): Promise<void> => {
      try {
        const remaining = row.expiresAt !== undefined && {
          ttlMs: Math.max(1, row.expiresAt - Date.now()),
        }
        const options = { ifRevision: row.revision, ...remaining, ...ttlOf(ttl) }
        end((await table.put(row.key, utf8(value.value), options)).revision)
      } catch (error) {
        showError(errors, error)
      }
    }
    const editor = h(
      'details',
      {},
      h('summary', {}, 'Edit'),
      row.leased === true && h('p', { class: 'warn' }, 'Saving detaches the row from its lease.'),
      form(
        save,
        field('Value', value, true),
        field('Expires in', ttl),
        h('button', { class: 'main' }, 'Save'),
      ),
    )
    return [
      h(
        'p',
        { class: 'dim' },
        `Revision ${row.revision}, ${bytes(row.value.length)}, expires: ${expiryOf(row)}`,
      ),
      h('pre', { tabindex: 0 }, truncate(pretty(text, valueLengthMax), valueLengthMax)),
      isEditable && editor,
      errors,
      h(
        'div',
        { class: 'buttons' },
        h('button', { type: 'button', onclick: () => end(undefined) }, 'Close'),
      ),
    ]
  })
  if (saved !== undefined)
    fill(outcome, h('p', { class: 'good' }, `Saved ${titleOf(row)} at revision ${saved}.`))
}

export async function deleteRow(table: RawTable, row: RawRow, outcome: HTMLElement): Promise<void> {
  const isConfirmed = await confirm(
    { title: 'Delete the row?', action: 'Delete' },
    h(
      'p',
      {},
      'This deletes ',
      h('code', {}, titleOf(row)),
      `, if it is still at revision ${row.revision}.`,
    ),
  )
  if (!isConfirmed) return
  await showOutcome(outcome, async () => {
    await table.delete(row.key, { ifRevision: row.revision })
    return `Deleted ${titleOf(row)}.`
  })
}

const titleOf = ({ key }: RawRow): string => displayBytes(key)

function ttlInput(placeholder: string): HTMLInputElement {
  return h('input', {
    name: 'ttl',
    size: 10,
    autocomplete: 'off',
    placeholder,
    title: durationExamples,
  })
}

function ttlOf({ value }: HTMLInputElement): { readonly ttlMs?: number } {
  if (value.trim() === '') return {}
  const ttlMs = parseDuration(value.trim())
  if (ttlMs !== undefined) return { ttlMs }
  throw new Error(`${value} is not a duration such as ${durationExamples}`)
}
