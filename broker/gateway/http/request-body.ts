// Reads the body of an HTTP request within the memory for input, which it holds until the request ends.

import type { IncomingMessage } from 'node:http'
import { LogloomError } from '../../../wire/errors.ts'
import { type Input, InputMemory } from '../../core/load/input-memory.ts'
import type { Caller } from '../../service/caller.ts'
import type { HandlerContext } from '../../service/context.ts'
import type { HttpConnection } from './http-connection.ts'

/** Less than on a WebSocket, because a client's concurrent requests share its link. */
const progressBytes = 32 << 10
/** This many chunks are joined if they are small, since each costs a few hundred bytes more than its content. */
const chunksPerJoin = 256

/** A limit on the size of a body, with its name and the remedy for the error. */
export interface BodyLimit {
  readonly name: string
  readonly bytesMax: number
  readonly hint: string
}

export class RequestBody implements Input {
  readonly memory: InputMemory
  partialBytes = 0
  expectedBytes = 0
  pendingBytes = 0
  /** False only while the broker waits for the client. */
  isDelayed = true
  onMemory: () => void = () => {}
  private readonly context: HandlerContext
  private readonly message: IncomingMessage
  private readonly caller: Pick<Caller, 'onClosing'>
  private readonly connection: HttpConnection

  /** It MUST be ended. */
  constructor(
    context: HandlerContext,
    message: IncomingMessage,
    caller: Pick<Caller, 'onClosing'>,
    connection: HttpConnection,
  ) {
    this.context = context
    this.message = message
    this.caller = caller
    this.connection = connection
    this.memory = new InputMemory(context, this, connection.isProven)
    connection.bodies.add(this)
  }

  /**
   * The next chunk: undefined at the end, and empty after `waitMs` without data or when shutdown starts.
   * @throws INVALID_REQUEST for a compressed body, CONNECTION_CLOSED
   */
  async readChunk(waitMs: number): Promise<Buffer | undefined> {
    const { message } = this
    const encoding = message.headers['content-encoding'] ?? 'identity'
    if (!/^(identity)?$/i.test(encoding)) {
      const contentEncoding = encoding.slice(0, 40)
      const hint = 'send the body uncompressed'
      const problem = `content-encoding ${contentEncoding} is not supported`
      throw new LogloomError('INVALID_REQUEST', problem, { contentEncoding }, { hint })
    }
    if (message.readableLength === 0 && !message.complete && !message.destroyed)
      await new Promise<void>(resolve => {
        const wake = (): void => {
          this.isDelayed = true
          message.off('readable', wake).off('close', wake)
          for (const stop of stops) stop()
          resolve()
        }
        const stops = [this.context.timers.after(waitMs, wake), this.caller.onClosing(wake)]
        this.isDelayed = false
        message.on('readable', wake).on('close', wake)
      })
    const chunk = message.read() as Buffer | null
    if (chunk !== null || message.complete) return chunk ?? undefined
    if (message.destroyed) throw new LogloomError('CONNECTION_CLOSED', 'the body is incomplete')
    return Buffer.alloc(0)
  }

  /** Resolves once more may be read, or the connection has closed. The pending bytes MUST be 0. */
  async waitForMemory(): Promise<void> {
    while (!this.memory.update())
      await new Promise<void>(resolve => {
        this.onMemory = resolve
      })
  }

  /**
   * Reads the whole body. A client is disconnected after `messageTimeoutMs` without progress. As on a WebSocket, bytes
   * beyond `frameBytesMax` are no progress, because other requests wait for their memory.
   * @throws MESSAGE_TOO_LARGE, and the errors of {@link readChunk}
   */
  async readAll({ name, bytesMax, hint }: BodyLimit): Promise<Buffer> {
    const { context, message } = this
    const { frameBytesMax, messageTimeoutMs } = context.settings
    this.expectedBytes = Math.min(bytesMax, Number(message.headers['content-length'] ?? bytesMax))
    const chunks: Uint8Array[] = []
    const startTimer = (): (() => void) =>
      context.timers.after(messageTimeoutMs, () => message.destroy())
    let cancel = startTimer()
    let sizeAtTimer = 0
    let joined = 0
    try {
      for (;;) {
        const chunk = await this.readChunk(messageTimeoutMs)
        if (chunk === undefined) return this.complete(chunks)
        const size = this.partialBytes + chunk.length
        if (size > bytesMax) {
          const problem = `the body has more than ${bytesMax} bytes (${name})`
          throw new LogloomError('MESSAGE_TOO_LARGE', problem, { limit: bytesMax }, { hint })
        }
        if (chunks.push(chunk) - joined === chunksPerJoin && size < chunks.length * progressBytes)
          joined = chunks.push(Buffer.concat(chunks.splice(joined)))
        this.partialBytes = size
        const mustWait = !this.memory.update() && !message.complete
        if (!mustWait && Math.min(size, frameBytesMax) < sizeAtTimer + progressBytes) continue
        cancel()
        if (mustWait) await this.waitForMemory()
        cancel = startTimer()
        sizeAtTimer = size
      }
    } catch (error) {
      // The rest of the body may take a while to discard.
      this.end()
      throw error
    } finally {
      cancel()
    }
  }

  /** Idempotent. */
  end(): void {
    this.connection.isProven ||= this.memory.isProven
    this.connection.bodies.delete(this)
    this.memory.end()
    this.onMemory()
  }

  private complete(chunks: readonly Uint8Array[]): Buffer {
    this.pendingBytes = this.partialBytes
    this.partialBytes = 0
    this.memory.onRequest(this.pendingBytes)
    this.memory.update()
    return Buffer.concat(chunks)
  }
}
