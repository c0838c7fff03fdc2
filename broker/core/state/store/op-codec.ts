// Encodes store operations, for the commit journal, the change log and checkpoint data files. Each operation is:
//
//   0 u8 type  1 u32 key length  5 u32 length of the second part  9 key  .. second part
//
// The second part is the value of a put, or the last key of a range.

import { getU32, putU32 } from '../../../../wire/bytes/u64.ts'
import type { StoreOp } from './store.ts'

const types = ['put', 'delete', 'deleteRange'] as const
const opHeaderBytes = 9
const noBytes = new Uint8Array()

export function encodeOps(ops: readonly StoreOp[]): Uint8Array {
  const bytes = new Uint8Array(ops.reduce((sum, op) => sum + encodedSizeOf(op), 0))
  let at = 0
  for (const op of ops) {
    const [key, second] = partsOf(op)
    bytes[at] = types.indexOf(op.type)
    putU32(bytes, at + 1, key.length)
    putU32(bytes, at + 5, second.length)
    bytes.set(key, at + opHeaderBytes)
    bytes.set(second, at + opHeaderBytes + key.length)
    at += opHeaderBytes + key.length + second.length
  }
  return bytes
}

/** The operations are views of `bytes`. Undefined if they are malformed or in a newer format. */
export function decodeOps(bytes: Uint8Array): readonly StoreOp[] | undefined {
  const ops: StoreOp[] = []
  for (let at = 0; at < bytes.length; ) {
    const type = types[bytes[at] as number]
    const keyAt = at + opHeaderBytes
    const secondAt = keyAt + getU32(bytes, at + 1)
    at = secondAt + getU32(bytes, at + 5)
    if (type === undefined || at > bytes.length) return undefined
    const key = bytes.subarray(keyAt, secondAt)
    if (type === 'delete') ops.push({ type, key })
    else if (type === 'put') ops.push({ type, key, value: bytes.subarray(secondAt, at) })
    else ops.push({ type, low: key, high: bytes.subarray(secondAt, at) })
  }
  return ops
}

export function encodedSizeOf(op: StoreOp): number {
  const [key, second] = partsOf(op)
  return opHeaderBytes + key.length + second.length
}

function partsOf(op: StoreOp): readonly [key: Uint8Array, second: Uint8Array] {
  if (op.type === 'deleteRange') return [op.low, op.high]
  return [op.key, op.type === 'put' ? op.value : noBytes]
}
