// What the chain records about a checkpoint on a storage backend (architecture.md 5.2). Its content is opaque here.
//
//   lsn   0          trim point     older       newest          tail
//         |--trimmed--|--------------|-----------|---------------|
//                                 trim limit
//
// The log is kept from the older checkpoint on, so that one can replace a corrupt newest one. While there are
// checkpoints, the trim limit only rises, so a limit from an outdated chain is safe too.

import { type Lsn, lsn } from './contract.ts'

/** Consecutive entries of a loglet, from `position` on, that hold one file. */
export interface Extent {
  readonly position: number
  readonly bytes: number
  readonly crc: number
}

export interface CheckpointLoglet {
  readonly id: string
  readonly placement?: readonly string[]
}

export interface CheckpointRecord {
  /** The state covers the log below this position. */
  readonly applied: Lsn
  /** Total size of the entries below `applied`, trimmed or not. */
  readonly logBytes: number
  /** Total size of its files. */
  readonly bytes: number
  /** Wall clock, ms since 1970. */
  readonly createdAt: number
  /** The spec of all its loglets. */
  readonly spec: string
  /** The loglets of earlier checkpoints whose files it shares, followed by its own. */
  readonly loglets: readonly CheckpointLoglet[]
  /** The list of its files, in its own loglet. */
  readonly index: Extent
}

export const keptCheckpoints = 2

/** A checkpoint is identified by its own loglet. */
export function ownLogletOf({ loglets }: CheckpointRecord): CheckpointLoglet {
  return loglets.at(-1) as CheckpointLoglet
}

/** The position up to which these checkpoints, oldest first, allow a trim. */
export function trimLimitOf(checkpoints: readonly CheckpointRecord[]): Lsn {
  return checkpoints.at(-keptCheckpoints)?.applied ?? lsn(0)
}

export function isCheckpointRecord(value: Partial<CheckpointRecord> | null): boolean {
  const { applied, logBytes, bytes, spec, loglets, index } = value ?? {}
  return (
    [applied, logBytes, bytes, index?.position, index?.bytes, index?.crc].every(
      Number.isSafeInteger,
    ) &&
    typeof spec === 'string' &&
    Array.isArray(loglets) &&
    loglets.length > 0 &&
    loglets.every((loglet: CheckpointLoglet | null) => typeof loglet?.id === 'string')
  )
}
