// The formats of docs/reference/proofs.md, written without the broker's code.

import { createHash } from 'node:crypto'

type Field = string | Uint8Array | null

export interface ReferenceRecord {
  readonly timestamp: number
  readonly key?: Field
  readonly value: Field
  readonly headers?: readonly (readonly [string, string | Uint8Array])[]
}

const sha256 = (...parts: readonly Uint8Array[]): Buffer =>
  createHash('sha256').update(Buffer.concat(parts)).digest()

/** MTH of RFC 6962, section 2.1. */
export function referenceRoot(entries: readonly Uint8Array[]): Buffer {
  if (entries.length === 0) return sha256()
  if (entries.length === 1) return sha256(Buffer.of(0), ...entries)
  let k = 1
  while (2 * k < entries.length) k *= 2
  return sha256(Buffer.of(1), referenceRoot(entries.slice(0, k)), referenceRoot(entries.slice(k)))
}

/** Undefined stands for an aborted offset. */
export function referenceEntry(record: ReferenceRecord | undefined): Buffer {
  if (record === undefined) return Buffer.of(0)
  const { timestamp, key = null, value, headers = [] } = record
  const time = Buffer.alloc(8)
  time.writeBigInt64BE(BigInt(timestamp))
  const fields = [key, value, ...headers.flat()].flatMap(field => {
    const [length, bytes] = [Buffer.alloc(4), Buffer.from(field ?? '')]
    length.writeInt32BE(field === null ? -1 : bytes.length)
    return [length, bytes]
  })
  return Buffer.concat([Buffer.of(1), sha256(time, ...fields)])
}
