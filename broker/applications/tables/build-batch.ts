// Encodes writes to a table as one batch of its topic.

import { readBatchHeader } from '../../../wire/batches/batch.ts'
import {
  BatchBuilder,
  batchHeaderBytes,
  type RecordInput,
} from '../../../wire/batches/batch-builder.ts'
import { expiresHeader, leaseHeader } from '../../../wire/tables.ts'
import { conditionsOf } from '../../core/state/application.ts'
import type { PartitionBatch } from '../../core/state/commands.ts'
import type { AtomicWrite } from '../../service/write/append.ts'
import { requireLimit } from './limits.ts'
import type { Write } from './requests.ts'
import type { Conditions } from './state/conditions.ts'
import { type Row, tableState } from './state/table-machine.ts'

/** A client's write, or a stored row that is put again with its expiry time. */
export type RowWrite = Write & Pick<Row, 'expiresAt'>

/** Covers the builder's worst case for a record without headers, so that it rarely grows its buffer. */
const recordOverheadBytes = 80

/** `now` is the records' timestamp, and the start of their TTL. @throws LIMIT_EXCEEDED */
export function tableBatch(
  topicId: number,
  writes: readonly RowWrite[],
  now: number,
): PartitionBatch {
  let bytes = batchHeaderBytes + 5
  for (const { key, value } of writes)
    bytes += recordOverheadBytes + key.length + (value?.length ?? 0)
  const memory = Buffer.allocUnsafe(bytes)
  const builder = new BatchBuilder({ bytesMax: Number.POSITIVE_INFINITY, now, memory })
  for (const write of writes) builder.tryAppend(recordOf(write, now))
  const batch = builder.build()
  requireLimit(batch.length - batchHeaderBytes, 'bytes of writes to a table', 'tableBatchBytesMax')
  return { topicId, partition: 0, batch, header: readBatchHeader(batch) }
}

/** A write that appends the batch only if none of the rows has changed, even if they are overdue. */
export function replaceRows(
  rows: readonly { readonly key: Uint8Array; readonly revision: number | null }[],
  batch: PartitionBatch,
): AtomicWrite {
  const checks = rows.map(({ key, revision }) => ({ key, revision }))
  const tables = [{ topicId: batch.topicId, checks }]
  const value: Conditions = { tables, leases: [], ignoresExpiry: true }
  const conditions = conditionsOf(tableState, value, rows.length)
  return { batches: [batch], conditions, isMaintenance: true }
}

function recordOf(write: RowWrite, now: number): RecordInput {
  const { key, ttlMs, lease } = write
  const value = write.value ?? null
  const expiresAt = ttlMs === undefined ? write.expiresAt : now + ttlMs
  if (expiresAt === undefined && lease === undefined) return { key, value }
  const headers: [name: string, value: string][] = []
  if (expiresAt !== undefined) headers.push([expiresHeader, String(expiresAt)])
  if (lease !== undefined) headers.push([leaseHeader, lease])
  return { key, value, headers }
}
