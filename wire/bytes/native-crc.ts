// CRC-32 from the optional package `@node-rs/crc32`, which is several times as fast as zlib's for large inputs
// (docs/internals/dependencies.md). Callers use zlib's if the package is not installed or cannot be loaded.

export interface NativeCrc {
  /** Continues a CRC (`seed`) with `bytes`. */
  readonly crc32: (bytes: Uint8Array, seed: number) => number
}

/** Below this size, the call overhead outweighs the gain over zlib. */
const nativeBytesMin = 512

let loaded: { readonly native: NativeCrc | undefined } | undefined

/**
 * Returns the native implementation, or undefined if the caller should use its fallback for this length. The package is
 * loaded lazily, so short CLI commands never load it.
 */
export function nativeCrcFor(length: number): NativeCrc | undefined {
  if (length < nativeBytesMin) return undefined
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
 * Returns the result of `load` if it computes the standard check value. The check is needed because an environment
 * variable can make the package load a different binary.
 */
export function loadVerified(load: () => unknown): NativeCrc | undefined {
  try {
    const native = load() as NativeCrc
    const digits = new TextEncoder().encode('123456789')
    return native.crc32(digits, 0) === 0xcbf4_3926 ? native : undefined
  } catch {
    return undefined
  }
}
