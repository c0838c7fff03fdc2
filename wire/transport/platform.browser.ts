// The browser's implementation of `#platform`: (De)CompressionStream and a CRC table.

import { joinBytes } from '../bytes/join-bytes.ts'
import { LogloomError, type WarningCode } from '../errors.ts'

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
  Buffer?: { alloc(bytes: number): Uint8Array }
  CompressionStream: new (format: string) => ByteStream
  DecompressionStream: new (format: string) => ByteStream
  MessageChannel: new () => { readonly port1: Port; readonly port2: Port }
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

/** Returns a Buffer if the runtime has them, as edge runtimes and Electron do, because msgpackr then requires one. */
export function allocate(bytes: number): Uint8Array {
  return platform.Buffer?.alloc(bytes) ?? new Uint8Array(bytes)
}

export const allocatePooled = (bytes: number): Uint8Array<ArrayBuffer> => new Uint8Array(bytes)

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
export async function decompress(
  codec: 'gzip' | 'zstd',
  bytes: Uint8Array,
  bytesMax: number,
): Promise<Uint8Array> {
  return pipe(new platform.DecompressionStream(checkCodec(codec)), bytes, bytesMax)
}

/** A DecompressionStream is always asynchronous. */
export const decompressSync = undefined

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
export function callHandler<R>(
  handler: (record: R) => unknown,
  record: R,
  onHandled?: () => void,
  onFailed?: (error: unknown) => Promise<void>,
  _scope?: unknown,
): Promise<void> {
  return handlerFrame.logloomHandler(handler, record).then(onHandled, onFailed)
}

/**
 * True if a handler is awaiting the caller. Browsers have no async context, so this searches the stack trace, where V8
 * lists the awaiting functions. In engines that do not, it finds only synchronous calls.
 */
export function isInHandler(): boolean {
  const stackTraceLimit: unknown = Reflect.get(Error, 'stackTraceLimit')
  Reflect.set(Error, 'stackTraceLimit', searchedFramesMax)
  const { stack } = new Error('stack probe')
  Reflect.set(Error, 'stackTraceLimit', stackTraceLimit)
  return String(stack).includes(handlerFrame.logloomHandler.name)
}

export const hasAsyncContext: boolean = false

export const runningHandlerScope = (): unknown => undefined

export const callLockFunction = async <R>(work: () => R | PromiseLike<R>): Promise<R> => work()

/** Without an async context, each caller may be a lock's function. */
export const mayBeInLockFunction = (): boolean => true

/** Does nothing: only Node warns about listener counts. */
export function shareSignal(_signal: AbortSignal): void {}

/** Browsers have no Buffer. */
export function bufferView(bytes: Uint8Array): Uint8Array {
  return bytes
}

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
    try {
      const { port1, port2 } = new platform.MessageChannel()
      port1.addEventListener('message', () => {
        port1.close()
        resolve()
      })
      port1.start()
      port2.postMessage(null)
    } catch {
      // In some edge runtimes, MessageChannel is missing or is a stub that throws.
      setTimeout(resolve)
    }
  })
}

/** Fake timers do not replace message channels. */
export const nextRealLoopIteration = nextLoopIteration

/** A browser has no callback for the end of the microtasks, so this waits only for those that are queued now. */
export const afterMicrotasks = (work: () => void): void => void Promise.resolve().then(work)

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

export const encodeUtf8 = (text: string): Uint8Array => new TextEncoder().encode(text)

/** A page cannot identify processes. */
export const processTag = (): string => ''

export const hasProcessExited = (_id: string): boolean => false
