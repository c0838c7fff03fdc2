// Decompresses the body of a Kafka batch, with bounded memory and without blocking the event loop for long. The codecs
// are separate modules, so that the SDK can load them on demand.

import { decompress, decompressSync, freeBuffer } from '#platform'
import { runSliced } from '../async/time-slice.ts'
import { WeightedSemaphore } from '../async/weighted-semaphore.ts'
import { corrupt, syncBodyBytesMax } from '../batches/batch-body.ts'
import { LogloomError } from '../errors.ts'
import { wireLimits } from '../limits.ts'

/** Both return a new buffer of at most `bytesMax` bytes. @throws OutputLimitError, or any error for invalid input */
export interface Decompressor {
  readonly run: (bytes: Uint8Array, bytesMax: number) => Promise<Uint8Array>
  /** Returns undefined if the runtime cannot do it synchronously, or if it would take too long. */
  readonly runSync: (bytes: Uint8Array, bytesMax: number) => Uint8Array | undefined
}

export class OutputLimitError extends Error {
  override readonly name = 'OutputLimitError'
}

/** The largest allowed output, and a function that throws the error for a larger one. */
export interface OutputLimit {
  readonly bytesMax: number
  readonly exceeded: () => never
}

const rawLimit: OutputLimit = {
  bytesMax: wireLimits.batchRawBytesMax,
  exceeded: () => corrupt(`it decompresses to more than ${wireLimits.batchRawBytesMax} bytes`),
}

/** A codec that the runtime has. */
export function platformDecompressor(codec: 'gzip' | 'zstd'): Decompressor {
  return {
    run: (bytes, bytesMax) => decompress(codec, bytes, bytesMax),
    runSync: (bytes, bytesMax) =>
      decompressSync?.(codec, bytes, bytesMax, Math.min(expectedRatio * bytes.length, bytesMax)),
  }
}

/** Enough for `syncBodyBytesMax` of text. A body can have many steps that produce no output. */
const syncStepsMax = 64

/** A codec that is implemented in JavaScript, as a generator of short steps. */
export function stepDecompressor(
  stepsOf: (bytes: Uint8Array, bytesMax: number) => Generator<void, Uint8Array>,
): Decompressor {
  return {
    run: (bytes, bytesMax) => runSliced(stepsOf(bytes, bytesMax)),
    runSync: (bytes, bytesMax) => {
      const steps = stepsOf(bytes, bytesMax)
      for (let i = 0; i < syncStepsMax; i++) {
        const step = steps.next()
        if (step.done === true) return step.value
      }
      return undefined
    },
  }
}

export const gzipDecompressor: Decompressor = /* @__PURE__ */ platformDecompressor('gzip')

/** Bounds the total memory of decompressed bodies in use. */
const decompressionMemory = new WeightedSemaphore(wireLimits.batchRawBytesMax)
/** Assumed compression ratio. If the output turns out larger, decompression restarts with the full limit. */
const expectedRatio = 8
const smallBytes = 64 << 10
/** Buffers of at least this size are freed eagerly. */
const dropFromBytes = 1 << 20

/** The decompressed `bytes`, or undefined if they need {@link withOutput}. @throws BATCH_CORRUPT */
export function smallOutput(decompressor: Decompressor, bytes: Uint8Array): Uint8Array | undefined {
  // The work would probably be wasted.
  if (expectedRatio * bytes.length > syncBodyBytesMax) return undefined
  try {
    return decompressor.runSync(bytes, syncBodyBytesMax)
  } catch (error) {
    throwUnlessOverLimit(error)
    return undefined
  }
}

/**
 * Calls `use` with the decompressed `bytes`, which are valid only until its promise settles.
 * @throws BATCH_CORRUPT, the error of `limit` if the output exceeds it, and any error from `use`
 */
export async function withOutput<T>(
  decompressor: Decompressor,
  bytes: Uint8Array,
  use: (body: Uint8Array) => Promise<T>,
  { bytesMax: limit, exceeded }: OutputLimit = rawLimit,
): Promise<T> {
  const attempt = (bytesMax: number): Promise<T | typeof limitExceeded> =>
    decompressionMemory.run(bytesMax, () => tryDecompress(decompressor, bytes, bytesMax, use))
  const first = await attempt(Math.min(expectedRatio * bytes.length + smallBytes, limit))
  if (first !== limitExceeded) return first
  const second = await attempt(limit)
  return second === limitExceeded ? exceeded() : second
}

const limitExceeded = Symbol('output limit exceeded')

async function tryDecompress<T>(
  decompressor: Decompressor,
  bytes: Uint8Array,
  bytesMax: number,
  use: (body: Uint8Array) => Promise<T>,
): Promise<T | typeof limitExceeded> {
  let body: Uint8Array
  try {
    body = await decompressor.run(bytes, bytesMax)
  } catch (error) {
    throwUnlessOverLimit(error)
    return limitExceeded
  }
  try {
    return await use(body)
  } finally {
    if (body.buffer.byteLength >= dropFromBytes) freeBuffer(body)
  }
}

function throwUnlessOverLimit(error: unknown): void {
  if (error instanceof OutputLimitError || codeOf(error) === 'ERR_BUFFER_TOO_LARGE') return
  if (error instanceof LogloomError) throw error
  corrupt(`the body cannot be decompressed: ${(error as Error).message}`)
}

const codeOf = (error: unknown): unknown => (error as { readonly code?: unknown }).code
