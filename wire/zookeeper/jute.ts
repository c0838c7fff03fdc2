// Jute, ZooKeeper's serialization format: big-endian numbers, and a four-byte length before strings, buffers and lists.
// The reader checks every length against its input and throws JuteError if it is too large.

export class JuteError extends Error {
  override readonly name = 'JuteError'
}

export class JuteWriter {
  #bytes: Buffer
  /** The first four bytes are for the length of the frame. */
  #end = 4

  /** `bytes` is the initial capacity; the buffer grows as needed. */
  constructor(bytes: number) {
    this.#bytes = Buffer.allocUnsafe(bytes + 4)
  }

  int(value: number): this {
    const at = this.#take(4)
    const bytes = this.#bytes
    // Faster than writeInt32BE, which validates its arguments.
    bytes[at] = value >> 24
    bytes[at + 1] = value >> 16
    bytes[at + 2] = value >> 8
    bytes[at + 3] = value
    return this
  }

  long(value: bigint): this {
    const at = this.#take(8)
    this.#bytes.writeBigInt64BE(value, at)
    return this
  }

  /** A long that is a safe integer. */
  safeLong(value: number): this {
    return this.int(Math.floor(value / 2 ** 32)).int(value | 0)
  }

  bool(value: boolean): this {
    const at = this.#take(1)
    this.#bytes[at] = value ? 1 : 0
    return this
  }

  buffer(value: Uint8Array): this {
    this.int(value.length)
    const at = this.#take(value.length)
    this.#bytes.set(value, at)
    return this
  }

  string(value: string): this {
    return this.buffer(Buffer.from(value))
  }

  /** A buffer or a string that is given as one character per byte. */
  latin1(value: string | null): this {
    if (value === null) return this.int(-1)
    const at = this.int(value.length).#take(value.length)
    this.#bytes.write(value, at, 'latin1')
    return this
  }

  /** Returns the message without its length. Do not use the writer afterwards. */
  body(): Buffer {
    return this.#bytes.subarray(4, this.#end)
  }

  /** Returns the length-prefixed message. Do not use the writer afterwards. */
  frame(): Buffer {
    this.#bytes.writeInt32BE(this.#end - 4, 0)
    return this.#bytes.subarray(0, this.#end)
  }

  #take(bytes: number): number {
    const at = this.#end
    this.#end += bytes
    if (this.#end > this.#bytes.length) {
      const larger = Buffer.allocUnsafe(Math.max(this.#end, this.#bytes.length * 2))
      larger.set(this.#bytes.subarray(0, at))
      this.#bytes = larger
    }
    return at
  }
}

export class JuteReader {
  readonly #bytes: Buffer
  #at = 0

  constructor(bytes: Uint8Array) {
    this.#bytes = Buffer.isBuffer(bytes)
      ? bytes
      : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
  }

  get remaining(): number {
    return this.#bytes.length - this.#at
  }

  int(): number {
    return this.#bytes.readInt32BE(this.#take(4))
  }

  long(): bigint {
    return this.#bytes.readBigInt64BE(this.#take(8))
  }

  /** A long as a number, which is rounded if it is not a safe integer. */
  safeLong(): number {
    return this.int() * 2 ** 32 + (this.int() >>> 0)
  }

  bool(): boolean {
    return this.#bytes[this.#take(1)] !== 0
  }

  /** Returns a view of the input. A null buffer (length -1) is returned as an empty one. */
  buffer(): Buffer {
    const length = this.int()
    if (length === -1) return this.#bytes.subarray(0, 0)
    const at = this.#take(length)
    return this.#bytes.subarray(at, at + length)
  }

  string(): string {
    return this.buffer().toString('utf8')
  }

  /** A buffer or a string, as one character per byte. */
  latin1(): string | null {
    const length = this.int()
    if (length === -1) return null
    const at = this.#take(length)
    return this.#bytes.toString('latin1', at, at + length)
  }

  /** Skips a buffer or a string. @returns false if it is null */
  skipBuffer(): boolean {
    const length = this.int()
    if (length !== -1) this.#take(length)
    return length !== -1
  }

  strings(): string[] {
    return this.list(() => this.string())
  }

  /** A null list is returned as an empty one. */
  list<T>(readItem: () => T): T[] {
    const count = Math.max(0, this.int())
    // Each item needs at least four bytes, so a corrupt count cannot allocate a huge array.
    if (count * 4 > this.remaining)
      throw new JuteError(`a list of ${count} items does not fit in ${this.remaining} bytes`)
    const items: T[] = []
    while (items.length < count) items.push(readItem())
    return items
  }

  #take(bytes: number): number {
    if (bytes < 0 || bytes > this.remaining)
      throw new JuteError(`expected ${bytes} bytes, but only ${this.remaining} remain`)
    const at = this.#at
    this.#at += bytes
    return at
  }
}
