// The limits on a disk's free space. They scale with its size, so that none of them is a setting.
//
//   0 ···· reserve ········ low ········ watermark ················ total
//                            │               └ producers are rejected; the headroom below is for all other writes
//                            └ the log moves to another directory
//
// The watermark follows Redpanda's `storage_min_free_bytes`, and the reserve file CockroachDB's ballast.

import type { DiskSpace } from '../ports/ports.ts'

/** A sixteenth of the disk, up to 1 GiB. A small disk needs up to an eighth for a few entries and a checkpoint. */
export function watermarkBytes(total: number): number {
  return Math.floor(Math.min(1 << 30, Math.max(total / 16, Math.min(total / 8, 6 << 20))))
}

/**
 * The bytes that producers and repairs may still use; negative below the watermark. The space that is reserved for the
 * state never counts against the headroom, so that a disk which lacks it can still be cleaned.
 */
export function availableBytes({ free, total }: DiskSpace, reservedBytes = 0): number {
  const bytes = free - watermarkBytes(total)
  return bytes <= 0 ? bytes : Math.max(0, bytes - reservedBytes)
}

/**
 * The bytes by which the state may still grow on its disk. It may use headroom, since the log may be elsewhere. There,
 * a checkpoint takes at most half of the free space above what a trim and a start need.
 */
export function stateAvailableBytes({ free, total }: DiskSpace, reservedBytes: number): number {
  const watermark = watermarkBytes(total)
  const marginBytes = reservedBytes + reserveBytes(watermark) / 4
  return free - reservedBytes - Math.min(marginBytes, gainBytesMin(watermark))
}

/** Less space than this is not worth an extra checkpoint, or a compaction of the state store. */
export function gainBytesMin(watermark: number): number {
  return lowBytes(watermark) / 2
}

/** Below this, a directory is `full`. */
export function lowBytes(watermark: number): number {
  return Math.min(64 << 20, Math.floor(watermark / 2))
}

/** The size of the reserve file, which is released if another program takes the headroom. */
export function reserveBytes(watermark: number): number {
  return Math.min(4 << 20, Math.floor(watermark / 4))
}

/** A trim frees whole files, so the oldest files of all stripes together must be smaller than the headroom. */
export function fileBytesMax(total: number): number {
  return Math.max(4096, Math.floor(total / 512))
}
