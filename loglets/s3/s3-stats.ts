// Counts S3 requests as a bill does: each attempt counts, also a retry.

import type { S3Permission } from './s3-error.ts'

const kinds = {
  's3:PutObject': 'put',
  's3:GetObject': 'get',
  's3:ListBucket': 'list',
  's3:DeleteObject': 'delete',
} as const

export type S3RequestKind = (typeof kinds)[S3Permission]
/**
 * `missing`: no such object or range. `conflict`: a conditional write lost. `canceled`: the response was no longer
 * needed, as when a hedge has won. `error`: rejected, or no response.
 */
export type S3Outcome = 'ok' | 'missing' | 'conflict' | 'canceled' | 'error'

const zeros = (): Record<S3Outcome, number> => ({
  ok: 0,
  missing: 0,
  conflict: 0,
  canceled: 0,
  error: 0,
})

export class S3Stats {
  readonly requests: Readonly<Record<S3RequestKind, Record<S3Outcome, number>>> = {
    put: zeros(),
    get: zeros(),
    list: zeros(),
    delete: zeros(),
  }
  /** The total sizes of the request and response bodies. */
  readonly bytes = { sent: 0, received: 0 }

  count(
    permission: S3Permission,
    outcome: S3Outcome,
    sent: readonly Uint8Array[],
    received: readonly Uint8Array[] = [],
  ): void {
    this.requests[kinds[permission]][outcome]++
    for (const { length } of sent) this.bytes.sent += length
    for (const { length } of received) this.bytes.received += length
  }
}
