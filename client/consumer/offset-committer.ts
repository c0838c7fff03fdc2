// Works out which offsets of a consumer's partitions to commit, and sends them through its group member.

import { hasCode } from '../../wire/errors.ts'
import { warn } from '../../wire/index.ts'
import { isMissingTopic, isTransient } from '../base/failures.ts'
import type { Connection } from '../connection/connection.ts'
import type { GroupMember, OffsetCommit, OffsetCommits } from './group-member.ts'
import type { HeldPartition } from './held-partition.ts'

const goneCodes = [
  'STALE_GENERATION',
  'UNKNOWN_MEMBER',
  'UNKNOWN_TOPIC',
  'CONNECTION_CLOSED',
] as const

export class OffsetCommitter {
  readonly #connection: Connection
  readonly #groupId: string
  readonly #member: () => GroupMember
  /** Partitions whose start offset has been resolved but not yet committed. */
  readonly #starts = new Set<HeldPartition>()

  constructor(connection: Connection, groupId: string, member: () => GroupMember) {
    this.#connection = connection
    this.#groupId = groupId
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
    const due = (): readonly OffsetCommit[] =>
      partitions.flatMap(({ topic, partition, generation, uncommitted: offset }) =>
        offset === undefined || deleted.has(topic)
          ? []
          : [{ topic, partition, generation, offset }],
      )
    while (due().length > 0)
      try {
        return await this.commit(due)
      } catch (error) {
        // A deleted topic must not prevent the others from being committed.
        if (!isMissingTopic(error) || deleted.has(error.details['topic'])) throw error
        deleted.add(error.details['topic'])
      }
  }

  /** Runs a commit that the application has not requested, outside the active trace. Never rejects. */
  inBackground(commit: () => Promise<void>): Promise<void> {
    return (this.#connection.tracing?.detach(commit) ?? commit()).catch((error: unknown) => {
      // The next commit repeats it, or the partition is gone.
      if (isTransient(error) || hasCode(error, goneCodes)) return
      warn(`group ${this.#groupId}: cannot commit: ${String(error)}`, 'LOGLOOM_GROUP')
    })
  }

  /** Commits a start offset. This is deferred so that partitions that start together share one request. */
  commitStart(held: HeldPartition): void {
    const isScheduled = this.#starts.size > 0
    this.#starts.add(held)
    if (isScheduled) return
    this.#connection.clock.schedule(0, () => {
      const starts = [...this.#starts]
      this.#starts.clear()
      // A failed commit is retried at the next auto-commit.
      this.commitProcessed(starts).catch(() => {})
    })
  }
}
