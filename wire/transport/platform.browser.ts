// The browser's implementation of `#platform`: the global WebSocket, (De)CompressionStream and a CRC table.

import { joinBytes } from '../bytes/join-bytes.ts'
import { LogloomError, type WarningCode } from '../errors.ts'
import {
  closeReason,
  createWebSocket,
  type FrameSocket,
  type OpenSocketOptions,
  type ProbeHealth,
} from './socket.ts'

interface BrowserSocket {
  binaryType: string
  readonly bufferedAmount: number
  readonly readyState: number
  addEventListener(type: 'open' | 'error', listener: () => void): void
  addEventListener(type: 'message', listener: (event: { data: unknown }) => void): void
  addEventListener(type: 'close', listener: (event: { code: number; reason: string }) => void): void
  send(bytes: Uint8Array): void
  close(code?: number, reason?: string): void
}
interface ByteStream {
  readonly readable: {
    getReader(): { read(): Promise<{ done: boolean; value?: Uint8Array }>; cancel(): Promise<void> }
  }
  readonly writable: {
    getWriter(): { write(bytes: Uint8Array): Promise<void>; close(): Promise<void> }
  }
}
interface Port {
  addEventListener(type: 'message', listener: () => void): void
  start(): void
  postMessage(message: null): void
  close(): void
}
const platform = globalThis as unknown as {
  WebSocket: new (url: string) => BrowserSocket
  CompressionStream: new (format: string) => ByteStream
  DecompressionStream: new (format: string) => ByteStream
  MessageChannel?: new () => { readonly port1: Port; readonly port2: Port }
}

export const platformCodecs: readonly ('gzip' | 'zstd')[] = ['gzip']

/** "Slicing by 8" tables for eight bytes at a time: row k holds the CRC of a byte followed by k others. */
const table = new Uint32Array(8 * 256)
for (let i = 0; i < table.length; i++) {
  let c = i < 256 ? i : (table[i - 256] as number)
  if (i < 256) for (let bit = 0; bit < 8; bit++) c = c & 1 ? 0xedb88320 ^ (c >>> 1) : c >>> 1
  else c = (table[c & 0xff] as number) ^ (c >>> 8)
  table[i] = c
}
const row = (k: number, byte: number): number => table[k * 256 + (byte & 0xff)] as number

export function allocate(bytes: number): Uint8Array {
  return new Uint8Array(bytes)
}

export function crc32(bytes: Uint8Array, seed = 0): number {
  let c = ~seed
  let at = 0
  const byte = (k: number): number => bytes[at + k] as number
  for (; at + 8 <= bytes.length; at += 8) {
    c ^= byte(0) | (byte(1) << 8) | (byte(2) << 16) | (byte(3) << 24)
    const first = row(7, c) ^ row(6, c >>> 8) ^ row(5, c >>> 16) ^ row(4, c >>> 24)
    c = first ^ row(3, byte(4)) ^ row(2, byte(5)) ^ row(1, byte(6)) ^ row(0, byte(7))
  }
  for (; at < bytes.length; at++) c = row(0, c ^ byte(0)) ^ (c >>> 8)
  return ~c >>> 0
}

/** Browsers have no compression levels. */
export function compress(
  codec: 'gzip' | 'zstd',
  bytes: Uint8Array,
  _gzipLevel?: number,
): Promise<Uint8Array> {
  return pipe(new platform.CompressionStream(checkCodec(codec)), bytes, Number.POSITIVE_INFINITY)
}

/** Decompresses `bytes`; rejects if the result would exceed `bytesMax`. */
export function decompress(
  codec: 'gzip' | 'zstd',
  bytes: Uint8Array,
  bytesMax: number,
): Promise<Uint8Array> {
  return pipe(new platform.DecompressionStream(checkCodec(codec)), bytes, bytesMax)
}

/** Like `decompress`, yielding a single chunk: a browser app decodes only the messages that it requested. */
export async function* decompressChunks(
  codec: 'gzip' | 'zstd',
  bytes: Uint8Array,
  bytesMax: number,
): AsyncGenerator<Uint8Array, void> {
  yield await decompress(codec, bytes, bytesMax)
}

/** Does nothing, because the browser's garbage collector frees the memory. */
export function freeBuffer(_bytes: Uint8Array): void {}

/** Writes a warning to the console. */
export function warn(message: string, _code: WarningCode): void {
  const { console } = globalThis as unknown as { readonly console: { warn(text: string): void } }
  console.warn(`logloom: ${message}`)
}

