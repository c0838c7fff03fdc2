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

/** The bytes that producers and repairs may still use; negative below the watermark. */
export function availableBytes({ free, total }: DiskSpace): number {
  return free - watermarkBytes(total)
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
