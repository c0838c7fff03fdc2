// One watch (protocol.md 14.4): the pages of a snapshot, then every change since the first page.
//
//   offsets      next              queueFrom             the table's end
//     … sent ─────┼── from the log ────┼──── from the queue ────┤
//
// Pages are read at different moments. Replaying all changes from the first page's end repairs that: once the last
// page's end is reached, each key has its value of that moment. Only pushes that complete a state of the table have a
// position. A watcher that cannot push drops its queue, and starts over if the log no longer has all changes.

import { LogloomError } from '../../../../wire/errors.ts'
import type { WireRow } from '../../../../wire/table-rows.ts'
import { type KeyRange, keyAfter, rangeOfPrefix } from '../../../../wire/tables.ts'
import { deferRequest } from '../../../core/load/request-scheduler.ts'
import { deletionWaitMs } from '../../../core/state/time/clock-wait.ts'
import { isStep } from '../../../core/state/time/corrections.ts'
import type { PartitionState, TopicState } from '../../../core/state/topics/topics.ts'
import type { PushScheduler, PushSource } from '../../../gateway/push-scheduler.ts'
import type { Call, Caller } from '../../../service/caller.ts'
import { toClientError } from '../../../service/request-pipeline.ts'
import { hasMissedJump, isHeld } from '../held-rows.ts'
import { lookup } from '../lookup.ts'
import { requireRows } from '../permissions.ts'
import { tableState } from '../state/table-machine.ts'
import { type Change, sizeOf } from './change.ts'
import { changesOf } from './history.ts'
import type { KeySelector } from './key-index.ts'
import { watchLockHolder } from './lock-holder.ts'
import { positionOf } from './position.ts'
import type { ChangeListener, Watchers } from './watchers.ts'

/** Queue limits: for the changes of one event loop iteration or one read, and while the watcher cannot push. */
const queueBytesMax = 2 << 20
const stalledQueueBytesMax = 16 << 10
/** The least time between two snapshots because of expiry, and what each row adds to it. */
const reloadIntervalMs = 1000
const reloadMsPerRow = 0.1
/** A smaller replay is never replaced by a snapshot. */
const replayBytesMin = 16 << 10

export interface Push {
  /** The changes from here on start from no rows. */
  readonly reset: boolean
  readonly changes: readonly Change[]
  readonly position: string | undefined
  readonly warning?: string
}

export interface WatcherOptions {
  readonly id: number
  readonly topic: TopicState
  readonly keys: KeySelector
  /** The offset to resume from. Default: start with a snapshot. */
  readonly from: number | undefined
  /** Starts only when the key has no row, and after the key's earlier such watches (wait-queues.ts). */
  readonly isQueued?: boolean
  /** While it is queued, it gets a warning if the lock's holder has stopped renewing its lease. */
  readonly notify?: boolean
  /** The size of the client's last snapshot. If set, a new snapshot replaces a replay that would be larger. */
  readonly snapshotBytes?: number | undefined
  readonly credit: number
  readonly caller: Caller
  readonly scheduler: PushScheduler
  /** @returns the credit that it used */
  readonly send: (push: Push) => number
  readonly onError: (error: LogloomError) => void
}

/** The key, or the range of the prefix. */
export function rowsOf({ bytes, isPrefix }: KeySelector): Uint8Array | KeyRange {
  return isPrefix ? rangeOfPrefix(bytes) : bytes
}

