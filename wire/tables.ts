// What brokers and clients share about tables and leases (protocol.md 14): limits, reserved names and key ranges.

const kib = 1024

/** Apply decides by most of these, so raising one needs a feature level. */
export const tableLimits = {
  rowKeyBytesMax: kib,
  rowValueBytesMax: 256 * kib,
  /** Per batch, after decompression. */
  tableBatchBytesMax: 1024 * kib,
  tableBatchRecordsMax: 10_000,
  commitWritesMax: 1000,
  /** A check counts the rows that it covers, and at least one. */
  commitCheckedRowsMax: 1000,
  commitTablesMax: 100,
  pageRowsMax: 1000,
  pageBytesMax: 1024 * kib,
  leaseTtlMsMin: 2000,
  leaseTtlMsMax: 3_600_000,
  leasesMax: 100_000,
  /** A principal's scoped tokens together count as a principal of their own. */
  leasesPerPrincipalMax: 25_000,
  leasesPerScopedTokenMax: 1000,
} as const

/** The topic setting that makes a topic a table. It is `true` from the topic's creation, or absent. */
export const tableConfigKey = 'logloom.table'
/** Record header: when the row expires, in decimal Unix milliseconds. */
export const expiresHeader = 'logloom.expires'
/** Record header: the id of the lease that the row ends with. */
export const leaseHeader = 'logloom.lease'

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
