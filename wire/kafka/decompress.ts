// Decompresses the body of a Kafka batch, with bounded memory and without blocking the event loop for long. The codecs
// are separate modules, so that the SDK can load them on demand.

import { decompress, freeBuffer } from '#platform'
import { WeightedSemaphore } from '../async/weighted-semaphore.ts'
import { corrupt } from '../batches/batch-body.ts'
import { LogloomError } from '../errors.ts'
import { wireLimits } from '../limits.ts'

/** Returns a new buffer of at most `bytesMax` bytes. @throws OutputLimitError, or any error for invalid input */
export type Decompressor = (bytes: Uint8Array, bytesMax: number) => Promise<Uint8Array>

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

export const decompressGzip: Decompressor = (bytes, bytesMax) => decompress('gzip', bytes, bytesMax)

/** Bounds the total memory of decompressed bodies in use. */
const decompressionMemory = new WeightedSemaphore(wireLimits.batchRawBytesMax)
/** Assumed compression ratio. If the output turns out larger, decompression restarts with the full limit. */
const expectedRatio = 8
const smallBytes = 64 << 10
/** Buffers of at least this size are freed eagerly. */
const dropFromBytes = 1 << 20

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
    body = await decompressor(bytes, bytesMax)
  } catch (error) {
    if (error instanceof OutputLimitError || codeOf(error) === 'ERR_BUFFER_TOO_LARGE')
      return limitExceeded
    if (error instanceof LogloomError) throw error
    return corrupt(`the body cannot be decompressed: ${(error as Error).message}`)
  }
  try {
    return await use(body)
  } finally {
    if (body.buffer.byteLength >= dropFromBytes) freeBuffer(body)
  }
}

const codeOf = (error: unknown): unknown => (error as { readonly code?: unknown }).code
