// Reads consecutive parts of a stream message that arrived in several chunks (net.ts), without joining the chunks.

export class ChunkReader {
  /** The bytes that were not read yet. */
  remaining = 0
  private readonly chunks: readonly Buffer[]
  private index = 0
  private offset = 0

  constructor(chunks: readonly Buffer[]) {
    this.chunks = chunks
    for (const chunk of chunks) this.remaining += chunk.length
  }

  /** Views of the next `length` bytes. @throws RangeError if fewer remain */
  views(length: number): Buffer[] {
    if (length > this.remaining) throw new RangeError(`${length} bytes exceed ${this.remaining}`)
    this.remaining -= length
    const views: Buffer[] = []
    for (let left = length; left > 0; ) {
      const chunk = this.chunks[this.index] as Buffer
      const count = Math.min(left, chunk.length - this.offset)
      views.push(count === chunk.length ? chunk : chunk.subarray(this.offset, this.offset + count))
      left -= count
      this.offset += count
      if (this.offset === chunk.length) {
        this.index++
        this.offset = 0
      }
    }
    return views
  }

  /** The next `length` bytes, which are copied only if they span chunks. @throws RangeError if fewer remain */
  bytes(length: number): Buffer {
    return joinChunks(this.views(length))
  }
}

/** Copies only if there are several chunks. */
export function joinChunks(chunks: readonly Buffer[]): Buffer {
  return chunks.length === 1 ? (chunks[0] as Buffer) : Buffer.concat(chunks)
}
