// Caches the snapshot images that clients are reading from this broker. A page is kept until the next one is requested,
// so a request can be retried and memory is released as the image is read. Idle images expire.

import { LogloomError } from '../../../wire/errors.ts'
import type { ImagePage, SnapshotImage } from './image.ts'

/** Maximum concurrent images, each of up to `imageBytesMax`. */
const imagesMax = 2

interface CachedImage {
  readonly pages: (ImagePage | undefined)[]
  readonly count: number
  /** Expiry time on the monotonic clock, ms. */
  expiresAt: number
}

export class SnapshotImageCache {
  private readonly images = new Map<string, CachedImage>()
  private readonly now: () => number

  /** `now` is the monotonic clock, ms. */
  constructor(now: () => number) {
    this.now = now
  }

  /** @throws LIMIT_EXCEEDED */
  checkCapacity(): void {
    this.sweep()
    if (this.images.size < imagesMax) return
    throw new LogloomError(
      'LIMIT_EXCEEDED',
      `${imagesMax} snapshots are already starting on this broker (imagesMax)`,
      { limit: imagesMax, actual: imagesMax + 1 },
      { retriable: true, hint: 'try again in a minute, or on another broker' },
    )
  }

  add(id: string, { pages }: SnapshotImage, ttlMs: number): void {
    this.images.set(id, { pages: [...pages], count: pages.length, expiresAt: this.now() + ttlMs })
  }

  renew(id: string, ttlMs: number): void {
    const image = this.images.get(id)
    if (image !== undefined) image.expiresAt = this.now() + ttlMs
  }

  /** @throws SNAPSHOT_EXPIRED, INVALID_REQUEST */
  page(id: string, number: number): ImagePage {
    this.sweep()
    const image = this.images.get(id)
    if (image === undefined)
      throw new LogloomError(
        'SNAPSHOT_EXPIRED',
        `this broker has no image of snapshot ${id.slice(0, 40)}: it expired or was started on another broker`,
      )
    for (let n = number - 1; n >= 0 && image.pages[n] !== undefined; n--) image.pages[n] = undefined
    const page = image.pages[number]
    if (page !== undefined) return page
    throw new LogloomError(
      'INVALID_REQUEST',
      `page ${number} of ${image.count} does not exist, or was already released`,
      { field: 'page', limit: image.count, actual: number },
    )
  }

  drop(id: string): void {
    this.images.delete(id)
  }

  private sweep(): void {
    const now = this.now()
    for (const [id, { expiresAt }] of this.images) if (expiresAt <= now) this.images.delete(id)
  }
}
