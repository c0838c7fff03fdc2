// `lookup`: a linearizable read of one row or one page of rows (protocol.md 14.2).

import { yieldIfNeeded } from '../../../wire/async/time-slice.ts'
import { type KeyRange, rangeOfKey, tableLimits } from '../../../wire/tables.ts'
import { withinQuota } from '../../core/load/read-quota.ts'
import type { PartitionState } from '../../core/state/topics/topics.ts'
import type { ApplicationOperation } from '../../gateway/application.ts'
import type { ApplicationContext } from '../../service/application-context.ts'
import type { Call, Caller } from '../../service/caller.ts'
import { checkListLimit } from '../../service/validation.ts'
import { tableNamed } from './find-table.ts'
import { checkKey, checkRange } from './limits.ts'
import { mayLookup } from './permissions.ts'
import { allKeys, type LookupRequest, parseLookup } from './requests.ts'
import { type Page, type Row, tableState } from './state/table-machine.ts'
import { UnexpiredRows } from './unexpired-rows.ts'

/** A row as clients see it. The id of its lease would let them end that lease. */
export type ClientRow = Omit<Row, 'lease'> & { readonly leased?: true }

export type LookupResponse = {
  readonly topicId: number
  /** The topic's next offset when the rows were read. */
  readonly end: number
  readonly rows: readonly ClientRow[]
  readonly more?: true
  /** Whether the first row has the request's lease. */
  readonly hasLease?: true
}

const { pageBytesMax, pageRowsMax } = tableLimits

export const lookupOperation: ApplicationOperation<LookupRequest> = {
  api: 'fetch',
  parse: parseLookup,
  hasByteStrings: () => true,
  rule: mayLookup,
  handle: lookup,
}

/** Reserves output for the response in `call`. The caller has checked {@link mayLookup}. */
export async function lookup(
  context: ApplicationContext,
  request: LookupRequest,
  caller: Caller,
  call: Call,
): Promise<LookupResponse> {
  const { broker } = context
  const { key, range = allKeys, reverse = false, limit = pageRowsMax } = request
  checkListLimit(limit, pageRowsMax, 'pageRowsMax')
  if (key === undefined) checkRange(range)
  else checkKey(key)
  if (broker.clockGuard.status.kind === 'jumped') await broker.clockGuard.check()
  await broker.fresh()
  // All waiting lookups resume together, and a page takes milliseconds.
  if (key === undefined) await yieldIfNeeded()
  const machine = broker.machineOf(tableState)
  // A small row must not wait for the memory of the largest.
  const row = key && machine.get(tableNamed(context, request.table, request.topicId).id, key)
  const bytes = key === undefined ? pageBytesMax : key.length + (row?.value.length ?? 0)
  const reservation = caller.output.reserve(call, bytes)
  if (reservation !== undefined) {
    await reservation
    if (caller.access !== undefined) mayLookup(caller.access, request)
  }
  const topic = tableNamed(context, request.table, request.topicId)
  const unexpired = new UnexpiredRows(broker)
  const read = (keys: KeyRange): Page | undefined =>
    unexpired.filter(
      topic.id,
      key === undefined
        ? machine.range(topic.id, keys, {
            reverse,
            limit,
            bytesMax: withinQuota(call.quota, pageBytesMax),
          })
        : pageOf(machine.get(topic.id, key)),
    )
  const isCurrent = key !== undefined && reservation === undefined
  let found = isCurrent ? unexpired.filter(topic.id, pageOf(row)) : read(range)
  for (let rest = range; found === undefined; found = read(rest)) {
    rest = await unexpired.advance(topic.id, key === undefined ? rest : rangeOfKey(key), reverse)
    // The table may have been deleted, or the permission revoked.
    tableNamed(context, request.table, topic.id)
    if (caller.access !== undefined) mayLookup(caller.access, request)
  }
  const { rows, more } = found
  for (const row of rows) call.readBytes += row.key.length + row.value.length
  caller.output.release(call, call.readBytes)
  context.stats.fetched(topic.name, rows.length, call.readBytes)
  const end = (topic.partitions[0] as PartitionState).next
  const page = { topicId: topic.id, end, rows: rows.map(toClientRow) }
  const hasLease = request.lease !== undefined && rows[0]?.lease === request.lease
  return { ...page, ...(more && { more }), ...(hasLease && { hasLease }) }
}

function pageOf(row: Row | undefined): Page {
  return { rows: row === undefined ? [] : [row], more: false }
}

function toClientRow(row: Row): ClientRow {
  if (row.lease === undefined) return row
  const { lease: _, ...visible } = row
  return { ...visible, leased: true }
}
