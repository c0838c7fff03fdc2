// Reads and writes safe integers as big-endian u64 without BigInt. Creating a DataView moves a small array's storage
// off the heap, which costs more than encoding a row, so code that writes many rows should use the Uint8Array variants.

export function setU64(view: DataView, at: number, value: number): void {
  view.setUint32(at, Math.floor(value / 2 ** 32))
  view.setUint32(at + 4, value >>> 0)
}

/** The value MUST be a safe integer. */
export function getU64(view: DataView, at: number): number {
  return view.getUint32(at) * 2 ** 32 + view.getUint32(at + 4)
}

/** Like {@link getU64}, without a DataView: for many small rows. */
export function readU64(bytes: Uint8Array, at: number): number {
  return getU32(bytes, at) * 2 ** 32 + getU32(bytes, at + 4)
}

export function getU32(bytes: Uint8Array, at: number): number {
  const high = ((bytes[at] as number) << 8) | (bytes[at + 1] as number)
  return high * 2 ** 16 + (((bytes[at + 2] as number) << 8) | (bytes[at + 3] as number))
}

export function getI32(bytes: Uint8Array, at: number): number {
  const high = ((bytes[at] as number) << 24) | ((bytes[at + 1] as number) << 16)
  return high | ((bytes[at + 2] as number) << 8) | (bytes[at + 3] as number)
}

/** Exact up to 2^53 in either direction. */
export function readI64(bytes: Uint8Array, at: number): number {
  return getI32(bytes, at) * 2 ** 32 + getU32(bytes, at + 4)
}

export function putU64(bytes: Uint8Array, at: number, value: number): void {
  putU32(bytes, at, Math.floor(value / 2 ** 32))
  putU32(bytes, at + 4, value)
}

/** Writes the lowest 32 bits of a safe integer. */
export function putU32(bytes: Uint8Array, at: number, value: number): void {
  bytes[at] = value >>> 24
  bytes[at + 1] = value >>> 16
  bytes[at + 2] = value >>> 8
  bytes[at + 3] = value
}
