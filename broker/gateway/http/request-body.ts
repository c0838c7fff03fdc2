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
    connection.bodies = [...connection.bodies, this]
  }

  /**
   * The next chunk: undefined at the end, and empty after `waitMs` without data or when shutdown starts.
   * @throws INVALID_REQUEST for a compressed body, CONNECTION_CLOSED
   */
  async readChunk(waitMs: number): Promise<Buffer | undefined> {
    const { message } = this
    checkEncoding(message)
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
    if (message.destroyed) throw incomplete()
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
  readAll({ name, bytesMax, hint }: BodyLimit): Promise<Buffer> {
    const { context, message } = this
    const { frameBytesMax, messageTimeoutMs } = context.settings
    const declaredBytes = Number(message.headers['content-length'] ?? Infinity)
    this.expectedBytes = Math.min(bytesMax, declaredBytes)
    return new Promise((resolve, reject) => {
      checkEncoding(message)
      if (message.destroyed) throw incomplete()
      const chunks: Buffer[] = []
      let joined = 0
      let sizeAtTimer = 0
      let cancelTimer = (): void => {}
      const awaitProgress = (): void => {
        this.isDelayed = false
        sizeAtTimer = this.partialBytes
        cancelTimer = context.timers.after(messageTimeoutMs, () => message.destroy())
      }
      const stopTimer = (): void => {
        this.isDelayed = true
        cancelTimer()
      }
      const fail = (error: LogloomError): void => {
        stopTimer()
        message.off('data', onData).off('end', onEnd)
        chunks.length = 0
        this.onMemory = () => {}
        // The rest of the body may take a while to discard.
        this.end()
        reject(error)
      }
      const onData = (chunk: Buffer): void => {
        const size = this.partialBytes + chunk.length
        if (size > bytesMax) {
          const problem = `the body has more than ${bytesMax} bytes (${name})`
          return fail(new LogloomError('MESSAGE_TOO_LARGE', problem, { limit: bytesMax }, { hint }))
        }
        if (chunks.push(chunk) - joined === chunksPerJoin && size < chunks.length * progressBytes)
          joined = chunks.push(Buffer.concat(chunks.splice(joined)))
        this.partialBytes = size
        if (!this.memory.update() && !message.complete && size < declaredBytes) {
          stopTimer()
          message.pause()
        } else if (Math.min(size, frameBytesMax) >= sizeAtTimer + progressBytes) {
          cancelTimer()
          awaitProgress()
        }
      }
      const onEnd = (): void => {
        stopTimer()
        this.onMemory = () => {}
        resolve(this.complete(chunks.splice(0)))
      }
      this.onMemory = () => {
        if (!message.isPaused() || message.destroyed || !this.memory.update()) return
        awaitProgress()
        message.resume()
      }
      awaitProgress()
      message.on('data', onData).on('end', onEnd)
      message.on('close', () => message.readableEnded || fail(incomplete()))
    })
  }

  /** Idempotent. */
  end(): void {
    this.connection.isProven ||= this.memory.isProven
    this.connection.bodies = this.connection.bodies.filter(body => body !== this)
    this.memory.end()
    this.onMemory()
  }

  private complete(chunks: readonly Buffer[]): Buffer {
    this.pendingBytes = this.partialBytes
    this.partialBytes = 0
    this.memory.onRequest(this.pendingBytes)
    this.memory.update()
    return chunks.length === 1 ? (chunks[0] as Buffer) : Buffer.concat(chunks)
  }
}

const incomplete = (): LogloomError =>
  new LogloomError('CONNECTION_CLOSED', 'the body is incomplete')

function checkEncoding({ headers: { 'content-encoding': encoding } }: IncomingMessage): void {
  if (encoding === undefined || /^(identity)?$/i.test(encoding)) return
  const contentEncoding = encoding.slice(0, 40)
  const hint = 'send the body uncompressed'
  const problem = `content-encoding ${contentEncoding} is not supported`
  throw new LogloomError('INVALID_REQUEST', problem, { contentEncoding }, { hint })
}
