// VirtualLog events, for metrics, logging and the audit trail of reconfigurations.

import type { Segment } from '../chain.ts'
import type { Lsn } from '../contract.ts'

export type VirtualLogEvent =
  | {
      readonly type: 'reconfigured'
      readonly reason: string
      readonly from: Segment
      readonly to: Segment
      /** From the seal call to the drained tail, ms. */
      readonly sealMs: number
      readonly totalMs: number
      readonly outcome: 'installed' | 'lost-race'
    }
  /** A write to the metastore. `failed`: the outcome is unknown. */
  | { readonly type: 'cas'; readonly outcome: 'installed' | 'mismatch' | 'failed' }
  /** `[from, to)` can no longer be read. */
  | { readonly type: 'lost'; readonly segment: Segment; readonly from: Lsn; readonly to: Lsn }
  | {
      readonly type: 'modified'
      readonly from: Segment
      readonly to: Segment
      readonly entries: number
      readonly bytes: number
      readonly totalMs: number
    }
  | { readonly type: 'truncated'; readonly segments: readonly Segment[] }
  | ChainAnnotated
  /** The successor marker of a sealed segment could not be stored. */
  | { readonly type: 'unmarked'; readonly segment: Segment; readonly error: Error }
  /** The log is sealed and its reconfiguration cannot be found or finished yet; it will be retried. */
  | { readonly type: 'stuck'; readonly segment: Segment; readonly error: Error }

/**
 * This process has changed a field of the chain other than its segments, and the other processes should read it: the
 * checkpoints, or the state of a mirror. The type is `checkpoints` in either case, because listeners depend on it.
 */
type ChainAnnotated = { readonly type: 'checkpoints' }

export const chainAnnotated: ChainAnnotated = { type: 'checkpoints' }
