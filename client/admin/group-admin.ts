// Options of an offset reset (protocol.md 10.4).

import { type KnownOptions, trueOrFalse } from '../base/check-options.ts'
import type { OffsetSpec } from '../base/start-position.ts'
import type { AdminOptions } from './admin-calls.ts'

export interface ResetOffsetsOptions {
  /** The new position: a start position as for reads, or a relative shift in records. */
  readonly to: OffsetSpec | { readonly shift: number }
  /** Resets all partitions of these topics. Default: the partitions that have a committed offset. */
  readonly topics?: readonly string[]
  /** Limits the reset to these partitions of `topics`. Default: all. */
  readonly partitions?: readonly number[]
  /** Reports the new offsets without applying them. */
  readonly dryRun?: boolean | undefined
}

export const resetFields: KnownOptions<ResetOffsetsOptions & AdminOptions> = {
  call: 'resetOffsets',
  names: {
    to: true,
    topics: true,
    partitions: true,
    dryRun: trueOrFalse,
    signal: true,
    timeoutMs: true,
  },
  selectors: ['topics', 'partitions'],
}
