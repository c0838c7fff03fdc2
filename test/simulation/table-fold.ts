// The invariant of tables: on every broker and at every position, the rows equal the fold of the topic.

import { isDeepStrictEqual } from 'node:util'
import { tableState } from '../../broker/applications/tables/state/table-machine.ts'
import type { Broker } from '../../broker/broker.ts'
import { decodeBatchSync } from '../../wire/index.ts'
import { expiresHeader, leaseHeader } from '../../wire/tables.ts'
import { machineOf } from './keyed-client.ts'
import { InvariantError } from './log-model.ts'

export const textOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString()

export function allRows(broker: Broker, topicId: number) {
  return broker.machineOf(tableState).range(topicId, { from: new Uint8Array(0) }, { limit: 1000 })
    .rows
}

/**
 * Rows whose records a forced trim has dropped are left out.
 * @returns false if the topic changed during the read, other than by appends @throws InvariantError
 */
export async function checkFold(broker: Broker, topicId: number): Promise<boolean> {
  const { topics } = machineOf(broker)
  const partition = topics.partition(topicId, 0)
  if (partition === undefined) return false
  const { start, next: end } = partition
  const batches = (): string =>
    JSON.stringify([
      partition.start,
      [...topics.entriesFrom(partition, start)].flatMap(({ base, count }) =>
        base < end ? [base, count] : [],
      ),
    ])
  const before = batches()
  const all = allRows(broker, topicId)
  const { rows: count, bytes } = broker.machineOf(tableState).stats(topicId)
  const size = all.reduce((sum, { key, value }) => sum + key.length + value.length, 0)
  if (count !== all.length || bytes !== size)
    throw new InvariantError(`${all.length} rows of ${size} bytes count as ${count} of ${bytes}`)
  const rows = new Map<string, unknown>()
  for (const { key, value, revision, expiresAt, lease } of all)
    if (revision >= start)
      rows.set(textOf(key), [textOf(value), revision, expiresAt?.toString(), lease])

  const fold = new Map<string, unknown>()
  for (let at = start; at < end && partition.start === start; ) {
    const { items, next } = await broker.read(topicId, 0, at, 4000, end)
    for (const item of items) {
      if (item.kind !== 'batch') continue
      for (const { offsetDelta, key, value, headers } of decodeBatchSync(item.batch)) {
        const offset = item.offset + offsetDelta
        if (offset < start || offset >= end) continue
        const texts = new Map(headers.map(([name, header]) => [name, textOf(header)]))
        const name = textOf(key as Uint8Array)
        if (value === null) fold.delete(name)
        else
          fold.set(name, [textOf(value), offset, texts.get(expiresHeader), texts.get(leaseHeader)])
      }
    }
    at = next
  }
  if (batches() !== before) return false
  for (const key of new Set([...rows.keys(), ...fold.keys()]))
    if (!isDeepStrictEqual(rows.get(key), fold.get(key)))
      throw new InvariantError(
        `table ${topicId} from ${start} to ${end}: the row ${key} is ${JSON.stringify(rows.get(key))}, ` +
          `but the topic has ${JSON.stringify(fold.get(key))}`,
      )
  return true
}
