// Hardware-accelerated checksums from the optional package `@node-rs/crc32`: about twice as fast as zlib's CRC-32, and
// several times as fast as CRC-32C in JavaScript. Callers fall back to those if the package has no build for the
// platform or the runtime does not allow loading it.

/** Continues a CRC (`seed`) with `bytes`. */
type Crc = (bytes: Uint8Array, seed: number) => number

export interface NativeCrc {
  readonly crc32: Crc
  /** CRC-32C, with another polynomial (RFC 3720, B.4); Kafka uses it. */
  readonly crc32c: Crc
}

/** Below this size, the call overhead outweighs the gain over zlib. */
const nativeBytesMin = 512

let loaded: { readonly native: NativeCrc | undefined } | undefined

/**
 * Returns the native implementation, or undefined if the caller should use its fallback for this length. The package is
 * loaded lazily, so short CLI commands never load it.
 */
export function nativeCrcFor(length: number, bytesMin = nativeBytesMin): NativeCrc | undefined {
  if (length < bytesMin) return undefined
  loaded ??= { native: loadVerified(requireAddon) }
  return loaded.native
}

/**
 * Bundlers follow an imported `createRequire`, and fail if the package is missing or because it is native code. They do
 * not follow this one. @throws if the package cannot be resolved from this file, as in most bundles
 */
function requireAddon(): unknown {
  return process.getBuiltinModule('node:module').createRequire(import.meta.url)('@node-rs/crc32')
}

/**
 * Returns the result of `load` if it computes the standard check values. The check is needed because an environment
 * variable can make the package load a different binary.
 */
export function loadVerified(load: () => unknown): NativeCrc | undefined {
  try {
    const native = load() as NativeCrc
    const digits = new TextEncoder().encode('123456789')
    const isCorrect =
      native.crc32(digits, 0) === 0xcbf4_3926 && native.crc32c(digits, 0) === 0xe306_9283
    return isCorrect ? native : undefined
  } catch {
    return undefined
  }
}
