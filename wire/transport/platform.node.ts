// Node's implementation of `#platform`: ws for sockets, zlib for CRCs and codecs, and uninitialized buffers.
// platform.browser.ts exports the same names; `#platform` in package.json selects one of the two.

import { AsyncLocalStorage } from 'node:async_hooks'
import { setMaxListeners } from 'node:events'
import type { Socket } from 'node:net'
import type { Transform } from 'node:stream'
import { getHeapStatistics } from 'node:v8'
import { MessageChannel, type MessagePort } from 'node:worker_threads'
import * as zlib from 'node:zlib'
import { type ClientOptions, WebSocket } from 'ws'
import { nativeCrcFor } from '../bytes/native-crc.ts'
import { type ErrorCode, errorTable, LogloomError, type WarningCode } from '../errors.ts'
import { wireLimits } from '../limits.ts'
import { writeBinary } from './binary-frame.ts'
import { canSkipMasking } from './masking.ts'
import {
  closeReason,
  createWebSocket,
  type FrameSocket,
  type OpenSocketOptions,
  type ProbeHealth,
} from './socket.ts'
import { tlsHint } from './tls-hint.ts'

/** The highest compression ratio that deflate allows. */
const deflateRatio = 1032
const closeTimeoutMs = 1000
/** Chunk size for streaming decompression. */
const chunkBytesMax = 256 << 10

type Decompressor = (options: { readonly chunkSize: number }) => Transform

/** Only in Node 22.15 and later. */
const { zstdCompress, zstdDecompress } = zlib as unknown as Record<string, unknown>
const hasZstd = typeof zstdCompress === 'function' && typeof zstdDecompress === 'function'

export const platformCodecs: readonly ('gzip' | 'zstd')[] = hasZstd ? ['gzip', 'zstd'] : ['gzip']

/** Returns uninitialized memory: the caller must write every byte that it exposes. */
export function allocate(bytes: number): Uint8Array {
  return Buffer.allocUnsafeSlow(bytes)
}

export function crc32(bytes: Uint8Array, seed = 0): number {
  // For an empty input, zlib may return 0 instead of the seed, depending on the backing buffer.
  if (bytes.length === 0) return seed
  const native = nativeCrcFor(bytes.length)
  return native === undefined ? zlib.crc32(bytes, seed) : native.crc32(bytes, seed)
}

export function compress(
  codec: 'gzip' | 'zstd',
  bytes: Uint8Array,
  gzipLevel?: number,
): Promise<Uint8Array> {
  const run = codec === 'gzip' ? zlib.gzip : zstdCompress
  return callZlib(run, bytes, gzipLevel === undefined ? {} : { level: gzipLevel })
}

/** Decompresses `bytes`; rejects if the result would exceed `bytesMax`. */
export function decompress(
  codec: 'gzip' | 'zstd',
  bytes: Uint8Array,
  bytesMax: number,
): Promise<Uint8Array> {
  const run = codec === 'gzip' ? zlib.gunzip : zstdDecompress
  // Use one output buffer, filled outside the event loop, because joining many would block it. Allocate no more than
  // this input can decompress to.
  const chunkSize = Math.max(64, Math.min(bytesMax + 1, bytes.length * deflateRatio + 64))
  return callZlib(run, bytes, { maxOutputLength: Math.max(1, bytesMax), chunkSize })
}

function callZlib(run: unknown, bytes: Uint8Array, options: zlib.ZlibOptions): Promise<Uint8Array> {
  const call = run as typeof zlib.gzip
  return new Promise((resolve, reject) => {
    call(bytes, options, (error, result) => (error === null ? resolve(result) : reject(error)))
  })
}

/**
 * Decompresses `bytes` in chunks. Each chunk is valid only until the next is requested, so large results need little
 * memory. Stops after the chunk that exceeds `bytesMax`; the caller must check the total.
 */
