// The headers of the records that hold jobs.

import type { BatchRecord } from '../../../wire/batches/batch.ts'
import { failureHeaderPrefix, jobIdHeader } from '../../../wire/jobs.ts'
import { headerOf } from '../../service/read/selected-records.ts'

export const failureField = (record: BatchRecord, field: string): string | undefined =>
  headerOf(record, failureHeaderPrefix + field)

/** The field `id`, if the record has one. */
export function idOf(record: BatchRecord): { readonly id?: string } {
  const id = headerOf(record, jobIdHeader)
  return id === undefined ? {} : { id }
}
