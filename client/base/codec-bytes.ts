// The bytes that a custom codec deserializes. They are a Buffer in Node, because its libraries often demand one.

import { bufferView } from '../../wire/index.ts'

/** A `Buffer` if Node's types are present. Its `slice` copies, like that of a `Uint8Array`. */
export type CodecBytes = typeof globalThis extends {
  Buffer: { isBuffer(value: unknown): value is infer B extends Uint8Array }
}
  ? B
  : Uint8Array

type Deserialize<T> = (bytes: Uint8Array) => T

/** React's hooks share a subscription if its `deserialize` is the same function. */
const wrappers = /* @__PURE__ */ new WeakMap<object, Deserialize<unknown>>()

/** Wraps `deserialize` so that it gets such bytes, without a copy. */
export function withCodecBytes<T>(deserialize: (bytes: CodecBytes) => T): Deserialize<T> {
  const wrapper =
    wrappers.get(deserialize) ?? (bytes => deserialize(bufferView(bytes) as CodecBytes))
  wrappers.set(deserialize, wrapper)
  return wrapper as Deserialize<T>
}