export async function* decompressChunks(
  codec: 'gzip' | 'zstd',
  bytes: Uint8Array,
  bytesMax: number,
): AsyncGenerator<Uint8Array, void> {
  const { createZstdDecompress } = zlib as unknown as { createZstdDecompress: Decompressor }
  const createStream: Decompressor = codec === 'gzip' ? zlib.createGunzip : createZstdDecompress
  const chunkSize = Math.max(64, Math.min(chunkBytesMax, bytes.length * deflateRatio + 64))
  const stream = createStream({ chunkSize })
  stream.end(bytes)
  let size = 0
  for await (const chunk of stream as AsyncIterable<Buffer>) {
    size += chunk.length
    yield chunk
    // zlib never reuses a full buffer. Free it now, because the GC is slow to reclaim off-heap memory.
    if (chunk.length === chunkSize && chunk.buffer.byteLength === chunkSize) freeBuffer(chunk)
    if (size > bytesMax) return
  }
}

/**
 * Frees the backing buffer of `bytes` immediately, invalidating all views of it. Transferring a buffer to a port whose
 * other end is closed discards it.
 */
export function freeBuffer(bytes: Uint8Array): void {
  discardPort ??= openDiscardPort()
  discardPort.postMessage(undefined, [bytes.buffer as ArrayBuffer])
}

let discardPort: MessagePort | undefined

function openDiscardPort(): MessagePort {
  const { port1, port2 } = new MessageChannel()
  port2.close()
  port1.unref()
  return port1
}

/** Not needed in Node, where a failed connection attempt reports its cause. */
export const probeHealth: ProbeHealth | undefined = undefined

/** Emits a process warning, which applications can handle or silence by its code. */
export function warn(message: string, code: WarningCode): void {
  process.emitWarning(message, { type: 'LogloomWarning', code })
}

/** The async context outlives its handler in timers and sockets that the handler created, hence the flag. */
const handlerContext = new AsyncLocalStorage<{ isRunning: boolean }>()

/** Runs a record handler so that {@link isInHandler} can detect calls made from it. */
export async function callHandler<R>(handler: (record: R) => unknown, record: R): Promise<void> {
  const call = { isRunning: true }
  try {
    await handlerContext.run(call, handler, record)
  } finally {
    call.isRunning = false
  }
}

/** True if the caller was started by a handler that is still running, and may therefore be waiting for the caller. */
export function isInHandler(): boolean {
  return handlerContext.getStore()?.isRunning === true
}

/** Lets any number of calls share one signal. By default, Node warns of a leak above ten listeners. */
export function shareSignal(signal: AbortSignal): void {
  try {
    setMaxListeners(0, signal)
  } catch {
    // Not a native signal, so it has no listener limit.
  }
}

/** Heap usage, including garbage, and the heap size limit, in bytes. */
export function heapBytes(): { readonly used: number; readonly max: number } {
  const { heap_size_limit: max, used_heap_size: used } = getHeapStatistics()
  return { used, max }
}

/** Resolves in the next event loop iteration. */
export function nextLoopIteration(): Promise<void> {
  return new Promise(resolve => setImmediate(resolve))
}

/**
 * Opens a connection.
 * @throws CONNECTION_CLOSED, INVALID_REQUEST for a bad URL, the broker's error if it rejects the upgrade, or the
 * signal's reason
 */
export function openSocket(url: string, options: OpenSocketOptions = {}): Promise<FrameSocket> {
  const { signal, timeoutMs = 10_000, frameBytesMax = 64 << 20, ca } = options
  return new Promise((resolve, reject) => {
    signal?.throwIfAborted()
    const wsOptions: ClientOptions = {
      perMessageDeflate: false,
      maxPayload: Math.max(frameBytesMax, wireLimits.frameBytesMax),
      handshakeTimeout: timeoutMs,
      minVersion: 'TLSv1.2',
      ...(ca === undefined ? {} : { ca: typeof ca === 'string' ? ca : [...ca] }),
    }
    const ws = createWebSocket(url, () => new WebSocket(url, wsOptions))
    const abort = (): void => ws.terminate()
    const failed = (error: Error): void => {
      signal?.removeEventListener('abort', abort)
      reject(signal?.aborted ? (signal.reason as Error) : error)
    }
    signal?.addEventListener('abort', abort, { once: true })
    let stream: Socket | undefined
    ws.once('upgrade', response => {
      // Bun replaces ws with its own implementation, whose response has no socket.
      stream = response.socket ?? undefined
    })
    ws.once('open', () => {
      signal?.removeEventListener('abort', abort)
      ws.off('error', onError)
      resolve(new NodeSocket(ws, stream))
    })
    ws.once('unexpected-response', (request, response) => {
      request.destroy()
      const retryAfterMs = Number(response.headers['retry-after']) * 1000
      failed(
        upgradeError(url, response.statusCode ?? 0, response.statusMessage ?? '', retryAfterMs),
      )
    })
    const onError = (error: Error): void =>
      failed(unreachable(url, reasonOf(error), error, tlsHint(url, error)))
    ws.on('error', onError)
  })
}

