// The rows of the jobs application. Numbers in keys are big-endian, and values are msgpack maps.
//
//   0, topic id                              → Counters
//   1, topic id, 'c', partition, offset      → Cancellation of a job that is already in the topic
//   1, topic id, 'd', due time, sequence     → Schedule
//   1, topic id, 'i', job id                 → JobRow
//   1, topic id, 'r', first offset           → ResolvedRange, in a topic of failed jobs
//   1, topic id, 's', partition, end offset  → SkippedRange
//   1, topic id, 'x', time, key of a c or i  → nothing: the expiry index
//
// A key below is the part after the topic id.

import type { JobRepeat } from '../../../../wire/jobs.ts'

export type Headers = readonly (readonly [name: string, value: Uint8Array])[]

export type Position = { readonly partition: number; readonly offset: number }

/** The client that added a repeating job. Its ACLs and quota apply to each run. */
export type Owner = {
  readonly name: string
  readonly mechanism: string
  readonly superUser: boolean
  readonly address: string
}

/** A record that waits for its due time. */
export type Schedule = {
  readonly value: Uint8Array
  readonly headers: Headers
  readonly id?: string
  readonly repeat?: JobRepeat
  /** With `repeat`: the first due time, from which intervals are counted. */
  readonly startAt?: number
  readonly owner?: Owner
  /** For a delay that began at a time which may be corrected: the log position and log time of its start. */
  readonly delay?: { readonly ms: number; readonly lsn: number; readonly time: number }
  /** It was due while the job that it replaces was running, so its slot is only the time of the next check. */
  readonly isBlocked?: true
  /** With `maxDelayMs`: when the first of the jobs that it has replaced was added. */
  readonly burstStartedAt?: number
}

/** Identifies a schedule. The sequence orders schedules with the same due time, and changes with the schedule. */
export type Slot = { readonly dueAt: number; readonly sequence: number }

export const rowStates = [
  'scheduled',
  'queued',
  'completed',
  'failed',
  'cancelled',
  'discarded',
] as const

/** A job with an id. The share group knows whether a `queued` one is waiting or running. */
export type JobRow = {
  readonly state: (typeof rowStates)[number]
  /** How long the row is kept after the job has finished. */
  readonly keepMs: number
  /** While it is scheduled. */
  readonly slot?: Slot
  readonly repeats?: true
  /** A record that the id's next one must not overlap: a replaced job that runs or is kept, or the last run. */
  readonly previous?: Position
  /** While it is queued. */
  readonly position?: Position
  /** While it is queued: that of its schedule. */
  readonly burstStartedAt?: number
  readonly isStarted?: true
  /** While it is failed: the offset of its dead letter. */
  readonly failedOffset?: number
  /** While it is failed, with `storesFailedRecord`: its record in the queue. */
  readonly failedRecord?: Position
  readonly finishedAt?: number
  /** When the row is deleted, unless the job is still unfinished. Absent while it is scheduled. */
  readonly expiresAt?: number
  /** Replaces `expiresAt` while it is queued, with `keepsQueuedJobs`. It is not indexed: see `sweepDropped`. */
  readonly keptUntil?: number
  readonly progress?: string
  readonly result?: string
  readonly error?: string
}

export type Cancellation = Position & {
  readonly expiresAt: number
  /** The record was locked, so only its further attempts are cancelled. */
  readonly wasRunning?: true
}

/** Failed jobs that were retried or discarded, up to the exclusive offset `to`. */
export type ResolvedRange = { readonly from: number; readonly to: number }

/** Records that no worker may get, up to the exclusive offset `to`. */
export type SkippedRange = {
  readonly partition: number
  readonly from: number
  readonly to: number
}

export type Counters = {
  /** Without the skipped ranges, which retention bounds. */
  bytes: number
  scheduled: number
  cancelled: number
  /** The cancellations with `wasRunning`. */
  cancelledRunning?: number
  /** The number of offsets in the resolved ranges. */
  resolved: number
  nextSequence: number
  /** `nextSequence` at the last jump of the clock. */
  sequenceAtJump?: number
  /** The rows with `keptUntil`. */
  unindexed?: number
  /** The number of skipped ranges. */
  skipped?: number
}

export const sections = {
  cancelled: 0x63,
  due: 0x64,
  ids: 0x69,
  resolved: 0x72,
  skipped: 0x73,
  expiry: 0x78,
} as const

/** Six bytes hold any time in ms, and any sequence. An offset may need all 53 bits. */
const numberBytes = 6

export const sectionKey = (section: number): Buffer => Buffer.of(section)

export const idKey = (id: string): Buffer => Buffer.from(String.fromCharCode(sections.ids) + id)

/** {@link idKey} in Latin-1, which for most ids needs no encoding. */
export const idText = (id: string): string =>
  /^[ -~]*$/.test(id) ? String.fromCharCode(sections.ids) + id : idKey(id).toString('latin1')

export function dueKey({ dueAt, sequence }: Slot): Buffer {
  const key = Buffer.alloc(1 + 2 * numberBytes, sections.due)
  key.writeUIntBE(dueAt, 1, numberBytes)
  key.writeUIntBE(sequence, 1 + numberBytes, numberBytes)
  return key
}

export function parseDueKey(key: Buffer): Slot {
  return { dueAt: timeOfKey(key), sequence: key.readUIntBE(1 + numberBytes, numberBytes) }
}

export const cancellationKey = ({ partition, offset }: Position): Buffer =>
  offsetKey(sections.cancelled, partition, offset)

export const skippedKey = (partition: number, to: number): Buffer =>
  offsetKey(sections.skipped, partition, to)

function offsetKey(section: number, partition: number, offset: number): Buffer {
  const key = Buffer.alloc(13, section)
  key.writeUInt32BE(partition, 1)
  key.writeBigUInt64BE(BigInt(offset), 5)
  return key
}

export function resolvedKey(from: number): Buffer {
  const key = Buffer.alloc(9, sections.resolved)
  key.writeBigUInt64BE(BigInt(from), 1)
  return key
}

/** The start of the keys in the expiry index that have this time. */
export function expiryKey(time: number): Buffer {
  const key = Buffer.allocUnsafe(1 + numberBytes)
  key[0] = sections.expiry
  key.writeUIntBE(time, 1, numberBytes)
  return key
}

export const expiringRowKey = (key: Buffer): Buffer => key.subarray(1 + numberBytes)

/** The time in a due key or an expiry key. */
export const timeOfKey = (key: Buffer): number => key.readUIntBE(1, numberBytes)

export function recordBytes({ value, headers }: Pick<Schedule, 'value' | 'headers'>): number {
  return headers.reduce((sum, [name, bytes]) => sum + name.length + bytes.length, value.length)
}

/** When a blocked schedule is checked again. All use the same times, so that they share a command. */
export const nextCheckAt = (now: number): number => (Math.floor(now / 1000) + 1) * 1000

export function isAt(record: Position | undefined, { partition, offset }: Position): boolean {
  return record?.partition === partition && record.offset === offset
}

/** The row of an unfinished job is checked this often, in case the job has left the queue without a worker. */
export const recheckMs = 3_600_000
