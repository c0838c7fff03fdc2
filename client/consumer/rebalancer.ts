// Applies the group's assignments to the partitions that a member holds, and calls the application's listeners.
//
// Rebalancing is cooperative: a revoked partition is released only after its in-flight records have finished and its
// offset is committed, and the other partitions are never paused.

import { LogloomError } from '../../wire/index.ts'
import { replayedTopicName } from '../../wire/topic-name.ts'
import type { ClientClock } from '../base/clock.ts'
import { Notifier } from '../base/notifier.ts'
import { partitionKey } from '../base/positions.ts'
import type { ResumedFrom } from '../reader/partition-feed.ts'
import type { CommitTracker } from './commit-tracker.ts'
import { ConsumerEvents } from './consumer-events.ts'
import {
  type AssignedPartition,
  type Assignment,
  GroupMember,
  type OwnedPartition,
} from './group-member.ts'
import { GroupReporter } from './group-reporter.ts'
import { HeldPartition } from './held-partition.ts'
import { type HeldPartitions, staleGeneration } from './held-partitions.ts'
import { OffsetCommitter } from './offset-committer.ts'
import { RecordWrites } from './record-writes.ts'

export interface RebalancerOptions {
  readonly held: HeldPartitions
  readonly clock: ClientClock
  readonly events: ConsumerEvents
  readonly reporter: GroupReporter
  readonly writes: RecordWrites
  readonly commits: CommitTracker
  readonly committer: OffsetCommitter
  readonly autoCommit: boolean
  /** Partitions that may have a batch to deliver. */
  readonly ready: Set<HeldPartition>
  readonly changed: Notifier
  /** Aborts when the consumer begins to close. */
  readonly closing: AbortSignal
  readonly member: () => GroupMember | undefined
  /** Starts reading a new partition. */
  readonly begin: (held: HeldPartition) => void
  readonly fail: (error: Error) => void
}

export class Rebalancer {
  /** Topics whose partitions are paused when they are assigned. */
  readonly pausedTopics = new Set<string>()
  /** Where partitions were at a divergence. If their commits are lost, `latest` would skip records. */
  readonly resumes = new Map<string, ResumedFrom>()
  readonly #options: RebalancerOptions
  readonly #held: HeldPartitions
  readonly #events: ConsumerEvents
  readonly #writes: RecordWrites

  constructor(options: RebalancerOptions) {
    this.#options = options
    this.#held = options.held
    this.#events = options.events
    this.#writes = options.writes
  }

  /** Reconciles the held partitions with a new assignment. */
  assign({ assigned, revoking, gone }: Assignment): void {
    const named = [...assigned, ...revoking]
    const generations = new Map(named.map(entry => [partitionKey(entry), entry.generation]))
    const isLost = (held: HeldPartition): boolean =>
      generations.get(partitionKey(held)) !== held.generation
    const heldOf = (entry: OwnedPartition) => this.#held.byKey.get(partitionKey(entry)) ?? []
    const candidates = gone === undefined ? this.#held.all : [...gone, ...named].flatMap(heldOf)
    const lost = [...new Set(candidates)].filter(isLost)
    if (lost.length > 0)
      this.lose(lost, staleGeneration('the partition was reassigned to another member'))
    const fresh: AssignedPartition[] = []
    for (const entry of assigned) {
      const held = this.#held.byKey.get(partitionKey(entry))
      if (held === undefined) fresh.push(entry)
      else if (held.revoking) held.regained = entry
      else {
        held.allow(entry)
        if (held.hasBuffered) this.#options.ready.add(held)
      }
    }
    const toRelease: OwnedPartition[] = []
    const revoked: HeldPartition[] = []
    for (const entry of revoking) {
      const held = this.#held.byKey.get(partitionKey(entry))
      if (held === undefined) toRelease.push(entry)
      else if (held.revoking) held.regained = undefined
      else {
        held.revoking = true
        revoked.push(held)
      }
    }
    if (toRelease.length > 0) void this.#options.member()?.release(toRelease)
    this.#hold(fresh)
    if (revoked.length > 0) void this.#revoke(revoked)
    this.#options.changed.notify()
  }

  #hold(partitions: readonly AssignedPartition[]): void {
    const { commits } = this.#options
    const nowMs = this.#options.clock.nowMs()
    const fresh = partitions.map(entry => {
      const held = new HeldPartition(entry, nowMs, () => commits.onProgress(held))
      held.isPreparing = true
      held.paused = this.pausedTopics.has(held.topic)
      this.#held.byKey.set(partitionKey(entry), held)
      const source = this.#held.byKey.get(
        partitionKey({ ...entry, topic: replayedTopicName(entry.topic) }),
      )
      if (held.isReplay && source !== undefined) held.attachTo(source)
      return held
    })
    this.#events.hasAssignment = true
    const stillHeld = (): readonly HeldPartition[] => fresh.filter(held => this.#held.has(held))
    const begin = (failure?: { readonly error: unknown }): void => {
      // The listener may have been about to seek, or to load the partitions' state.
      if (failure !== undefined && stillHeld().length > 0)
        return this.#options.fail(failure.error as Error)
      for (const held of fresh) {
        held.isPreparing = false
        this.#options.begin(held)
      }
    }
    const listening = this.#events.rebalance('assigned', stillHeld)
    if (listening === undefined) begin()
    else void listening.then(begin)
  }

  /** Waits for in-flight work, commits, and releases the revoked partitions. */
  async #revoke(revoked: readonly HeldPartition[]): Promise<void> {
    for (const held of revoked) {
      held.stop()
      held.abort.abort(staleGeneration('the partition is being revoked'))
    }
    const writes = this.#events.has('revoked') ? this.#writes.tracker.openWindow() : undefined
    const listening = this.#events.rebalance('revoked', () => revoked)
    if (listening !== undefined) await listening
    // A listener may have written the results of any records that are not committed yet.
    for (const held of revoked) this.#writes.add(held, held.committed ?? 0, held.seekEpoch, writes)
    await Promise.all(revoked.map(held => held.idle()))
    await Promise.all(revoked.map(held => this.#writes.flush(held)))
    const still = revoked.filter(held => this.#held.has(held))
    if (this.#options.autoCommit) await this.#options.committer.autoCommit(still)
    const regained: AssignedPartition[] = []
    for (const held of still) {
      if (!this.#held.has(held)) continue
      this.#held.byKey.delete(partitionKey(held))
      if (held.regained !== undefined)
        regained.push({ ...held.regained, offset: held.committed ?? held.regained.offset })
    }
    if (regained.length > 0 && !this.#options.closing.aborted) this.#hold(regained)
    // A replay partition that was assigned during the revocation continues with the regained partition.
    for (const { key, partner } of still) {
      const source = this.#held.byKey.get(key)
      if (source !== undefined && partner?.isReplay && this.#held.has(partner))
        partner.attachTo(source)
    }
    await this.#options.member()?.release(still.filter(held => held.regained === undefined))
  }

  /** Drops partitions at once, without a commit, and aborts their handlers with `error`. */
  lose(lost: readonly HeldPartition[], error: LogloomError): void {
    const { timeline } = error.details
    if (timeline === undefined && !this.#options.closing.aborted)
      void this.#options.reporter.onLost(lost)
    for (const held of lost) {
      const offset = held.committed ?? held.position
      if (timeline !== undefined && offset !== undefined)
        this.resumes.set(held.key, { offset, timeline, strict: false })
      this.#held.byKey.delete(partitionKey(held))
      held.stop()
      held.abort.abort(error)
    }
    void this.#events.rebalance('lost', () => lost)
    this.#options.changed.notify()
  }
}