/** A method, because bundlers rename functions but not methods. */
const handlerFrame = {
  async logloomHandler<R>(this: void, handler: (record: R) => unknown, record: R): Promise<void> {
    await handler(record)
  },
}
const searchedFramesMax = 100

/** Runs a record handler so that {@link isInHandler} can detect calls made from it. */
export const callHandler = handlerFrame.logloomHandler

/**
 * True if a handler is awaiting the caller. Browsers have no async context, so this searches the stack trace, where V8
 * lists the awaiting functions. In engines that do not, it finds only synchronous calls.
 */
export function isInHandler(): boolean {
  const stackTraceLimit: unknown = Reflect.get(Error, 'stackTraceLimit')
  Reflect.set(Error, 'stackTraceLimit', searchedFramesMax)
  const { stack } = new Error('stack probe')
  Reflect.set(Error, 'stackTraceLimit', stackTraceLimit)
  return String(stack).includes(callHandler.name)
}

/** Does nothing: only Node warns about listener counts. */
export function shareSignal(_signal: AbortSignal): void {}

/** Heap usage and limit in bytes. If the browser does not report them, the heap counts as full at a safe `max`. */
export function heapBytes(): { readonly used: number; readonly max: number } {
  const { memory } = performance as unknown as {
    readonly memory?: { readonly usedJSHeapSize: number; readonly jsHeapSizeLimit: number }
  }
  return memory === undefined
    ? { used: defaultHeapBytes, max: defaultHeapBytes }
    : { used: memory.usedJSHeapSize, max: memory.jsHeapSizeLimit }
}

const defaultHeapBytes = 2 ** 31

/** Resolves in the next event loop iteration. A timer would take 4 ms, and a second or more in a background tab. */
export function nextLoopIteration(): Promise<void> {
  return new Promise(resolve => {
    // Some edge runtimes have no message channels.
    if (platform.MessageChannel === undefined) {
      setTimeout(resolve)
      return
    }
    const { port1, port2 } = new platform.MessageChannel()
    port1.addEventListener('message', () => {
      port1.close()
      resolve()
    })
    port1.start()
    port2.postMessage(null)
  })
}

/** Opens a connection. @throws CONNECTION_CLOSED, INVALID_REQUEST for a bad URL, or the signal's reason */
export function openSocket(url: string, options: OpenSocketOptions = {}): Promise<FrameSocket> {
  const { signal, timeoutMs = 10_000, ca } = options
  return new Promise((resolve, reject) => {
    signal?.throwIfAborted()
    if (ca !== undefined)
      throw new LogloomError(
        'INVALID_REQUEST',
        'a browser app cannot choose which certificates to trust: remove tls.ca',
        { field: 'tls.ca' },
      )
    const ws = createWebSocket(url, () => new platform.WebSocket(url))
    ws.binaryType = 'arraybuffer'
    const socket = new BrowserFrameSocket(ws)
    let isOpen = false
    const abort = (): void => ws.close()
    const timer = setTimeout(abort, timeoutMs)
    const settled = (): void => {
      clearTimeout(timer)
      signal?.removeEventListener('abort', abort)
    }
    signal?.addEventListener('abort', abort, { once: true })
    ws.addEventListener('open', () => {
      isOpen = true
      settled()
      resolve(socket)
    })
    ws.addEventListener('message', ({ data }) => {
      if (data instanceof ArrayBuffer) socket.deliver(() => socket.onMessage(new Uint8Array(data)))
    })
    const failUnlessOpen = (): void => {
      settled()
      if (!isOpen) reject(signal?.aborted ? (signal.reason as Error) : unreachable(url))
    }
    // Chromium fires no `close` event for a socket that the Content Security Policy blocks.
    ws.addEventListener('error', failUnlessOpen)
    ws.addEventListener('close', ({ code, reason }) => {
      failUnlessOpen()
      if (isOpen) socket.deliver(() => socket.onClose(code, reason))
    })
  })
}

/** Time to wait for a Content Security Policy violation event after a request fails. */
const violationMs = 30

/**
 * Requests `/health` from the broker at a WebSocket URL. With `readBody`, it inspects the response if the browser
 * allows that; otherwise it reports only whether the server is reachable.
 */
