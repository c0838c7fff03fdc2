// Decides when the state store is compacted: once its rows have shrunk by a third, and earlier on a nearly full disk.

import type { LogDir } from '../../../../loglets/file/log-dir.ts'
import { gainBytesMin } from '../../../../loglets/file/watermarks.ts'
import type { StoreSize } from '../../state/store/store.ts'
import type { BrokerOptions } from '../broker-options.ts'
import { writableBytes } from '../checkpoints/checkpoint-budget.ts'

export interface StoreCompactorOptions extends Pick<BrokerOptions, 'store' | 'clock' | 'logger'> {
  readonly dataDir: LogDir
}

const shrinkBytesMin = 4 << 20
/** The pause after a compaction, as a multiple of its duration. */
const pauseFactor = 4
const retryMs = 10_000

export class StoreCompactor {
  private readonly options: StoreCompactorOptions
  /** The most that the store has held since its last compaction. */
  private usedBytesMax: number
  /** The free pages that a compaction itself leaves. */
  private overheadBytes = 0
  /** Thrown again until the retry, so that health keeps reporting it. */
  private failure: Error | undefined
  private nextAt = Number.NEGATIVE_INFINITY

  constructor(options: StoreCompactorOptions) {
    this.options = options
    this.usedBytesMax = options.store.file?.size().fileBytes ?? 0
  }

  /** `isLow`: whether the disk is nearly full. @returns whether the store was compacted @throws ENOSPC */
  async compactIfDue(isLow: boolean, signal: AbortSignal): Promise<boolean> {
    const { clock, dataDir, logger, store } = this.options
    const { file } = store
    if (file === undefined || file.canCompact === false) return false
    const [before, startedAt] = [file.size(), clock.now()]
    this.usedBytesMax = Math.max(this.usedBytesMax, before.usedBytes)
    if (startedAt < this.nextAt && this.failure !== undefined) throw this.failure
    this.failure = undefined
    if (startedAt < this.nextAt || !this.isDue(before, isLow)) return false
    // Producers may take the space meanwhile.
    const freeBytesMin = Math.min(gainBytesMin(dataDir.watermark), (dataDir.space?.free ?? 0) / 4)
    try {
      await file.compact(async () => {
        signal.throwIfAborted()
        await dataDir.refresh()
        if ((dataDir.space?.free ?? Infinity) > freeBytesMin) return
        throw Object.assign(new Error('no space for a copy of the state store'), { code: 'ENOSPC' })
      })
    } catch (error) {
      this.nextAt = clock.now() + retryMs
      this.failure = error as Error
      throw error
    } finally {
      await dataDir.refresh()
    }
    const [after, ms] = [file.size(), Math.round(clock.now() - startedAt)]
    this.usedBytesMax = Math.max(before.usedBytes, after.usedBytes)
    this.overheadBytes = Math.min(unusedBytes(after), shrinkBytesMin)
    this.nextAt = clock.now() + pauseFactor * ms
    logger?.info(
      { before: before.fileBytes, after: after.fileBytes, ms },
      'compacted the state store',
    )
    return true
  }

  private isDue(size: StoreSize, isLow: boolean): boolean {
    const { dataDir } = this.options
    const { usedBytes } = size
    // The watermark is 0 if the disk reports no size.
    const worthwhileBytes = gainBytesMin(dataDir.watermark || Infinity)
    const gainBytes = unusedBytes(size) - this.overheadBytes
    // Free pages that only large commits have left would soon be needed again.
    const shrunkBytes = Math.min(gainBytes, this.usedBytesMax - usedBytes)
    const hasShrunk =
      shrunkBytes >= Math.max(usedBytes / 2, Math.min(shrinkBytesMin, worthwhileBytes))
    const isNeeded = isLow && gainBytes >= Math.max(usedBytes / 8, worthwhileBytes)
    return (hasShrunk || isNeeded) && usedBytes <= writableBytes(dataDir)
  }
}

function unusedBytes({ fileBytes, spareBytes, usedBytes }: StoreSize): number {
  return fileBytes - spareBytes - usedBytes
}
