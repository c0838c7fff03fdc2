// What brokers and clients share about tables and leases (protocol.md 14): limits, reserved names and key ranges.

export {
  compareKeys,
  intersectRanges,
  type KeyRange,
  keyAfter,
  keyText,
  rangeOfKey,
  rangeOfPrefix,
} from './bytes/key-range.ts'

/** Apply decides by most of these, so raising one needs a feature level. */
export const tableLimits = {
  rowKeyBytesMax: 1024,
  rowValueBytesMax: 262_144 as number,
  /** Per batch, after decompression. */
  tableBatchBytesMax: 1_048_576 as number,
  tableBatchRecordsMax: 10_000,
  commitWritesMax: 1000,
  /** A check counts the rows that it covers, and at least one. */
  commitCheckedRowsMax: 1000,
  commitTablesMax: 100,
  pageRowsMax: 1000,
  pageBytesMax: 1_048_576 as number,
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
