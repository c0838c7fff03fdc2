// `lookup`: a linearizable read of some keys, or of one page of a range (protocol.md 14.2).

import { yieldIfNeeded } from '../../../wire/async/time-slice.ts'
import { packRows, type WireRow } from '../../../wire/table-rows.ts'
import { tableLimits } from '../../../wire/tables.ts'
import { withinQuota } from '../../core/load/read-quota.ts'
import type { PartitionState } from '../../core/state/topics/topics.ts'
import type { ApplicationOperation } from '../../gateway/application.ts'
import type { ApplicationContext } from '../../service/application-context.ts'
import type { Call, Caller } from '../../service/caller.ts'
import { checkListLimit } from '../../service/validation.ts'
import type { Mutable } from '../../service/write/append.ts'
import { tableNamed } from './find-table.ts'
import { checkKey, checkRange, requireLimit } from './limits.ts'
import { mayLookup } from './permissions.ts'
import { allKeys, type LookupRequest, parseLookup } from './requests.ts'
import { type Page, type Row, tableState } from './state/table-machine.ts'
import { UnexpiredRows } from './unexpired-rows.ts'

export type LookupResponse = {
  readonly topicId: number
  /** The topic's next offset when the rows were read. */
  readonly end: number
  readonly rows: readonly WireRow[]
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
  handle: async (context, request, caller, call) => {
    const response = await lookup(context, request, caller, call)
    if (request.packed !== true) return response
    const { rows, ...fields } = response
    return Object.assign(fields, { packed: packRows(rows) })
  },
}

/** Reserves output for the response in `call`. The caller has checked {@link mayLookup}. */
export async function lookup(
  context: ApplicationContext,
  request: LookupRequest,
  caller: Caller,
  call: Call,
): Promise<LookupResponse> {
  const { broker } = context
  const { table, reverse = false, limit = pageRowsMax } = request
  let { keys, range = allKeys } = request
  checkListLimit(limit, pageRowsMax, 'pageRowsMax')
  if (keys === undefined) checkRange(range)
  else {
    requireLimit(keys.length, 'keys in a lookup', 'pageRowsMax')
    keys.forEach(checkKey)
  }
  if (broker.clockGuard.status.kind === 'jumped') await broker.clockGuard.check()
  await broker.fresh()
  // All waiting lookups resume together, and a page takes milliseconds.
  if (keys?.length !== 1) await yieldIfNeeded()
  const machine = broker.machineOf(tableState)
  const topic = tableNamed(context, table, request.topicId)
  let bytesMax = withinQuota(call.quota, pageBytesMax)
  const read = (): Page =>
    keys === undefined
      ? machine.range(topic.id, range, { reverse, limit, bytesMax })
      : machine.rowsOf(topic.id, keys, bytesMax)
  // After a wait, the table may have been deleted, or the permission revoked.
  const checkAgain = (): void => {
    tableNamed(context, table, topic.id)
    if (caller.access !== undefined) mayLookup(caller.access, request)
  }
  // Small rows must not wait for the memory of a whole page.
  let stored = keys && read()
  if (stored !== undefined) bytesMax = stored.bytes
  const reservation = caller.output.reserve(call, bytesMax)
  if (reservation !== undefined) {
    stored = undefined
    await reservation
    checkAgain()
  }
  const unexpired = new UnexpiredRows(broker)
  stored ??= read()
  let found = unexpired.filter(topic.id, stored)
  while (found === undefined) {
    if (keys === undefined) range = await unexpired.advance(topic.id, range, reverse)
    else keys = await unexpired.advanceKeys(topic.id, keys, stored)
    checkAgain()
    stored = read()
    found = unexpired.filter(topic.id, stored)
  }
  const { rows, bytes, more } = found
  call.readBytes += bytes
  caller.output.release(call, call.readBytes)
  context.stats.fetched(topic.name, rows.length, bytes)
  const end = (topic.partitions[0] as PartitionState).next
  const response: Mutable<LookupResponse> = { topicId: topic.id, end, rows: rows.map(toClientRow) }
  if (more) response.more = true
  if (request.lease !== undefined && rows[0]?.lease === request.lease) response.hasLease = true
  return response
}

function toClientRow(row: Row): WireRow {
  if (row.lease === undefined) return row
  const { lease: _, ...visible } = row
  return { ...visible, leased: true }
}
