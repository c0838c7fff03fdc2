// Works out which offsets of a consumer's partitions to commit, and sends them through its group member.

import { hasCode, LogloomError } from '../../wire/errors.ts'
import type { CloseDeadline } from '../base/close-deadline.ts'
import { isMissingTopic } from '../base/failures.ts'
import type { Connection } from '../connection/connection.ts'
import type { GroupMember, OffsetCommit, OffsetCommits } from './group-member.ts'
import type { GroupReporter } from './group-reporter.ts'
import type { HeldPartition } from './held-partition.ts'

/** The partition has moved or is deleted, which the next assignment reports. */
const goneCodes = ['STALE_GENERATION', 'UNKNOWN_MEMBER', 'UNKNOWN_TOPIC'] as const

export class OffsetCommitter {
  readonly #connection: Connection
  readonly #groupId: string
  readonly #reporter: GroupReporter
  readonly #member: () => GroupMember
  /** Partitions whose start offset has been resolved but not yet committed. */
  readonly #starts = new Map<HeldPartition, number>()

  constructor(
    connection: Connection,
    groupId: string,
    reporter: GroupReporter,
    member: () => GroupMember,
  ) {
    this.#connection = connection
    this.#groupId = groupId
    this.#reporter = reporter
    this.#member = member
  }

  async commit(offsets: OffsetCommits): Promise<void> {
    const member = this.#member()
    const { tracing } = this.#connection
    if (tracing === undefined) return member.commit(offsets)
    const current = typeof offsets === 'function' ? offsets() : offsets
    return tracing.settle('commit', this.#groupId, current, () => member.commit(offsets))
  }

  /** Commits the processed offsets. They are read only after earlier commits finish, so they cannot regress. */
  async commitProcessed(partitions: readonly HeldPartition[]): Promise<void> {
    const deleted = new Set<unknown>()
    const due = () => uncommittedOf(partitions).filter(({ topic }) => !deleted.has(topic))
    while (due().length > 0)
      try {
        return await this.commit(due)
      } catch (error) {
        // A deleted topic must not prevent the others from being committed.
        if (!isMissingTopic(error) || deleted.has(error.details['topic'])) throw error
        deleted.add(error.details['topic'])
      }
  }

  /** Like {@link commitProcessed}, but reports a failure. The next automatic commit repeats it. */
  autoCommit(partitions: readonly HeldPartition[]): Promise<void> {
    return this.#automatic(
      () => this.commitProcessed(partitions),
      () => uncommittedOf(partitions),
    )
  }

  /** Like {@link autoCommit}, and also reports a commit that the deadline cuts short. */
  async commitAtClose(
    partitions: readonly HeldPartition[],
    deadline: CloseDeadline,
  ): Promise<void> {
    let failure: unknown = new LogloomError(
      'TIMEOUT',
      'the commit did not finish within the timeout of close',
    )
    await deadline.wait(
      this.commitProcessed(partitions).then(
        () => (failure = undefined),
        (error: unknown) => (failure = error),
      ),
    )
    if (failure !== undefined) this.#report(uncommittedOf(partitions), failure)
  }

  /** Commits offsets that the application has not asked for. Never rejects. */
  inBackground(offsets: OffsetCommits): Promise<void> {
    return this.#automatic(
      () => this.commit(offsets),
      () => (typeof offsets === 'function' ? offsets() : offsets),
    )
  }

  /** Commits a start offset. This is deferred so that partitions that start together share one request. */
  commitStart(held: HeldPartition, offset: number): void {
    const isScheduled = this.#starts.size > 0
    this.#starts.set(held, offset)
    if (isScheduled) return
    this.#connection.clock.schedule(0, () => {
      const starts = [...this.#starts]
      this.#starts.clear()
      // An earlier commit or a seek replaces the start.
      void this.inBackground(() =>
        starts.flatMap(([{ topic, partition, generation, committed, seekEpoch }, start]) =>
          committed === undefined && seekEpoch === 0
            ? [{ topic, partition, generation, offset: start }]
            : [],
        ),
      )
    })
  }

  /** Runs a commit outside the active trace. */
  #automatic(commit: () => Promise<void>, offsets: () => readonly OffsetCommit[]): Promise<void> {
    return (this.#connection.tracing?.detach(commit) ?? commit()).catch((error: unknown) => {
      // The close reports its own commit, which includes these offsets.
      if (!hasCode(error, ['CONNECTION_CLOSED'])) this.#report(offsets(), error)
    })
  }

  #report([first]: readonly OffsetCommit[], error: unknown): void {
    if (first !== undefined && !hasCode(error, goneCodes))
      this.#reporter.reportUncommitted(first, error)
  }
}

const uncommittedOf = (partitions: readonly HeldPartition[]): readonly OffsetCommit[] =>
  partitions.flatMap(({ topic, partition, generation, uncommitted: offset }) =>
    offset === undefined ? [] : [{ topic, partition, generation, offset }],
  )
