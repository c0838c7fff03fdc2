// Translates an application's commits for a partition with replayed records.
//
// The application sees a replayed record at its original offset. Committing that offset must finish the replay, and
// must not move the group back. And as a commit covers all earlier records, it also covers the processed replays.

import type { OffsetCommit } from './group-member.ts'

/** The offsets of an assigned partition. */
interface Progress {
  readonly topic: string
  readonly committed: number | undefined
  readonly processed: number | undefined
}

/** Committed replays that are remembered, because an application may commit their offsets again. */
const committedMax = 1000

/** The commits of one partition of a replay topic. */
export class ReplayCommits {
  readonly #replay: Progress
  /** For each record that was taken, the offsets after it in its source and in the replay topic. */
  readonly #taken: (readonly [original: number, stored: number])[] = []
  #deferred: OffsetCommit | undefined

  constructor(replay: Progress) {
    this.#replay = replay
  }

  onTaken(originalOffset: number, storedOffset: number): void {
    const taken = this.#taken
    // A batch that was put back is taken again.
    if (storedOffset < (taken.at(-1)?.[1] ?? 0)) return
    taken.push([originalOffset + 1, storedOffset + 1])
    const { processed = 0 } = this.#replay
    if ((taken[2 * committedMax]?.[1] ?? Infinity) <= processed) taken.splice(0, committedMax)
  }

  /** If the commit names a replay before `reach` that is not processed yet, {@link takeDeferred} will finish that. */
  defer(commit: OffsetCommit, reach: number): void {
    const { metadata: _, ...owner } = commit
    const { topic, processed = 0 } = this.#replay
    const [, offset] =
      this.#taken.find(([next, stored]) => next === commit.offset && stored > processed) ?? []
    if (offset !== undefined && offset <= reach) this.#deferred = { ...owner, topic, offset }
  }

  /** The deferred commit, once its record has been processed. */
  takeDeferred(): OffsetCommit | undefined {
    const deferred = this.#deferred
    if (deferred === undefined || deferred.offset > (this.#replay.processed ?? 0)) return undefined
    this.#deferred = undefined
    return deferred
  }

  /**
   * The commits to send for one of `source`. `reach` is set if the application has given its offset as a number. That
   * can also be the source's own position, so it finishes no replay at or after this offset of the replay topic.
   */
  translate(commit: OffsetCommit, source: Progress, reach?: number): OffsetCommit[] {
    const { topic, committed = 0, processed = 0 } = this.#replay
    const matches =
      reach === undefined ? [] : this.#taken.filter(([next]) => next === commit.offset)
    const [, stored = 0] =
      matches.find(([, next]) => next > committed && next <= (reach ?? 0)) ?? []
    const offset = Math.max(stored, processed)
    const { metadata: _, ...owner } = commit
    const replayCommits = offset > committed ? [{ ...owner, topic, offset }] : []
    const isAdvance =
      commit.offset > (source.committed ?? -1) && commit.offset <= (source.processed ?? -1)
    return matches.length === 0 || isAdvance ? [commit, ...replayCommits] : replayCommits
  }
}
