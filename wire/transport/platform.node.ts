// Node's implementation of `#platform`: zlib for CRCs and codecs, and uninitialized buffers.
// platform.browser.ts exports the same names; `#platform` in package.json selects the implementation.

import { AsyncLocalStorage } from 'node:async_hooks'
import { setMaxListeners } from 'node:events'
import * as timers from 'node:timers'
import { promisify } from 'node:util'
import { getHeapStatistics } from 'node:v8'
import { MessageChannel, type MessagePort } from 'node:worker_threads'
import * as zlib from 'node:zlib'
import { nativeCrcFor } from '../bytes/native-crc.ts'
import type { WarningCode } from '../errors.ts'

/** The highest compression ratio that deflate allows. */
const deflateRatio = 1032
/** Chunk size for streaming decompression. */
const chunkBytesMax = 256 << 10

export const platformCodecs: readonly ('gzip' | 'zstd')[] = ['gzip', 'zstd']

/** Returns uninitialized memory: the caller must write every byte that it exposes. */
export function allocate(bytes: number): Uint8Array {
  return Buffer.allocUnsafeSlow(bytes)
}

/** Like {@link allocate}, and much cheaper for small sizes. Use it for short-lived bytes, which pin a shared buffer. */
export function allocatePooled(bytes: number): Uint8Array<ArrayBuffer> {
  return Buffer.allocUnsafe(bytes)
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
  if (codec === 'zstd') return promisify(zlib.zstdCompress)(bytes)
  return promisify(zlib.gzip)(bytes, { level: gzipLevel })
}

/** Decompresses `bytes`; rejects if the result would exceed `bytesMax`. */
export function decompress(
  codec: 'gzip' | 'zstd',
  bytes: Uint8Array,
  bytesMax: number,
): Promise<Uint8Array> {
  const run = codec === 'gzip' ? promisify(zlib.gunzip) : promisify(zlib.zstdDecompress)
  // Use one output buffer, filled outside the event loop, because joining many would block it.
  return run(bytes, outputOptions(bytes, bytesMax, bytesMax))
}

/**
 * Like {@link decompress}, but blocks, and throws. For a small body it takes a fraction of the CPU time. The output
 * is allocated in chunks of `expectedBytes`. Undefined in runtimes that cannot do this.
 */
export const decompressSync:
  | ((
      codec: 'gzip' | 'zstd',
      bytes: Uint8Array,
      bytesMax: number,
      expectedBytes?: number,
    ) => Uint8Array)
  | undefined = (codec, bytes, bytesMax, expectedBytes = bytesMax) => {
  const run = codec === 'gzip' ? zlib.gunzipSync : zlib.zstdDecompressSync
  return run(bytes, outputOptions(bytes, bytesMax, expectedBytes))
}

/** Allocates no more than this input can decompress to. A chunk needs a spare byte, or zlib allocates another. */
function outputOptions(
  bytes: Uint8Array,
  bytesMax: number,
  expectedBytes: number,
): Pick<zlib.ZlibOptions, 'maxOutputLength' | 'chunkSize'> {
  const chunkSize = Math.max(64, Math.min(expectedBytes + 1, bytes.length * deflateRatio + 64))
  return { maxOutputLength: Math.max(1, bytesMax), chunkSize }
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
  const createStream = codec === 'gzip' ? zlib.createGunzip : zlib.createZstdDecompress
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

/** Emits a process warning, which applications can handle or silence by its code. */
export function warn(message: string, code: WarningCode): void {
  process.emitWarning(message, { type: 'LogloomWarning', code })
}

/** The async context outlives its handler in timers and sockets that the handler created, hence the flag. */
const handlerContext = new AsyncLocalStorage<{ isRunning: boolean; readonly scope: unknown }>()

export const hasAsyncContext: boolean = true

/**
 * Runs a record handler so that {@link isInHandler} can detect calls made from it. The callbacks are like those of
 * `then`, and save promises.
 */
export function callHandler<R>(
  handler: (record: R) => unknown,
  record: R,
  onHandled?: () => void,
  onFailed?: (error: unknown) => Promise<void>,
  scope?: unknown,
): Promise<void> {
  const call = { isRunning: true, scope }
  let result: unknown
  try {
    result = handlerContext.run(call, handler, record)
  } catch (error) {
    result = Promise.reject(error)
  }
  return Promise.resolve(result).then(
    () => {
      call.isRunning = false
      onHandled?.()
    },
    (error: unknown) => {
      call.isRunning = false
      if (onFailed === undefined) throw error
      return onFailed(error)
    },
  )
}

/** True if the caller was started by a handler that is still running, and may therefore be waiting for the caller. */
export function isInHandler(): boolean {
  return handlerContext.getStore()?.isRunning === true
}

/** The `scope` of the call of {@link callHandler} that has started the caller, while its handler is running. */
export function runningHandlerScope(): unknown {
  const call = handlerContext.getStore()
  return call?.isRunning === true ? call.scope : undefined
}

/** Separate from the handlers' context, because a lock's function must be able to await a consumer's close. */
const lockContext = new AsyncLocalStorage<{ isRunning: boolean }>()

/** Runs a lock's function so that {@link mayBeInLockFunction} can detect calls made from it. */
export async function callLockFunction<R>(work: () => R | PromiseLike<R>): Promise<R> {
  const call = { isRunning: true }
  try {
    return await lockContext.run(call, work)
  } finally {
    call.isRunning = false
  }
}

/** Like {@link isInHandler}, for a lock's function. */
export function mayBeInLockFunction(): boolean {
  return lockContext.getStore()?.isRunning === true
}

/** Lets any number of calls share one signal. By default, Node warns of a leak above ten listeners. */
export function shareSignal(signal: AbortSignal): void {
  try {
    setMaxListeners(0, signal)
  } catch {
    // Not a native signal, so it has no listener limit.
  }
}

/** Code for a Uint8Array copies with `slice`, as in `new Float64Array(bytes.slice().buffer)`, so that must stay. */
class CodecBuffer extends Uint8Array {}
const typedArrayMethods = Object.getOwnPropertyDescriptors(
  Object.getPrototypeOf(Uint8Array.prototype),
)
Object.setPrototypeOf(CodecBuffer.prototype, Buffer.prototype)
for (const name of ['slice', 'subarray'])
  Object.defineProperty(CodecBuffer.prototype, name, typedArrayMethods[name] as PropertyDescriptor)

/** A Buffer over the same memory, whose `slice` copies. */
export function bufferView({ buffer, byteOffset, length }: Uint8Array): Uint8Array {
  return new CodecBuffer(buffer as ArrayBuffer, byteOffset, length)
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

/** The result may be a view of a shared buffer, which is much cheaper for a short text. */
export const encodeUtf8 = (text: string): Uint8Array => Buffer.from(text)

const { setImmediate: realSetImmediate } = timers

/** Like {@link nextLoopIteration}, even after an application's tests have installed fake timers. */
export function nextRealLoopIteration(): Promise<void> {
  return new Promise(resolve => realSetImmediate(resolve))
}

const nextTick = process.nextTick.bind(process)
const resolved = Promise.resolve()

/** Runs `work` once the queued microtasks, and those that they queue, have run. Fake timers do not affect it. */
export function afterMicrotasks(work: () => void): void {
  // Ticks precede microtasks, unless a microtask has queued them.
  void resolved.then(() => nextTick(work))
}

export { hasProcessExited, processTag } from './process-tag.ts'