/** When the broker rejects an upgrade, it sends the error code as the status text (server.ts). */
function upgradeError(
  url: string,
  status: number,
  text: string,
  retryAfterMs: number,
): LogloomError {
  if (text === 'WRONG_PORT')
    return new LogloomError(text, `${url} is a peer port, not a client port`)
  return Object.hasOwn(errorTable, text)
    ? new LogloomError(text as ErrorCode, `${url} rejected the connection (${status})`, {
        status,
        ...(retryAfterMs > 0 ? { retryAfterMs } : {}),
      })
    : noBroker(url, status, text)
}

/** A proxy responds with 5xx while the broker behind it is down, which may be temporary. */
function noBroker(url: string, status: number, text: string): LogloomError {
  const statusLine = `HTTP ${status} ${text}`.trim()
  return status >= 500
    ? unreachable(url, statusLine)
    : new LogloomError(
        'CONNECTION_CLOSED',
        `no Logloom broker at ${url}: a different server responded with ${statusLine}`,
        { status },
        { hint: 'check host and port: by default a broker listens on 5640' },
      )
}

function unreachable(url: string, reason: string, cause?: Error, hint?: string): LogloomError {
  return new LogloomError(
    'CONNECTION_CLOSED',
    `cannot connect to ${url}: ${reason}`,
    hint === undefined ? {} : { tls: true },
    { cause, hint: hint ?? 'start the broker, or check the URL' },
  )
}

/** Node tries all addresses of a name; if all fail, the error itself has no message. */
function reasonOf(error: Error): string {
  if (!(error instanceof AggregateError)) return error.message
  return error.errors.map(each => (each as Error).message).join(', ')
}

/** Starts reading when the owner sets `onMessage`. Until then, even a close right after the handshake waits. */
class NodeSocket implements FrameSocket {
  onClose: (code: number, reason: string) => void = () => {}
  /** Writes a message without the copy that ws would make. Undefined if the connection requires masking. */
  readonly sendChunks: ((chunks: readonly Uint8Array[]) => void) | undefined
  private readonly ws: WebSocket
  private readonly stream: Socket | undefined
  private handler: ((bytes: Uint8Array) => void) | undefined

  constructor(ws: WebSocket, stream: Socket | undefined) {
    this.ws = ws
    this.stream = stream
    const isRaw = stream !== undefined && canSkipMasking(stream)
    this.sendChunks = isRaw ? chunks => this.write(stream, chunks) : undefined
    ws.binaryType = 'nodebuffer'
    ws.pause()
    ws.on('message', (data, isBinary) => {
      if (isBinary) this.onMessage(data as Buffer)
    })
    ws.on('close', (code, reason) => this.onClose(code, reason.toString()))
    // Every error is followed by a close event.
    ws.on('error', () => {})
  }

  get onMessage(): (bytes: Uint8Array) => void {
    return this.handler ?? (() => {})
  }

  set onMessage(handler: (bytes: Uint8Array) => void) {
    const isFirst = this.handler === undefined
    this.handler = handler
    if (isFirst) this.ws.resume()
  }

  get bufferedAmount(): number {
    return this.ws.bufferedAmount
  }

  get bytesRead(): number | undefined {
    return this.stream?.bytesRead
  }

  send(bytes: Uint8Array): void {
    if (this.sendChunks !== undefined) this.sendChunks([bytes])
    else if (this.ws.readyState === this.ws.OPEN) this.ws.send(bytes)
  }

  private write(stream: Socket, chunks: readonly Uint8Array[]): void {
    if (this.ws.readyState !== this.ws.OPEN) return
    stream.cork()
    writeBinary(stream, chunks, true)
    stream.uncork()
  }

  close(code = 1000, reason = ''): void {
    this.ws.close(code, closeReason(reason))
    // Do not let a peer that ignores the close frame keep the process alive.
    setTimeout(() => this.ws.terminate(), closeTimeoutMs).unref()
  }
}