export const probeHealth: ProbeHealth | undefined = async (
  url,
  { signal, timeoutMs, readBody },
) => {
  const { fetch, location, document } = globalThis as unknown as BrowserGlobals
  const health = new URL(
    `${url
      .replace(/^ws/, 'http')
      .replace(/[?#].*$/, '')
      .replace(/\/$/, '')}/health`,
  )
  const isSameOrigin = health.origin === location?.origin
  const stop = new AbortController()
  const abort = (): void => stop.abort()
  const timer = setTimeout(abort, timeoutMs)
  signal.addEventListener('abort', abort)
  let isBlocked = false
  const onViolation = (): void => {
    isBlocked = true
  }
  document?.addEventListener('securitypolicyviolation', onViolation)
  try {
    const mode = readBody || isSameOrigin ? 'cors' : 'no-cors'
    // Browsers omit the Origin header from same-origin GETs. Behind a proxy that rewrites the host, the broker may
    // reject even the app's own origin.
    const method = readBody && isSameOrigin ? 'POST' : 'GET'
    const init = { method, mode, cache: 'no-store', credentials: 'omit', signal: stop.signal }
    const response = await fetch(health.href, init)
    // A proxy in front of a broker that is down.
    if (response.status === 502 || response.status === 504) return { isReachable: false }
    const rejection =
      readBody && response.status >= 400 ? parseRejection(await response.text()) : undefined
    return { isReachable: true, ...(rejection && { rejection }) }
  } catch {
    await new Promise(resolve => setTimeout(resolve, violationMs))
    return { isReachable: isBlocked || readBody ? undefined : false }
  } finally {
    clearTimeout(timer)
    signal.removeEventListener('abort', abort)
    document?.removeEventListener('securitypolicyviolation', onViolation)
  }
}

interface BrowserGlobals {
  readonly fetch: (
    url: string,
    init: object,
  ) => Promise<{ readonly status: number; text(): Promise<string> }>
  readonly location?: { readonly origin: string }
  readonly document?: {
    addEventListener(type: string, listener: () => void): void
    removeEventListener(type: string, listener: () => void): void
  }
}

function parseRejection(body: string): LogloomError | undefined {
  try {
    const { error } = JSON.parse(body) as { error?: { code?: unknown; message?: unknown } }
    if (error?.code !== 'FORBIDDEN_ORIGIN' && error?.code !== 'FORBIDDEN_HOST') return undefined
    return new LogloomError(error.code, String(error.message))
  } catch {
    return undefined
  }
}

/** Browsers do not expose why a connection failed. */
function unreachable(url: string): LogloomError {
  return new LogloomError(
    'CONNECTION_CLOSED',
    `cannot connect to ${url}`,
    {},
    { hint: 'start the broker, check the URL, or add this origin to allowedOrigins' },
  )
}

/** Queues events until the owner is ready, because some WebSocket implementations deliver several in one task. */
class BrowserFrameSocket implements FrameSocket {
  onClose: (code: number, reason: string) => void = () => {}
  private readonly ws: BrowserSocket
  private handler: (bytes: Uint8Array) => void = () => {}
  private queuedEvents: (() => void)[] | undefined = []

  constructor(ws: BrowserSocket) {
    this.ws = ws
  }

  get onMessage(): (bytes: Uint8Array) => void {
    return this.handler
  }

  set onMessage(handler: (bytes: Uint8Array) => void) {
    this.handler = handler
    const { queuedEvents = [] } = this
    this.queuedEvents = undefined
    for (const event of queuedEvents) event()
  }

  deliver(event: () => void): void {
    if (this.queuedEvents === undefined) event()
    else this.queuedEvents.push(event)
  }

  get bufferedAmount(): number {
    return this.ws.bufferedAmount
  }

  send(bytes: Uint8Array): void {
    if (this.ws.readyState === 1) this.ws.send(bytes)
  }

  close(code = 1000, reason = ''): void {
    // Browsers allow only 1000 and 3000 to 4999.
    this.ws.close(code < 3000 ? 1000 : code, closeReason(reason))
  }
}

function checkCodec(codec: string): string {
  if (codec === 'gzip') return codec
  throw new LogloomError('UNSUPPORTED_CODEC', `this runtime does not support ${codec}`)
}

async function pipe(stream: ByteStream, bytes: Uint8Array, bytesMax: number): Promise<Uint8Array> {
  const writer = stream.writable.getWriter()
  const writing = writer.write(bytes).then(() => writer.close())
  writing.catch(() => {})
  const reader = stream.readable.getReader()
  const chunks: Uint8Array[] = []
  let size = 0
  for (;;) {
    const { done, value } = await reader.read()
    if (done || value === undefined) break
    size += value.length
    if (size > bytesMax) {
      await reader.cancel()
      const error = new RangeError(`decompresses to more than ${bytesMax} bytes`)
      // The code that zlib uses.
      throw Object.assign(error, { code: 'ERR_BUFFER_TOO_LARGE' })
    }
    chunks.push(value)
  }
  await writing
  return joinBytes(chunks)
}
