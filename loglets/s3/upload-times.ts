// Predicts how long an upload takes, from those that have completed. Socket buffers and proxies hide its progress.
//
// The prediction is an upper bound: it scales a whole measured duration, latency included, by size and concurrency. It
// is therefore long for an upload that is much larger than any before, and accurate from the second one on.

export interface Upload {
  readonly bytes: number
  /** The most uploads that have shared the link during this one, including itself. */
  concurrency: number
}

/** About TCP's initial window. Up to this size, latency determines the duration. */
export const smallUploadBytes = 16 << 10
/** An upload of this size measures the link, even if there have been far larger ones. */
const sampleBytes = 256 << 10
/** A slower link shows at once, and a faster one gradually. */
const decay = 3 / 4

export class UploadTimes {
  private readonly inFlight = new Set<Upload>()
  private reference: (Upload & { readonly ms: number }) | undefined
  private bytesMax = 0

  begin(bytes: number): Upload {
    const upload = { bytes, concurrency: 1 }
    if (bytes <= smallUploadBytes) return upload
    this.inFlight.add(upload)
    for (const each of this.inFlight)
      each.concurrency = Math.max(each.concurrency, this.inFlight.size)
    return upload
  }

  end(upload: Upload): void {
    this.inFlight.delete(upload)
  }

  /** 0 for a small upload, and infinite if nothing has been measured. */
  expectedMs({ bytes, concurrency }: Upload): number {
    const { reference } = this
    if (bytes <= smallUploadBytes) return 0
    if (reference === undefined) return Infinity
    return (
      reference.ms * (bytes / reference.bytes) * Math.max(1, concurrency / reference.concurrency)
    )
  }

  /** Call it with the duration of a successful attempt. */
  observe(upload: Upload, ms: number): void {
    const { bytes } = upload
    const { reference } = this
    this.bytesMax = Math.max(this.bytesMax, bytes)
    const isSlower = bytes > smallUploadBytes && ms > (reference?.ms ?? 0)
    if (bytes === 0 || (!isSlower && bytes < Math.min(sampleBytes, this.bytesMax / 2))) return
    const isComparable =
      reference !== undefined && reference.bytes >= Math.min(sampleBytes, bytes / 2)
    const previousMs = isComparable ? reference.ms * (bytes / reference.bytes) : 0
    this.reference = { ...upload, ms: Math.max(ms, decay * previousMs) }
  }
}
