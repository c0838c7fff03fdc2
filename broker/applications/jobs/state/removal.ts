// Empties a queue, and removes finished ids, one bounded page per command. A command names a range instead of its rows,
// so it is small enough for a full log.

import { keyAfter } from '../../../../wire/bytes/key-range.ts'
import type { Frame } from '../../../../wire/frames/frame.ts'
import { workersGroupName } from '../../../../wire/jobs.ts'
import { latin1Of } from '../../../core/batches/latin1.ts'
import type { ApplicationHost } from '../../../core/state/application.ts'
import { unverifiedMs } from '../../../core/state/time/clock-wait.ts'
import { unpackTrusted } from '../../../core/state/trusted-frame.ts'
import { type RemovalFilter } from './commands.ts'
import type { JobStore } from './job-store.ts'
import type { Lifecycle } from './lifecycle.ts'
import {
  type Cancellation,
  idKey,
  type JobRow,
  parseDueKey,
  type Schedule,
  sectionKey,
  sections,
} from './rows.ts'
import { skippedAfter } from './skipped-records.ts'

export type SkipResult = ReturnType<ApplicationHost['skipRecords']> & {
  /** The command has reached a limit, so there may be more records. */
  readonly more?: boolean
}

export type RemovalResult = {
  /** The removed jobs or ids, less the cancelled records that `skipJobs` has counted. */
  readonly count: number
  /** The key of the next page, in Latin-1. */
  readonly next?: string
}

/** Per command. Records that were never delivered do not count. */
export const skippedRecordsMax = 5000
/** Per command. It also limits the skipped records, each of which may need a row. */
export const removedRowsMax = 256
const pageBytes = 1 << 20
/** Keeps a scan of the largest rows at a few MiB. */
const scanRows = 16

export class Removal {
  private readonly host: ApplicationHost
  private readonly store: JobStore
  private readonly lifecycle: Lifecycle

  constructor(host: ApplicationHost, store: JobStore, lifecycle: Lifecycle) {
    this.host = host
    this.store = store
    this.lifecycle = lifecycle
  }

  /** @returns undefined if the topic or its group was deleted */
  skip(topicId: number, partition: number, before: number, time: number): SkipResult | undefined {
    const topic = this.host.topics.byId.get(topicId)
    const state = topic?.partitions[partition]
    const group = topic && this.host.shares.byName.get(workersGroupName(topic.name))
    if (state === undefined || group?.topics.has(topicId) !== true) return undefined
    if (!this.host.flags().storesSkippedJobs)
      return this.host.skipRecords(group, state, before, skippedRecordsMax, time)
    // After a reset of the group, the new range is merged with all that it overlaps.
    const end = this.lifecycle.view.sharePartition(topicId, partition)?.end ?? state.start
    const overlapped = skippedAfter(this.store, topicId, partition, end, removedRowsMax)
    const stop = Math.min(before, overlapped[removedRowsMax - 1]?.to ?? Infinity)
    const result = this.host.skipRecords(group, state, stop, removedRowsMax, time, offset =>
      this.lifecycle.cancellations.skipRecord(topicId, { partition, offset }),
    )
    const { delivered, from, to } = result
    this.lifecycle.cancellations.skipRange(topicId, { partition, from, to })
    return { ...result, more: delivered === removedRowsMax || (stop < before && to > from) }
  }

  /** The matching rows of the page that starts at the key `start`. Has no side effects. */
  find(topicId: number, start: Uint8Array, filter: RemovalFilter, time: number) {
    const to = 'id' in filter ? keyAfter(idKey(filter.id)) : sectionKey(sections.ids + 1)
    const rows: (readonly [key: Buffer, row: Frame])[] = []
    let [from, bytes] = [start, 0]
    for (let count = 0; count < removedRowsMax && bytes < pageBytes; count += scanRows) {
      const scanned = this.store.scan(topicId, { from, to }, scanRows)
      for (const [key, value] of scanned) {
        const row = unpackTrusted(value)
        if (this.matches(topicId, key, row, filter, time)) rows.push([key, row])
        bytes += value.length
        from = keyAfter(key)
      }
      if (scanned.length < scanRows) return { rows }
    }
    return { rows, next: latin1Of(from) }
  }

  remove(topicId: number, from: Uint8Array, filter: RemovalFilter, time: number): RemovalResult {
    const { rows, next } = this.find(topicId, from, filter, time)
    let count = 0
    for (const [key, row] of rows) {
      this.store.set(topicId, key, undefined)
      if (key[0] === sections.due) this.freeId(topicId, row as Schedule, time)
      if (key[0] === sections.cancelled)
        this.lifecycle.cancellations.skipRecord(topicId, row as Cancellation)
      if (key[0] === sections.due || 'finishedBy' in filter) count++
      else if (key[0] === sections.cancelled && !(row as Cancellation).wasRunning) count--
    }
    return next === undefined ? { count } : { count, next }
  }

  private matches(
    topicId: number,
    key: Buffer,
    row: Frame,
    filter: RemovalFilter,
    time: number,
  ): boolean {
    if ('finishedBy' in filter) {
      const { state, finishedAt } = row as JobRow
      if (key[0] !== sections.ids || state === 'scheduled') return false
      if (this.lifecycle.view.isUnfinished(topicId, row as JobRow)) return false
      // A dropped job has no finish time.
      if (finishedAt === undefined) return true
      const latest = this.host.topics.timeCorrections.latest(finishedAt)
      return latest <= filter.finishedBy || (filter.isAnyAge && latest > time)
    }
    if ('isDropped' in filter) {
      const { keptUntil = Infinity } = row as JobRow
      const hasExpired = keptUntil + unverifiedMs(this.host.time().wait) <= time
      return hasExpired && !this.lifecycle.view.isUnfinished(topicId, row as JobRow)
    }
    if (key[0] === sections.due) {
      return (
        (row as Schedule).repeat === undefined && parseDueKey(key).sequence < filter.beforeSequence
      )
    }
    const position = key[0] === sections.ids ? (row as JobRow).position : (row as Cancellation)
    return position !== undefined && this.lifecycle.view.recordState(topicId, position) === 'gone'
  }

  private freeId(topicId: number, { id }: Schedule, time: number): void {
    const row = id === undefined ? undefined : this.lifecycle.view.row(topicId, id)
    if (id === undefined || row === undefined) return
    if (this.lifecycle.view.runningRecord(topicId, row))
      this.lifecycle.markCancelled(topicId, id, row, time)
    else this.store.set(topicId, idKey(id), undefined)
  }
}
