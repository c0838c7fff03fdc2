// Normalizes the byte arrays that callers pass and receive.

import { classTag } from './values.ts'

/** A plain Uint8Array over the same memory. Node's sockets and zlib return Buffers, whose `slice` does not copy. */
export function plainBytes(bytes: Uint8Array): Uint8Array {
  if (bytes.constructor === Uint8Array) return bytes
  return new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.byteLength)
}

/** A zero-copy byte view of an ArrayBuffer or any view of one. Undefined for other values. */
export function bytesOf(value: unknown): Uint8Array | undefined {
  if (value instanceof Uint8Array) return value
  if (ArrayBuffer.isView(value))
    return new Uint8Array(value.buffer, value.byteOffset, value.byteLength)
  const isBuffer = ['ArrayBuffer', 'SharedArrayBuffer'].includes(classTag(value))
  return isBuffer ? new Uint8Array(value as ArrayBuffer) : undefined
}
