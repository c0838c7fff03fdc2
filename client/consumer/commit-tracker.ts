// Decides which offsets a member commits, and when: at a partition's start, periodically, and at the end of an epoch.
// OffsetCommitter sends them.

import { isInHandler, LogloomError } from '../../wire/index.ts'
import type { ClientClock } from '../base/clock.ts'
import { partitionKey } from '../base/positions.ts'
import type { ConsumerSettings } from './consumer-options.ts'
import { type OffsetCommit } from './group-member.ts'
import type { HeldPartition } from './held-partition.ts'
import type { HeldPartitions } from './held-partitions.ts'
import { OffsetCommitter } from './offset-committer.ts'

export interface CommitTrackerOptions {
  readonly held: HeldPartitions
  readonly settings: ConsumerSettings
  readonly committer: OffsetCommitter
  readonly clock: ClientClock
  /** True if `run` delivers the records, and false for a loop. */
  readonly hasRunner: () => boolean
  /** Called when progress may let a partition deliver, which has waited for its partner. */
  readonly onReadable: (held: HeldPartition) => void
  readonly fail: (error: Error) => void
}

export class CommitTracker {
  readonly #options: CommitTrackerOptions
  readonly #held: HeldPartitions
  readonly #settings: ConsumerSettings
  readonly #committer: OffsetCommitter
  /** Partitions that may have an offset to commit. */
  readonly #advanced = new Set<HeldPartition>()

  constructor(options: CommitTrackerOptions) {
    this.#options = options
    this.#held = options.held
    this.#settings = options.settings
    this.#committer = options.committer
  }

  /** Call this when reading has begun at `start`. `isReset` means that `autoOffsetReset` has chosen it. */
  onStart(held: HeldPartition, start: number, isReset: boolean): void {
    this.#advanced.add(held)
    // The broker has not stored this start. The partition's next owner might resolve `latest` to a later offset.
    const isNeeded = this.#settings.autoCommit || this.#settings.autoOffsetReset === 'latest'
    if (isReset && isNeeded && held.committed === undefined)
      this.#committer.commitStart(held, start)
    else this.#commitAtEpochEnd(held)
  }

  /** Call this when the broker has stored these offsets. */
  onCommitted(offsets: readonly OffsetCommit[]): void {
    for (const entry of offsets) {
      const held = this.#held.byKey.get(partitionKey(entry))
      if (held?.generation !== entry.generation) continue
      held.committed = entry.offset
      // The application may have committed an earlier offset.
      this.#advanced.add(held)
    }
  }

  /** Call this periodically. It commits what was processed, or checks that the application does. */
  onTick(): void {
    const due = this.uncommitted().filter(({ revoking }) => !revoking)
    if (this.#settings.autoCommit) void this.#committer.autoCommit(due)
    else for (const held of due) this.#checkEpochEnd(held)
  }

  /** Call this when records of the partition have finished. */
  onProgress(held: HeldPartition): void {
    this.#advanced.add(held)
    if (held.isIdle) this.#commitAtEpochEnd(held)
    const deferred = held.replayCommits?.takeDeferred()
    if (deferred !== undefined) void this.#committer.inBackground([deferred])
    if (held.partner?.hasBuffered) this.#options.onReadable(held.partner)
  }

  /** Adds the commit of the partition's replays. `isExplicit` means that the application has given a number. */
  withReplays(commit: OffsetCommit, isExplicit = false): readonly OffsetCommit[] {
    const held = this.#held.byKey.get(partitionKey(commit))
    const replay = held?.partner
    if (held === undefined || replay?.replayCommits === undefined) return [commit]
    if (!isExplicit) return replay.replayCommits.translate(commit, held)
    // A number finishes only the replays that the caller is processing.
    const { processed = 0, position = 0, replayCommits } = replay
    if (this.#options.hasRunner())
      return replayCommits.translate(commit, held, processed + Number(isInHandler()))
    if (commit.offset < (held.committed ?? 0))
      return replayCommits.translate(commit, held, position)
    // The group's own offset may come from a timer instead of the loop's body, which can still fail.
    replayCommits.defer(commit, position)
    return replayCommits.translate(commit, held, processed)
  }

  /** The partitions with an offset to commit, now or once their in-flight records have finished. */
  uncommitted(): readonly HeldPartition[] {
    for (const held of this.#advanced)
      if (!this.#held.has(held) || (held.isIdle && held.uncommitted === undefined))
        this.#advanced.delete(held)
    return [...this.#advanced]
  }

  /** After partitions are added, the new ones wait until each old one is committed up to its epoch's end offset. */
  #commitAtEpochEnd(held: HeldPartition): void {
    const { topic, partition, generation, revoking } = held
    const offset = held.epochEndOffset(!this.#settings.autoCommit)
    if (offset === undefined || revoking || !this.#held.has(held)) return
    // A failed commit is retried on the next tick.
    const offsets = () => [{ topic, partition, generation, offset }]
    void this.#committer.inBackground(offsets)
  }

  /** An application that does not commit there would wait forever, and never get the topic's newer records. */
  #checkEpochEnd(held: HeldPartition): void {
    this.#commitAtEpochEnd(held)
    const nowMs = this.#options.clock.nowMs()
    const isBlocking = held.blocksEpoch && held.epochEndOffset(true) === undefined
    held.blockedSinceMs = isBlocking ? (held.blockedSinceMs ?? nowMs) : undefined
    const { groupId, rebalanceTimeoutMs: limit } = this.#settings
    if (held.blockedSinceMs === undefined || nowMs - held.blockedSinceMs <= limit) return
    const { topic, partition } = held
    this.#options.fail(
      new LogloomError(
        'TIMEOUT',
        `${topic} has more partitions, which group ${groupId} reads once it has committed the earlier records, ` +
          `but ${topic}[${partition}] was not committed within ${limit} ms (rebalanceTimeoutMs)`,
        { topic, partition, limit },
        {
          hint: 'commit the records that you have processed, also when no more arrive, or leave autoCommit on',
        },
      ),
    )
  }
}