export class Watcher implements PushSource, ChangeListener {
  readonly id: number
  private readonly watchers: Watchers
  private readonly options: WatcherOptions
  private readonly partition: PartitionState
  private readonly rows: Uint8Array | KeyRange
  private readonly stopListening: () => void
  private credit: number
  /** The part of the snapshot that is not sent yet. It is `rows` itself before the first page. */
  private unsent: Uint8Array | KeyRange | undefined
  /** The table's end at the last page. */
  private snapshotEnd = 0
  private snapshotBytes: number
  /** The changes read from the log since the last snapshot, or since the watcher was at the tail. */
  private replayedBytes = 0
  private next: number
  /** The log entry that `next` may be in the middle of. */
  private openLsn: number | undefined
  /** The offset in the last position sent. */
  private reported: number | undefined
  /** Whether the next position must be sent even without changes. */
  private owesPosition = true
  private queue: Change[] = []
  private queuedBytes = 0
  /** Undefined from an overflow until the watcher can push again. */
  private queueFrom: number | undefined
  /** The changes that the quota has kept out of the last push. */
  private rest: Pick<Push, 'changes' | 'position'> | undefined
  /** The earliest expiry time in the snapshot, and its number of rows. */
  private snapshot = { expiresAt: Infinity, rows: 0 }
  private readonly stopWarnings: (() => void) | undefined
  private cancelReload: (() => void) | undefined
  private readonly leaveQueue: (() => void) | undefined
  /** The position of the last jump of the clock that this watcher knows of. */
  private jumpLsn: number | undefined
  /** Rows may have expired or returned without a record, so a snapshot follows the changes. */
  private owesSnapshot: boolean
  private isQueued: boolean
  private isReading = false
  private isEnded = false

  constructor(watchers: Watchers, options: WatcherOptions) {
    const { id, topic, keys, credit, scheduler, isQueued = false } = options
    const { broker } = watchers.context
    // The log of a read-only broker has no deletes for the rows that have expired since.
    const mayMissExpiry =
      broker.isReadOnly && broker.machineOf(tableState).stats(topic.id).expiring > 0
    const from = mayMissExpiry || isQueued ? undefined : options.from
    this.id = id
    this.watchers = watchers
    this.options = options
    this.partition = topic.partitions[0] as PartitionState
    this.rows = rowsOf(keys)
    this.credit = credit
    this.unsent = from === undefined ? this.rows : undefined
    this.next = from ?? 0
    this.jumpLsn = this.lastJumpLsn
    this.owesSnapshot =
      from !== undefined && this.hasExpiringRows && hasMissedJump(broker, topic.id, from)
    this.snapshotBytes = options.snapshotBytes ?? 0
    this.stopListening = watchers.add(topic.id, keys, this)
    this.isQueued = isQueued
    const start = (): void => {
      this.isQueued = false
      scheduler.pumpSoon(this)
    }
    if (isQueued) this.leaveQueue = watchers.waitQueues.add(topic.id, keys.bytes, start)
    else start()
    if (!isQueued || options.notify !== true) return
    this.stopWarnings = watchLockHolder(
      watchers.context,
      topic,
      keys.bytes,
      options.caller,
      warning =>
        this.guard(() => {
          if (this.credit > 0)
            this.credit -= options.send({ reset: false, changes: [], position: undefined, warning })
        }),
    )
  }

  get isAtTail(): boolean {
    return this.unsent === undefined && this.queueFrom !== undefined && this.next >= this.queueFrom
  }

  onChange(change: Change): void {
    if (this.queueFrom === undefined) return
    // After an overflow, the log need not be read from before the first matching change.
    if (this.queue.length === 0 && this.isAtTail) this.next = change.row.revision
    this.queue.push(change)
    this.queuedBytes += sizeOf(change)
    this.boundQueue()
    if (this.queue.length <= 1) this.options.scheduler.pumpSoon(this)
  }

  reportProgress(): void {
    this.owesSnapshot ||= this.jumpLsn !== this.lastJumpLsn && this.hasExpiringRows
    this.jumpLsn = this.lastJumpLsn
    this.owesPosition ||= this.owesSnapshot || this.reported !== this.partition.next
    this.reauthorize()
    if (this.owesPosition) this.options.scheduler.pumpSoon(this)
  }

  addCredit(bytes: number): void {
    this.credit = Math.min(this.credit + bytes, this.watchers.context.settings.creditBytesMax)
    this.options.scheduler.pumpSoon(this)
  }

  reauthorize(): void {
    this.guard(() => {})
  }

  end(): void {
    this.isEnded = true
    this.stopListening()
    this.leaveQueue?.()
    this.stopWarnings?.()
    this.cancelReload?.()
  }

