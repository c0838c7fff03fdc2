// The limit on the size of all tables. It is a broker setting, so it is tested before proposing and not in apply:
// concurrent writes can exceed it by the size of those in flight.

import { LogloomError } from '../../../wire/errors.ts'
import { keyText } from '../../../wire/tables.ts'
import type { ApplicationContext } from '../../service/application-context.ts'
import { type TableMachine, tableState } from './state/table-machine.ts'

/** A put, or a delete if it has no value. */
interface Change {
  readonly key: Uint8Array
  readonly value?: Uint8Array | null | undefined
}

/** What a row costs beyond its key and value, so that the limit also bounds the number of rows. */
const rowOverheadBytes = 32

/** What counts toward `tablesBytesMax`. */
export function usedBytes({ total }: TableMachine): number {
  return total.bytes + total.rows * rowOverheadBytes
}

/** Accepts changes that fit, and changes that do not make the table larger. @throws LIMIT_EXCEEDED */
export function checkTablesSize(
  { broker, settings }: Pick<ApplicationContext, 'broker' | 'settings'>,
  topicId: number,
  changes: readonly Change[],
): void {
  const machine = broker.machineOf(tableState)
  const limit = settings.tablesBytesMax
  const free = Math.max(0, limit - usedBytes(machine))
  let growth = 0
  for (const change of changes) growth += sizeOf(change)
  if (growth <= free) return
  // Only near the limit is it worth reading the rows that the changes replace.
  growth = 0
  const last = new Map(changes.map(change => [keyText(change.key), change]))
  for (const change of last.values()) {
    const old = machine.head(topicId, change.key)
    growth += sizeOf(change)
    if (old !== undefined) growth -= rowOverheadBytes + old.key.length + old.valueBytes
  }
  if (growth <= free) return
  throw new LogloomError(
    'LIMIT_EXCEEDED',
    `the tables are full: together they may hold ${limit} bytes (tablesBytesMax)`,
    { limit },
    { hint: 'delete rows, or raise tablesBytesMax on all brokers' },
  )
}

function sizeOf({ key, value }: Change): number {
  return value === null || value === undefined ? 0 : rowOverheadBytes + key.length + value.length
}
