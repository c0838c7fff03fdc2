// Keeps a consumer's commits behind the writes that were begun for their records (pending-writes.ts).
//
// If such a write times out, the commits that wait for it fail, and the partition is read again from its record. If it
// is rejected and nobody observes that, the consumer also stops, because the next attempt would fail again.

import { callHandler, hasAsyncContext, type LogloomError } from '../../wire/index.ts'
import {
  isUndelivered,
  type WriteScope,
  type WriteTracker,
  WriteWait,
} from '../base/pending-writes.ts'
import { type PartitionOffset, partitionKey } from '../base/positions.ts'
import type { OffsetCommit } from './group-member.ts'
import type { GroupReporter } from './group-reporter.ts'
import type { HeldPartition } from './held-partition.ts'

export interface RecordWritesOptions {
  readonly tracker: WriteTracker
  readonly reporter: Pick<GroupReporter, 'report'>
  /** By `partitionKey`. */
  readonly held: ReadonlyMap<string, HeldPartition>
  readonly seek: (held: HeldPartition, offset: number) => void
  readonly stop: (error: LogloomError) => void
}

/** The writes for the records from `offset` to `lastOffset`. One wait for each record would cost more than its send. */
interface RecordWait {
  offset: number
  lastOffset: number
  readonly seekEpoch: number
  readonly wait: WriteWait
}

interface PartitionWrites {
  readonly waits: Set<RecordWait>
  /** The wait that further records can join, until the next batch. */
  latest?: RecordWait | undefined
  /** Set from a failed write until its record is delivered again. */
  failure?: { readonly offset: number; readonly error: LogloomError } | undefined
  /** For commits without an async context: the writes since the first delivery that no commit covers. */
  window?: WriteScope
  /** The offset after the last batch, and that of the application's last commit. */
  delivered: number
  requested: number
}

export class RecordWrites {
  readonly tracker: WriteTracker
  readonly #options: RecordWritesOptions
  readonly #partitions = new WeakMap<HeldPartition, PartitionWrites>()
  /** The partitions with a pending or failed write. A commit can still be queued when a close has given them up. */
  readonly #writing = new Map<string, HeldPartition>()

  constructor(options: RecordWritesOptions) {
    this.tracker = options.tracker
    this.#options = options
  }

  /** Call this before a batch is delivered. `next` is the offset after it. */
  onBatch(held: HeldPartition, next: number, hasHandler: boolean): void {
    const state = this.#stateOf(held)
    const isCovered = Math.max(state.requested, held.committed ?? 0) >= state.delivered
    if (isCovered && !(hasHandler && hasAsyncContext)) state.window = this.tracker.openWindow()
    state.delivered = next
    state.failure = state.latest = undefined
  }

  /** Makes the commits beyond `offset` wait for the scope's pending writes. Call it before the record finishes. */
  add(held: HeldPartition, offset: number, seekEpoch: number, scope: WriteScope | undefined): void {
    if (scope?.hasPending !== true) return
    const state = this.#stateOf(held)
    const { latest } = state
    const canJoin = latest?.wait.isOpen === true && latest.seekEpoch === seekEpoch
    const entry = canJoin ? latest : this.#addWait(held, state, offset, seekEpoch)
    entry.offset = Math.min(entry.offset, offset)
    entry.lastOffset = Math.max(entry.lastOffset, offset)
    // The write may have failed already.
    if (scope.addTo(entry.wait).isEmpty) entry.wait.onEnded?.()
  }

