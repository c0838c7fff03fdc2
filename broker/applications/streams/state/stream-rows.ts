// The rows of the streams application. Snapshots do not include them.
//
//   0, topic                     → the stream's deadline, creator, lease and number of writers
//   1, deadline, topic           → nothing: the streams in the order in which they expire
//   2, topic, 0, minute, writer  → nothing: the writers by the time of their last append, so that no command scans them
//   2, topic, writer             → the writer's last append
//   3, lease, 0, topic           → nothing: the open streams that are attached to a lease
//   4, lease                     → nothing: the leases that have expired, and still have streams
//
// topic, minute: u32; deadline: u64; writer: base64url; lease: printable ASCII.

import { getU32, putU32, putU64 } from '../../../../wire/bytes/u64.ts'
import { packFrame } from '../../../../wire/frames/frame.ts'
import { streamLimits } from '../../../../wire/streams.ts'
import { latin1Of } from '../../../core/batches/latin1.ts'
import type { Rows } from '../../../core/state/application.ts'
import { unpackTrusted } from '../../../core/state/trusted-frame.ts'

export type StreamRow = {
  /** Unix time in ms; null if it never expires. */
  readonly deadline: number | null
  /** After a jump of the clock, the stream is hidden from `deadline` on, and deleted only at this time. */
  readonly heldUntil?: number | null
  readonly creator: string | null
  readonly writers: number
  /** It came from a snapshot, and `deadline` is only when to start its TTL. */
  readonly isRestored: boolean
  /** That of the writer that pipes into it, while it is open. */
  readonly lease?: string | null
}

export type WriterRow = {
  readonly epoch: number
  readonly sequence: number
  readonly offset: number
  /** Log time. */
  readonly time: number
}

const noRow: StreamRow = { deadline: null, creator: null, writers: 0, isRestored: false }
const noValue = new Uint8Array()
const ageKeyIdAt = 10

export class StreamRows {
  private readonly rows: Rows

  constructor(rows: Rows) {
    this.rows = rows
  }

  get(topicId: number): StreamRow {
    const row = this.rows.get(topicKey(0, topicId))
    return row === undefined ? noRow : (unpackTrusted(row) as StreamRow)
  }

  update(topicId: number, change: Partial<StreamRow>): void {
    const before = this.get(topicId)
    const released = 'deadline' in change && 'heldUntil' in before && { heldUntil: null }
    const after = { ...before, ...released, ...change }
    this.rows.put(topicKey(0, topicId), packFrame(after))
    if (after.lease !== before.lease) {
      if (before.lease) this.rows.delete(attachmentKey(before.lease, topicId))
      if (after.lease) this.rows.put(attachmentKey(after.lease, topicId), noValue)
    }
    const [from, to] = [before.heldUntil ?? before.deadline, after.heldUntil ?? after.deadline]
    if (to === from) return
    if (from !== null) this.rows.delete(deadlineKey(from, topicId))
    if (to !== null) this.rows.put(deadlineKey(to, topicId), noValue)
  }

  /** The stream must have no lease. */
  delete(topicId: number, { deadline, heldUntil, writers } = this.get(topicId)): void {
    this.rows.delete(topicKey(0, topicId))
    if (deadline !== null) this.rows.delete(deadlineKey(heldUntil ?? deadline, topicId))
    if (writers > 0) this.rows.deleteRange(writerRange(topicId))
  }

  /** The ids of the streams whose deadline is `time` or earlier, earliest first. */
  due(time: number, limit: number): readonly number[] {
    return this.rows
      .range({ from: deadlineKey(0, 0), to: deadlineKey(Math.floor(time) + 1, 0), limit })
      .map(([key]) => getU32(key, 9))
  }

  /** The ids of the first streams with this lease. */
  attachedTo(lease: string, limit: number): readonly number[] {
    return this.rows
      .range({ from: attachmentKey(lease, 0), to: Buffer.from(`\x03${lease}\x01\0`), limit })
      .map(([key]) => getU32(key, key.length - 4))
  }

  /** A lease that has expired, and still has streams. */
  firstExpiredLease(): string | undefined {
    const [[key] = []] = this.rows.range({
      from: expiredKey(''),
      to: Uint8Array.of(5, 0),
      limit: 1,
    })
    return key && latin1Of(key.subarray(1))
  }

  setExpired(lease: string, isExpired: boolean): void {
    if (isExpired) this.rows.put(expiredKey(lease), noValue)
    else if (this.rows.get(expiredKey(lease)) !== undefined) this.rows.delete(expiredKey(lease))
  }

  writer(topicId: number, id: string): WriterRow | undefined {
    const row = this.rows.get(topicKey(2, topicId, id))
    return row && (unpackTrusted(row) as WriterRow)
  }

  /** `last` is the row that it replaces. */
  putWriter(topicId: number, id: string, row: WriterRow, last: WriterRow | undefined): void {
    this.rows.put(topicKey(2, topicId, id), packFrame(row))
    if (last !== undefined && minuteOf(last) === minuteOf(row)) return
    if (last === undefined) this.update(topicId, { writers: this.get(topicId).writers + 1 })
    else this.rows.delete(ageKey(topicId, id, last))
    this.rows.put(ageKey(topicId, id, row), noValue)
  }

  deleteWriter(topicId: number, id: string): void {
    this.rows.delete(ageKey(topicId, id, this.writer(topicId, id) as WriterRow))
    this.rows.delete(topicKey(2, topicId, id))
    this.update(topicId, { writers: this.get(topicId).writers - 1 })
  }

  /** The id of a writer that may be forgotten at log time `time`. It may miss one for up to a minute. */
  idleWriter(topicId: number, time: number): string | undefined {
    const [[key] = []] = this.rows.range({ ...writerRange(topicId), limit: 1 })
    if (key === undefined) return undefined
    const id = latin1Of(key.subarray(ageKeyIdAt))
    const idleMs = time - (this.writer(topicId, id) as WriterRow).time
    return idleMs >= streamLimits.streamWriterIdleMs ? id : undefined
  }
}

function topicKey(kind: number, topicId: number, suffix = ''): Uint8Array {
  const key = Buffer.allocUnsafe(5 + suffix.length)
  key[0] = kind
  putU32(key, 1, topicId)
  key.write(suffix, 5, 'latin1')
  return key
}

function attachmentKey(lease: string, topicId: number): Uint8Array {
  const key = Buffer.from(`\x03${lease}\0\0\0\0\0`)
  putU32(key, key.length - 4, topicId)
  return key
}

const expiredKey = (lease: string): Uint8Array => Buffer.from(`\x04${lease}`)

const minuteOf = ({ time }: WriterRow): number => Math.floor(time / 60_000)

function ageKey(topicId: number, id: string, row: WriterRow): Uint8Array {
  const key = topicKey(2, topicId, `\0\0\0\0\0${id}`)
  putU32(key, 6, minuteOf(row))
  return key
}

function deadlineKey(deadline: number, topicId: number): Uint8Array {
  const key = Buffer.allocUnsafe(13)
  key[0] = 1
  putU64(key, 1, deadline)
  putU32(key, 9, topicId)
  return key
}

/** A bound that ends in 0 is stored as it is. Any other would be padded to the length of the longest key. */
const writerRange = (topicId: number) => ({
  from: topicKey(2, topicId),
  to: topicKey(2, topicId, '\x7f\0'),
})
