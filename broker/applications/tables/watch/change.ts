// A change of a row, shared by all watchers that receive it.

import type { WireRow } from '../../../../wire/table-rows.ts'
import type { TableRecord } from '../state/table-batch.ts'

/** A null value is a delete. */
export type ChangedRow = Omit<WireRow, 'value'> & { readonly value: Uint8Array | null }

export interface Change {
  readonly row: ChangedRow
  /** Each encoding is cached by the first watcher that needs it. */
  packed?: Uint8Array
  text?: string
  json?: string
}

/** Copies the key and the value, so that the change does not depend on the batch's memory. */
export function changeOf(baseOffset: number, record: TableRecord): Change {
  const { key, value, offsetDelta, expiresAt, lease } = record
  const row = {
    key: Buffer.from(key),
    value: value && Buffer.from(value),
    revision: baseOffset + offsetDelta,
  }
  if (value === null) return { row }
  return {
    row: {
      ...row,
      ...(expiresAt !== undefined && { expiresAt }),
      ...(lease !== undefined && { leased: true }),
    },
  }
}

/** Approximate encoded size. */
export function sizeOf({ row }: Change): number {
  return row.key.length + (row.value?.length ?? 0) + 32
}