  #addWait(
    held: HeldPartition,
    state: PartitionWrites,
    offset: number,
    seekEpoch: number,
  ): RecordWait {
    const wait = new WriteWait()
    const entry = { offset, lastOffset: offset, seekEpoch, wait }
    state.latest = entry
    state.waits.add(entry)
    this.#writing.set(held.key, held)
    wait.onEnded = () => {
      state.waits.delete(entry)
      if (wait.error !== undefined) this.#readAgain(held, entry, wait.error)
      const isDone = state.waits.size === 0 && state.failure === undefined
      if (isDone && this.#writing.get(held.key) === held) this.#writing.delete(held.key)
    }
    return entry
  }

  /** Wraps a callback for a record that has failed, so that commits wait for its writes like for a handler's. */
  wrap<R extends PartitionOffset, A extends readonly unknown[]>(
    callback: (record: R, ...rest: A) => unknown,
  ): (record: R, ...rest: A) => Promise<void> {
    return (record, ...rest) => {
      const held = this.#options.held.get(partitionKey(record))
      const seekEpoch = held?.seekEpoch ?? 0
      const scope = this.tracker.openHandler()
      const onHandled = (): void => {
        if (held === undefined) return
        this.add(held, record.offset, seekEpoch, scope)
        // The record may be a replayed one, which has its original offset.
        const { partner } = held
        if (partner?.isReplay) this.add(partner, partner.committed ?? 0, partner.seekEpoch, scope)
      }
      return callHandler(() => callback(record, ...rest), record, onHandled, undefined, scope)
    }
  }

  /** Call this when the application requests a commit, whose records may still be in flight. */
  onCommitRequest(commits: readonly OffsetCommit[]): void {
    const { handlerScope } = this.tracker
    for (const commit of commits) {
      const held = findIn(this.#options.held, commit)
      if (held === undefined) continue
      const state = this.#stateOf(held)
      state.requested = commit.offset
      this.add(held, commit.offset - 1, held.seekEpoch, handlerScope ?? state.window)
      if (state.window && !handlerScope) state.window = this.tracker.openWindow()
    }
  }

  /** Undefined if the commit can be sent now. The promise rejects with the error of a write that it would pass. */
  beforeCommit(commits: readonly OffsetCommit[]): Promise<void> | undefined {
    const results: Promise<LogloomError | undefined>[] = []
    for (const commit of commits) {
      const held = findIn(this.#writing, commit)
      const { failure, waits = [] } = (held && this.#partitions.get(held)) ?? {}
      if (failure && failure.offset < commit.offset) return Promise.reject(failure.error)
      for (const { offset, wait } of waits) if (offset < commit.offset) results.push(wait.flush())
    }
    if (results.length === 0) return undefined
    return Promise.all(results).then(errors => {
      for (const error of errors) if (error !== undefined) throw error
    })
  }

  /** Resolves when the writes for the partition's finished records have ended. */
  async flush(held: HeldPartition): Promise<void> {
    await Promise.all([...this.#stateOf(held).waits].map(({ wait }) => wait.flush()))
  }

  #readAgain(held: HeldPartition, failed: RecordWait, error: LogloomError): void {
    const { reporter, seek, stop } = this.#options
    const { committed = 0, processed = failed.offset, seekEpoch } = held
    // After a seek, earlier deliveries no longer count.
    if (failed.seekEpoch !== seekEpoch || failed.lastOffset < committed) return
    const state = this.#stateOf(held)
    if (state.failure !== undefined && state.failure.offset <= failed.offset) return
    let offset = Math.min(failed.offset, processed)
    for (const each of state.waits)
      if (each.seekEpoch === seekEpoch) offset = Math.min(offset, each.offset)
    offset = Math.max(offset, committed)
    state.failure = { offset, error }
    const isRetried = isUndelivered(error)
    const result = isRetried ? 'will be delivered again' : 'has stopped the consumer'
    reporter.report(
      isRetried ? 'retried' : 'stopped',
      { topic: held.topic, partition: held.partition, offset },
      `${result}, because a write has failed: ${error.message}`,
    )
    if (!isRetried) stop(error)
    if (held.stateOf(seekEpoch) !== 'over') seek(held, offset)
  }

  #stateOf(held: HeldPartition): PartitionWrites {
    let writes = this.#partitions.get(held)
    if (writes === undefined) {
      writes = { waits: new Set(), delivered: 0, requested: 0 }
      this.#partitions.set(held, writes)
    }
    return writes
  }
}

function findIn(
  partitions: ReadonlyMap<string, HeldPartition>,
  commit: OffsetCommit,
): HeldPartition | undefined {
  const held = partitions.get(partitionKey(commit))
  return held?.generation === commit.generation ? held : undefined
}
