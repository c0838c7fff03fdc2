// The implementation of `#platform` for the edge runtime of Next.js: the browser's, with gunzip in JavaScript. That
// runtime's compression streams are stubs that throw, so `compress` fails and producers send batches uncompressed.

import { decompress as decompressInBrowser } from './platform.browser.ts'

export * from './platform.browser.ts'

/** Decompresses `bytes`; rejects if the result would exceed `bytesMax`. */
export async function decompress(
  codec: 'gzip' | 'zstd',
  bytes: Uint8Array,
  bytesMax: number,
): Promise<Uint8Array> {
  if (codec !== 'gzip') return decompressInBrowser(codec, bytes, bytesMax)
  // A static import would be a cycle, because the decoder uses `#platform`.
  const { gunzip } = await import('../kafka/gunzip.ts')
  return gunzip(bytes, bytesMax)
}

/** Like `decompress`, yielding a single chunk. */
export async function* decompressChunks(
  codec: 'gzip' | 'zstd',
  bytes: Uint8Array,
  bytesMax: number,
): AsyncGenerator<Uint8Array, void> {
  yield await decompress(codec, bytes, bytesMax)
}
