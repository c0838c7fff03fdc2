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
    this.consume(length)
    const views: Buffer[] = []
    for (let left = length; left > 0; ) {
      const chunk = this.currentChunk()
      const count = Math.min(left, chunk.length - this.offset)
      views.push(count === chunk.length ? chunk : chunk.subarray(this.offset, this.offset + count))
      left -= count
      this.offset += count
    }
    return views
  }

  /** The next `length` bytes, at most 6, as a big-endian number. @throws RangeError if fewer remain */
  uint(length: number): number {
    this.consume(length)
    let value = 0
    for (let i = 0; i < length; i++) {
      const chunk = this.currentChunk()
      value = value * 256 + (chunk[this.offset++] as number)
    }
    return value
  }

  private consume(length: number): void {
    if (length > this.remaining) throw new RangeError(`${length} bytes exceed ${this.remaining}`)
    this.remaining -= length
  }

  /** The chunk with the next byte, which must exist. */
  private currentChunk(): Buffer {
    while (this.offset === (this.chunks[this.index] as Buffer).length) {
      this.index++
      this.offset = 0
    }
    return this.chunks[this.index] as Buffer
  }
}

/** Copies only if there are several chunks. */
export function joinChunks(chunks: readonly Buffer[]): Buffer {
  return chunks.length === 1 ? (chunks[0] as Buffer) : Buffer.concat(chunks)
}
