// Trims a loglet: stores a trim marker, then deletes the trimmed objects after the grace period of `markers.ts`.
//
// Older trim markers are deleted last. A process that finds two markers therefore knows that a deletion is unfinished,
// for example after a crash, and resumes it.

import { type Position, position } from '../contract.ts'
import { decodeHeader } from './format.ts'
import { pageBlocks } from './index-page.ts'
import {
  beforePage,
  blockKey,
  blockPrefix,
  pagePrefix,
  type ResumePoint,
  type TrimMarker,
  trimKey,
  trimPrefix,
} from './keys.ts'
import type { WriterOptions } from './writer.ts'

export interface TrimmerOptions
  extends Pick<WriterOptions, 'id' | 'store' | 'markers' | 'blocks' | 'clock' | 'closing'> {
  readonly readHeader: (block: number) => Promise<Uint8Array | undefined>
}

const deleteBatchSize = 1000

export class Trimmer {
  private readonly options: TrimmerOptions
  private deleting: Promise<void> | undefined

  constructor(options: TrimmerOptions) {
    this.options = options
  }

  /** Implements `Loglet.prefixTrim`. */
  async trim(before: number): Promise<Position> {
    const { markers, blocks, store, id } = this.options
    await markers.refresh()
    if (before > 0) {
      await blocks.catchUp()
      const target = Math.min(before, blocks.tail)
      const resumePoint = target > this.trimPoint() ? await this.resumePointAt(target) : undefined
      if (resumePoint !== undefined) {
        const trim = { before: target, resumePoint }
        await store.create(trimKey(id, trim), [])
        markers.recordTrim(trim)
        markers.hasPendingDeletes = true
      }
    }
    const trimPoint = this.trimPoint()
    if (markers.hasPendingDeletes) this.deleting ??= this.deleteTrimmed()
    return position(trimPoint)
  }

  async idle(): Promise<void> {
    await this.deleting
  }

  /** @throws {LogletLostError} if the loglet is gone */
  private trimPoint(): number {
    const { markers } = this.options
    if (markers.trim === undefined || markers.isGone) throw markers.goneError()
    return markers.trim.before
  }

  /** The resume point after trimming up to `position`; undefined if another process has trimmed further. */
  private async resumePointAt(position: number): Promise<ResumePoint | undefined> {
    const { blocks, readHeader, id, markers } = this.options
    if (position === blocks.tail) return blocks.end
    const block = await blocks.find(position)
    const bytes = block === undefined ? undefined : await readHeader(block.block)
    if (block === undefined || bytes === undefined) {
      await markers.refresh()
      return undefined
    }
    const { previous } = decodeHeader(blockKey(id, block.block), bytes)
    return { block: block.block, first: block.first, nonce: previous }
  }

  private async deleteTrimmed(): Promise<void> {
    const { markers, clock, closing } = this.options
    try {
      for (let done: TrimMarker | undefined; markers.trim !== done; ) {
        const trim = markers.trim as TrimMarker
        await clock.sleep(markers.graceMs, closing)
        await this.deleteBefore(trim)
        done = trim
      }
      markers.hasPendingDeletes = false
    } catch {
      // The next trim, in any process, resumes the deletion.
    } finally {
      this.deleting = undefined
    }
  }

  private async deleteBefore(trim: TrimMarker): Promise<void> {
    const { id } = this.options
    const { block } = trim.resumePoint
    await this.removeAll(blockPrefix(id), key => key < blockKey(id, block))
    const firstPage = beforePage(id, Math.floor(block / pageBlocks.value))
    await this.removeAll(pagePrefix(id), key => key < firstPage)
    const newest = trimKey(id, trim)
    await this.removeAll(trimPrefix(id), key => key > newest, newest)
  }

  /** Deletes keys after `after`, in order, while `shouldDelete` holds. */
  private async removeAll(
    prefix: string,
    shouldDelete: (key: string) => boolean,
    after = prefix,
  ): Promise<void> {
    const { store, closing } = this.options
    for (;;) {
      closing.throwIfAborted()
      const keys = await store.list(prefix, { after, limit: deleteBatchSize })
      const obsolete = keys.filter(shouldDelete)
      if (obsolete.length > 0) await store.remove(obsolete)
      if (obsolete.length < deleteBatchSize) return
    }
  }
}