  pump(): void {
    if (this.isQueued) return
    this.boundQueue()
    const isIdle =
      this.isAtTail && this.queue.length === 0 && !this.owesPosition && !this.owesSnapshot
    if (this.isReading || (isIdle && this.rest === undefined) || this.credit <= 0) return
    this.guard(() => {
      if (!this.mayPush) {
        this.options.scheduler.pumpLater(this)
        return
      }
      if (this.rest !== undefined) {
        const bytes = this.push({ ...this.rest, reset: false })
        this.watchers.context.stats.fetched(this.options.topic.name, 0, bytes)
        this.options.scheduler.pumpSoon(this)
        return
      }
      // Queueing starts before the reads do, or a watcher of a busy table would never reach the end of the log.
      this.queueFrom ??= this.partition.next
      if (this.isAtTail) this.sendQueue()
      else this.readSoon()
    })
  }

  private sendQueue(): void {
    this.replayedBytes = 0
    this.sendChanges(this.takeQueue(), this.partition.next, true)
    if (!this.owesSnapshot) return
    this.owesSnapshot = false
    this.unsent = this.rows
    this.options.scheduler.pumpSoon(this)
  }

  private get lastJumpLsn(): number | undefined {
    return this.watchers.context.broker.clockGuard.corrections.all.findLast(isStep)?.lsn
  }

  private get hasExpiringRows(): boolean {
    return (
      this.watchers.context.broker.machineOf(tableState).stats(this.options.topic.id).expiring > 0
    )
  }

  private get mayPush(): boolean {
    return this.credit > 0 && this.options.scheduler.mayPush(this)
  }

  private boundQueue(): void {
    const bytes = this.queuedBytes
    if (bytes <= stalledQueueBytesMax || (bytes <= queueBytesMax && this.mayPush)) return
    this.takeQueue()
    this.queueFrom = undefined
  }

  private takeQueue(): readonly Change[] {
    this.queuedBytes = 0
    return this.queue.splice(0)
  }

  /** Reads have low priority, because thousands of watchers may reconnect at once. */
  private readSoon(): void {
    const read = async (): Promise<void> => {
      if (this.isEnded || !this.mayPush) return
      await (this.unsent === undefined ? this.sendFromLog() : this.sendPage(this.unsent))
    }
    const done = (): void => {
      this.isReading = false
      this.options.scheduler.pumpSoon(this)
    }
    this.isReading = true
    deferRequest(() => void read().then(done, (error: unknown) => this.fail(error)))
  }

  private async sendPage(unsent: Uint8Array | KeyRange): Promise<void> {
    const { topic, caller } = this.options
    const keys = unsent instanceof Uint8Array ? { keys: [unsent] } : { range: unsent }
    const request = { table: topic.name, topicId: topic.id, ...keys }
    const call: Call = {
      parkedMs: 0,
      readBytes: 0,
      reservedBytes: 0,
      quota: this.options.scheduler.quota,
    }
    try {
      const { rows, end, more } = await lookup(this.watchers.context, request, caller, call)
      const reset = unsent === this.rows
      const last = more && rows.at(-1)
      if (reset) this.next = end
      this.snapshotEnd = end
      this.unsent = last && { ...keys.range, from: keyAfter(last.key) }
      const isComplete = last === undefined && this.next === end
      const changes = rows.map(row => ({ row }))
      this.snapshotBytes = (reset ? 0 : this.snapshotBytes) + bytesOf(changes)
      this.replayedBytes = 0
      this.guard(() => this.send(changes, isComplete, reset))
      this.reloadAtExpiry(rows, reset)
    } finally {
      caller.output.release(call)
    }
  }

  /** If a row will expire without being deleted, the watch then gets a new snapshot without it. */
  private reloadAtExpiry(page: readonly WireRow[], isFirstPage: boolean): void {
    const { broker, timers } = this.watchers.context
    if (isFirstPage) this.snapshot = { expiresAt: Infinity, rows: 0 }
    const { snapshot } = this
    snapshot.rows += page.length
    const { wait } = broker.clockGuard
    const waitEnd = wait.kind === 'ahead' ? wait.since + deletionWaitMs : 0
    for (const row of page) {
      const { expiresAt: now = Infinity } = row
      if (now >= snapshot.expiresAt) continue
      const isKept =
        broker.isReadOnly ||
        (now < waitEnd && isHeld(broker, this.options.topic.id, row, { now, wait }))
      if (isKept) snapshot.expiresAt = now
    }
    this.cancelReload?.()
    if (this.isEnded || this.unsent !== undefined || snapshot.expiresAt === Infinity) return
    const delayMs = Math.max(
      snapshot.expiresAt - broker.clockGuard.ttlTime,
      reloadIntervalMs + snapshot.rows * reloadMsPerRow,
    )
    this.cancelReload = timers.after(delayMs, () => {
      this.owesSnapshot = true
      this.options.scheduler.pumpSoon(this)
    })
  }

