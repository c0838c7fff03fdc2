// How the cleaner works when the storage is nearly full. It copies live batches before it can trim them, so it starts
// earlier and moves in steps that fit into the free space.

import { reserveBytes } from '../../../../loglets/file/watermarks.ts'
import type { Clock } from '../../../../loglets/ports/ports.ts'
import { LogloomError } from '../../../../wire/errors.ts'
import type { SpaceGate } from '../../engine/space/space-gate.ts'

/** Other nodes report the space that a trim has freed within this time. */
const reportWaitMs = 2000
const pollMs = 100

export class Headroom {
  private readonly gate: SpaceGate
  private readonly clock: Clock
  private freeBytesMax = 0

  constructor(gate: SpaceGate, clock: Clock) {
    this.gate = gate
    this.clock = clock
  }

  get isFull(): boolean {
    return this.gate.isFull
  }

  /** Whether less than twice the watermark is free. */
  get isLow(): boolean {
    const { space, isFull } = this.gate
    if (space === undefined) return false
    return isFull || space.available < space.watermark || space.hasLowReplica === true
  }

  /** The bytes that may be copied between two trims. */
  get stepBytes(): number {
    const { space } = this.gate
    if (space === undefined) return Infinity
    // A bucket has more ballast to release, and each step takes seconds.
    const fraction = space.deletionDelayMs === undefined ? 1 / 3 : 2 / 3
    return Math.max(1, fraction * (space.available + space.watermark))
  }

  /** A dead prefix of this size is trimmed, whatever the settings say. */
  get trimBytes(): number {
    if (!this.isLow) return Infinity
    return (this.gate.space?.watermark ?? Infinity) / (this.gate.isFull ? 16 : 2)
  }

  /** The dead bytes that justify relocating the whole log. While producers are accepted, that costs at most 8×. */
  relocationBytes(logBytes: number): number {
    return Math.max(this.trimBytes, this.gate.isFull ? 0 : logBytes / 8)
  }

  /** Waits until a copy of this size leaves enough space for a deletion and a trim. @throws STORAGE_FULL */
  async awaitSpace(bytes: number, signal: AbortSignal): Promise<void> {
    for (let waitedMs = 0; ; waitedMs += pollMs) {
      const { space } = this.gate
      if (space === undefined || space.deletionDelayMs !== undefined) return
      const free = space.available + space.watermark
      // An earlier release may have left less than the usual minimum.
      this.freeBytesMax = Math.max(this.freeBytesMax, free)
      const needed = bytes + Math.min(reserveBytes(space.watermark), this.freeBytesMax) / 2
      if (free >= needed) return
      if (waitedMs >= reportWaitMs) throw noSpace(space.name, free, needed)
      await this.clock.sleep(pollMs, signal)
    }
  }

  /** For copies that no trim follows, as in compaction: they leave half of the headroom. @throws STORAGE_FULL */
  requireSpare(bytes: number): void {
    const { space } = this.gate
    if (space === undefined || bytes === 0) return
    const available = space.available - (space.growthBytes ?? 0)
    if (available - bytes >= -space.watermark / 2) return
    throw noSpace(space.name, available + space.watermark, bytes + space.watermark / 2)
  }

  /** Call it after a trim. Waits until a full bucket has deleted the data. */
  async awaitDeletion(signal: AbortSignal): Promise<void> {
    this.gate.invalidate()
    const delayMs = this.gate.space?.deletionDelayMs
    if (delayMs !== undefined) await this.clock.sleep(delayMs + 5 * pollMs, signal)
  }
}

function noSpace(name: string, free: number, needed: number): LogloomError {
  return new LogloomError(
    'STORAGE_FULL',
    `the cleaner needs ${Math.ceil(needed)} free bytes to copy live records, but ${name} has ${Math.max(0, free)}: ` +
      'delete the topics with the oldest records, or add a log directory',
  )
}
