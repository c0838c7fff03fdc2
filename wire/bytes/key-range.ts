// Binary keys in bytewise order, and ranges of them.

/** The keys in `[from, to)`, ordered bytewise. Without `to`, the range has no upper bound. */
export interface KeyRange {
  readonly from: Uint8Array
  readonly to?: Uint8Array | undefined
}

export function compareKeys(a: Uint8Array, b: Uint8Array): number {
  const length = Math.min(a.length, b.length)
  for (let i = 0; i < length; i++) if (a[i] !== b[i]) return (a[i] as number) - (b[i] as number)
  return a.length - b.length
}

/** The next possible key in bytewise order. */
export function keyAfter(key: Uint8Array): Uint8Array {
  const next = new Uint8Array(key.length + 1)
  next.set(key)
  return next
}

/** The range that contains only this key. */
export function rangeOfKey(key: Uint8Array): KeyRange {
  return { from: key, to: keyAfter(key) }
}

/** The keys that start with `prefix`. */
export function rangeOfPrefix(prefix: Uint8Array): KeyRange {
  const last = prefix.findLastIndex(byte => byte < 0xff)
  if (last < 0) return { from: prefix }
  const to = Uint8Array.from(prefix.subarray(0, last + 1))
  to[last] = (to[last] as number) + 1
  return { from: prefix, to }
}

/** The keys that are in both ranges. If there are none, `from` is not below `to`. */
export function intersectRanges(a: KeyRange, b: KeyRange): KeyRange {
  return {
    from: compareKeys(a.from, b.from) > 0 ? a.from : b.from,
    to: a.to === undefined || (b.to !== undefined && compareKeys(b.to, a.to) < 0) ? b.to : a.to,
  }
}

/** A key as a string, for maps and sets. One character per byte keeps the bytewise order. */
export function keyText(key: Uint8Array): string {
  return Reflect.apply(String.fromCharCode, undefined, key) as string
}