  private async sendFromLog(): Promise<void> {
    const chunk = await this.watchers.history.read(
      this.partition,
      this.next,
      this.options.scheduler,
    )
    // Other watchers of the same chunk may have filled the send buffer.
    if (!this.mayPush) return
    if (chunk === undefined) {
      this.unsent = this.rows
      return
    }
    // A transaction may have several batches, but only one log entry. So stop before an entry that may be incomplete,
    // unless the previous read has already done that: then the entry is larger than a chunk.
    const { isEnd, lastEntry } = chunk
    const isCut = !isEnd && lastEntry.lsn !== this.openLsn
    const to = isCut ? lastEntry.offset : chunk.next
    this.openLsn = lastEntry.lsn
    const changes = changesOf(chunk, this.rows).filter(({ row }) => row.revision < to)
    // The changes that complete a snapshot cannot be skipped.
    if (this.options.snapshotBytes !== undefined && this.next >= this.snapshotEnd) {
      this.replayedBytes += bytesOf(changes.filter(({ row }) => row.revision >= this.next))
      if (this.replayedBytes > Math.max(this.snapshotBytes, replayBytesMin)) {
        this.unsent = this.rows
        return
      }
    }
    this.guard(() => this.sendChanges(changes, to, (isEnd || isCut) && to >= this.snapshotEnd))
  }

  private sendChanges(candidates: readonly Change[], to: number, isComplete: boolean): void {
    const changes = candidates.filter(({ row }) => row.revision >= this.next)
    this.next = to
    if (changes.length === 0 && !(isComplete && this.owesPosition)) return
    const bytes = this.send(changes, isComplete, false)
    this.watchers.context.stats.fetched(this.options.topic.name, changes.length, bytes)
  }

  private send(changes: readonly Change[], isComplete: boolean, reset: boolean): number {
    const { topic } = this.options
    if (isComplete) this.reported = this.next
    this.owesPosition = !isComplete
    const position = isComplete
      ? positionOf(this.watchers.context.broker, topic, this.next)
      : undefined
    return this.push({ reset, changes, position })
  }

  private push(all: Push): number {
    const { scheduler, send } = this.options
    const { changes, position } = all
    const count = countWithin(changes, scheduler.quota?.bytesMax)
    this.rest = count < changes.length ? { changes: changes.slice(count), position } : undefined
    if (this.rest !== undefined) scheduler.pumpSoon(this)
    const bytes = send(
      this.rest ? { ...all, changes: changes.slice(0, count), position: undefined } : all,
    )
    this.credit -= bytes
    return bytes
  }

  /** Runs `work` if the table still exists and may be read, and ends the watch on any error. */
  private guard(work: () => void): void {
    if (this.isEnded) return
    const { topic, caller } = this.options
    try {
      requireRows(caller.access, topic.name, this.rows, 'read')
      if (this.watchers.context.broker.topicById(topic.id) === undefined)
        throw new LogloomError('UNKNOWN_TOPIC', `table ${topic.name} was deleted`, {
          topic: topic.name,
        })
      work()
    } catch (error) {
      this.fail(error)
    }
  }

  private fail(cause: unknown): void {
    if (this.isEnded) return
    const { caller, scheduler, onError } = this.options
    const error = toClientError(this.watchers.context, cause, 'watch')
    this.end()
    scheduler.remove(this.id)
    if (error.code === 'AUTHORIZATION_FAILED') caller.reportDenied('watch', error)
    onError(error)
  }
}

function bytesOf(changes: readonly Change[]): number {
  return changes.reduce((sum, change) => sum + sizeOf(change), 0)
}

/** How many of the first changes fit, but at least one. */
function countWithin(changes: readonly Change[], bytesMax: number | undefined): number {
  if (bytesMax === undefined) return changes.length
  let bytes = 0
  for (const [i, change] of changes.entries()) {
    bytes += sizeOf(change)
    if (bytes > bytesMax && i > 0) return i
  }
  return changes.length
}
