// Frames a TCP or TLS stream into PostgreSQL's messages, which the connection pulls one at a time.
//
//   message:  type (u8) · length (i32, including itself) · body      The first messages have no type.
//
// It reads ahead of the connection, so that a disconnect is noticed while a statement runs.

import type { Socket } from 'node:net'
import { LogloomError } from '../../../../wire/errors.ts'
import { MessageReader, protocolViolation } from './messages.ts'
import { startupBytesMax } from './startup-message.ts'

const readAheadBytes = 64 << 10

export class PostgresSocket {
  readonly stream: Socket
  /** The size of the message that is being read, once its header has arrived. */
  expectedBytes = 0
  /** Called before more of a message is read. If it returns false, reading waits for {@link retry}. */
  mayRead: () => boolean = () => true
  /** The unread input is `[start, end)`. Bytes are never overwritten, so messages can be views. */
  private buffer = Buffer.alloc(0)
  private start = 0
  private end = 0
  /** Set while a read waits for input. */
  private wake: (() => void) | undefined

  constructor(stream: Socket) {
    this.stream = stream
    stream.setNoDelay(true)
    stream.setKeepAlive(true, 60_000)
    stream.on('data', this.onData)
    stream.on('close', () => {
      this.dropBuffer()
      this.wake?.()
    })
    stream.on('end', () => stream.destroySoon())
  }

  get isWaiting(): boolean {
    return this.wake !== undefined
  }

  get unreadBytes(): number {
    return this.end - this.start
  }

  get partialBytes(): number {
    return this.unreadBytes < this.expectedBytes ? this.unreadBytes : 0
  }

  retry(): void {
    this.wake?.()
  }

  /** A message without a type, including its length. @throws BAD_FRAME, CONNECTION_CLOSED */
  async readStartup(): Promise<Buffer> {
    const length = (await this.peek(4)).readInt32BE()
    if (length < 8) throw protocolViolation(`invalid startup message length ${length}`)
    if (length > startupBytesMax)
      throw protocolViolation(
        `the startup message has ${length} bytes, the limit is ${startupBytesMax} (startupBytesMax)`,
        'shorten application_name, options and the other connection parameters',
      )
    return this.take(length)
  }

  /** @throws BAD_FRAME, CONNECTION_CLOSED */
  async read(bytesMax: number, limitName: string): Promise<MessageReader> {
    const length = (await this.peek(5)).readInt32BE(1)
    if (length < 4) throw protocolViolation(`invalid message length ${length}`)
    if (length > bytesMax)
      throw protocolViolation(
        `a message has ${length} bytes, the limit is ${bytesMax} (${limitName})`,
        'send shorter statements and values',
      )
    return new MessageReader(await this.take(1 + length))
  }

  /** Stops reading, so that TLS can take over. */
  detach(): void {
    this.stream.off('data', this.onData).pause()
  }

  /** Input is discarded from now on. Unread input would reset the connection, and the client would miss the error. */
  close(): void {
    this.stream.off('data', this.onData).resume().end()
    this.dropBuffer()
  }

  private async take(length: number): Promise<Buffer> {
    const bytes = await this.peek(length)
    this.start += length
    this.expectedBytes = 0
    // Otherwise an idle connection would keep the buffer of its largest message.
    if (this.unreadBytes === 0 && this.buffer.length > readAheadBytes) this.dropBuffer()
    return bytes
  }

  private dropBuffer(): void {
    this.buffer = Buffer.alloc(0)
    this.start = this.end = 0
  }

  private async peek(length: number): Promise<Buffer> {
    for (;;) {
      if (!this.stream.writable) throw new LogloomError('CONNECTION_CLOSED', 'the client is gone')
      this.expectedBytes = length
      const isWanted =
        this.unreadBytes < readAheadBytes || (this.unreadBytes < length && this.mayRead())
      if (isWanted) this.stream.resume()
      if (this.unreadBytes >= length) return this.buffer.subarray(this.start, this.start + length)
      await new Promise<void>(resolve => {
        this.wake = resolve
      })
      this.wake = undefined
    }
  }

  private readonly onData = (chunk: Buffer): void => {
    if (this.end + chunk.length > this.buffer.length) {
      const unread = this.buffer.subarray(this.start, this.end)
      this.buffer = Buffer.allocUnsafe(
        Math.min(
          2 * unread.length,
          Math.max(this.expectedBytes, 2 * readAheadBytes, unread.length),
        ) + chunk.length,
      )
      this.start = 0
      this.end = unread.copy(this.buffer)
    }
    this.end += chunk.copy(this.buffer, this.end)
    if (this.unreadBytes >= readAheadBytes) this.stream.pause()
    this.wake?.()
  }
}
