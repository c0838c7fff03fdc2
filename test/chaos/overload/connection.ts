// A TCP connection that reports the outcome of each request, for any protocol. It keeps only the start of a large
// response, so that hundreds of connections can read gigabytes at little cost.

import { connect, type Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'

export interface Outcome {
  /** `failed` is an internal error. `closed` and `timeout` mean that there was no response. */
  readonly kind: 'served' | 'rejected' | 'failed' | 'closed' | 'timeout'
  /** The error's code and message. */
  readonly text: string
  /** The start of the response. */
  readonly body?: Buffer
}

/**
 * Parses a connection's input. It yields a byte count or a delimiter, and is resumed with the bytes up to there,
 * truncated to {@link keptBytesMax}. It calls `connection.settle` for each response.
 */
export type Decoder = Generator<number | string, void, Buffer>

export const keptBytesMax = 64 << 10
/** Only detects hangs: a request may wait for memory. */
export const responseTimeoutMs = 60_000
export const served: Outcome = { kind: 'served', text: '' }

/** Reads are handled synchronously, so all connections can share one buffer. */
const readBuffer = Buffer.allocUnsafe(1 << 20)
const slowStepMs = 50

export class Connection {
  readonly socket: Socket
  receivedBytes = 0
  /** Set once the broker has closed the connection, or has announced that it will. */
  closure: Outcome | undefined
  private readonly decoder: Decoder
  private readonly pending: ((outcome: Outcome) => void)[] = []
  private wanted: number | string | void
  private kept: Buffer[] = []
  private seenBytes = 0
  private readBytesPerMs = Number.POSITIVE_INFINITY

  constructor(port: number, decode: (connection: Connection) => Decoder) {
    this.decoder = decode(this)
    this.wanted = this.decoder.next().value
    const callback = (bytes: number): boolean => this.onRead(readBuffer.subarray(0, bytes))
    const onread = { buffer: readBuffer, callback }
    this.socket = connect({ host: '127.0.0.1', port, noDelay: true, onread })
    this.socket.on('error', error => this.end({ kind: 'closed', text: error.message }))
    this.socket.on('close', () => this.end({ kind: 'closed', text: 'no response' }))
  }

  /** Responses are matched to requests in order. */
  request(bytes: Uint8Array | string): Promise<Outcome> {
    const outcome = this.response()
    this.write(bytes)
    return outcome
  }

  /** Like {@link request}, for a step of a handshake. @throws unless it is served */
  async expect(bytes: Uint8Array | string): Promise<Outcome> {
    const outcome = await this.request(bytes)
    if (outcome.kind === 'served') return outcome
    this.close()
    throw new Error(`the handshake ended with ${outcome.kind}: ${outcome.text}`)
  }

  /** The next response that no earlier call waits for. */
  response(): Promise<Outcome> {
    if (this.closure !== undefined) return Promise.resolve(this.closure)
    return new Promise(resolve => {
      const text = `no response within ${responseTimeoutMs} ms`
      const timer = setTimeout(() => this.end({ kind: 'timeout', text }), responseTimeoutMs)
      this.pending.push(outcome => {
        clearTimeout(timer)
        resolve(outcome)
      })
    })
  }

  write(bytes: Uint8Array | string): void {
    if (this.socket.writable) this.socket.write(bytes)
  }

  /** Writes at a steady rate over `durationMs`. */
  async writeSlowly(bytes: Uint8Array, durationMs: number): Promise<void> {
    const stepBytes = Math.ceil((bytes.length * slowStepMs) / durationMs)
    for (let at = 0; at < bytes.length; at += stepBytes) {
      this.write(bytes.subarray(at, at + stepBytes))
      await sleep(slowStepMs)
    }
  }

  readSlowly(bytesPerSecond: number): void {
    this.readBytesPerMs = bytesPerSecond / 1000
  }

  settle(outcome: Outcome): void {
    this.pending.shift()?.(outcome)
  }

  /** Closes the connection, and gives this outcome to all pending and later requests. */
  end(outcome: Outcome): void {
    this.closure ??= outcome
    for (const resolve of this.pending.splice(0)) resolve(this.closure)
    this.socket.destroy()
  }

  close(): void {
    this.end({ kind: 'closed', text: 'closed by the test' })
  }

  /** @returns false to pause the socket */
  private onRead(chunk: Buffer): boolean {
    this.receivedBytes += chunk.length
    let rest: Buffer | undefined = chunk
    while (rest !== undefined && this.wanted !== undefined) rest = this.consume(rest, this.wanted)
    const pauseMs = chunk.length / this.readBytesPerMs
    if (pauseMs > 0) setTimeout(() => this.socket.resume(), pauseMs)
    return pauseMs === 0
  }

  /** @returns the remaining input, or undefined if the decoder needs more */
  private consume(input: Buffer, wanted: number | string): Buffer | undefined {
    const missing =
      typeof wanted === 'number' ? wanted - this.seenBytes : this.distanceTo(wanted, input)
    const taken = input.subarray(0, missing)
    if (this.seenBytes < keptBytesMax)
      this.kept.push(Buffer.from(taken.subarray(0, keptBytesMax - this.seenBytes)))
    this.seenBytes += taken.length
    if (taken.length < missing) return undefined
    const bytes = Buffer.concat(this.kept)
    this.kept = []
    this.seenBytes = 0
    this.wanted = this.decoder.next(bytes).value
    return input.subarray(missing)
  }

  /** How many bytes of `input` complete the delimiter, which may have started in an earlier chunk. */
  private distanceTo(delimiter: string, input: Buffer): number {
    const text = this.seenBytes === 0 ? input : Buffer.concat([...this.kept, input])
    const at = text.indexOf(delimiter)
    return at < 0 ? input.length + 1 : at + delimiter.length - this.seenBytes
  }
}

/** The outcome for one of Logloom's errors. */
export function errorOutcome(error: unknown): Outcome {
  const { code, message } = error as { readonly code?: string; readonly message?: string }
  return { kind: code === 'INTERNAL' ? 'failed' : 'rejected', text: `${code}: ${message}` }
}
