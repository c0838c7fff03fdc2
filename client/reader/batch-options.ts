// The options of `batches()`, for readers and consumers.

import { invalidRequest } from '../../wire/errors.ts'
import type { KnownOptions } from '../base/check-options.ts'

export interface BatchOptions {
  /**
   * The most records in one batch. Set it if each batch becomes a transaction, which can write at most 1,000 rows.
   * Default: no limit, so a backlog arrives in batches of thousands.
   */
  readonly maxRecords?: number | undefined
}

export const batchOptions: KnownOptions<BatchOptions> = {
  call: 'batches',
  names: { maxRecords: true },
  aliases: {
    limit: 'maxRecords',
    size: 'maxRecords',
    batchsize: 'maxRecords',
    maxpollrecords: 'maxRecords',
  },
}

/** @throws INVALID_REQUEST */
export function resolveMaxRecords({ maxRecords = Number.POSITIVE_INFINITY }: BatchOptions): number {
  if (maxRecords >= 1 && Math.floor(maxRecords) === maxRecords) return maxRecords
  throw invalidRequest(`maxRecords must be an integer of at least 1, not ${String(maxRecords)}`, {
    field: 'maxRecords',
  })
}
