// Runs a decoder in the test's own process.

import {
  type CompiledSchema,
  JsonWriter,
} from '../../../../../broker/core/schemas/worker/json-writer.ts'

export function toJson(
  { decode }: CompiledSchema,
  payload: Uint8Array | readonly number[],
): string {
  const out = new JsonWriter()
  decode(Buffer.from(payload), out)
  return out.toString()
}

/** A zigzag varint. */
export function long(value: bigint | number): number[] {
  const bytes: number[] = []
  let rest = BigInt.asUintN(64, (BigInt(value) << 1n) ^ (BigInt(value) >> 63n))
  for (; rest >= 128n; rest >>= 7n) bytes.push(Number(rest & 127n) | 128)
  return [...bytes, Number(rest)]
}
