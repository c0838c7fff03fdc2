// The group membership protocol for one member: it joins, rejoins on each new link, and relays the broker's
// assignments.
//
// Assignments are delivered complete and in order. Commits are sent one at a time with increasing sequence numbers, so
// the newest wins. A member that was removed from the group reports all its partitions as lost, then rejoins with a new
// ID.

import { fullJitterMs } from '../../wire/async/backoff.ts'
import { SerialQueue } from '../../wire/async/serial-queue.ts'
import { hasCode } from '../../wire/errors.ts'
import {
  type Frame,
  hasProcessExited,
  LogloomError,
  processTag,
  type WireError,
  warn,
} from '../../wire/index.ts'
import { withoutUndefined } from '../../wire/without-undefined.ts'
import { sleep } from '../base/clock.ts'
import type { CloseDeadline } from '../base/close-deadline.ts'
import { asLogloomError, isTransient } from '../base/failures.ts'
import type { TopicPartition } from '../base/positions.ts'
import { randomId } from '../base/random-id.ts'
import { topicName } from '../base/topic.ts'
import type { Connection } from '../connection/connection.ts'
import { controlRoute } from '../connection/control-link.ts'
import type { Link } from '../connection/link.ts'
import { limitPause, waitForMove } from '../connection/move-guards.ts'
import { checkAssignment } from '../connection/validate-response.ts'
import { AssignmentSequencer } from './assignment-sequencer.ts'
import type { ConsumerSettings } from './consumer-options.ts'

/** A partition, and the group generation in which it was assigned to this member. */
export interface OwnedPartition extends TopicPartition {
  readonly generation: number
}

/** A partition in an assignment, with its read position. */
export interface AssignedPartition extends OwnedPartition {
  /** The committed offset; undefined if there is none. */
  readonly offset: number | undefined
  /** The offset up to which the member may currently read; infinity if there is no limit. */
  readonly until: number
  /** The topic's partition count when the assignment was made. */
  readonly partitions: number
}

export interface Assignment {
  readonly assigned: readonly AssignedPartition[]
  readonly revoking: readonly OwnedPartition[]
  /** In an incremental assignment, the partitions that the member has lost. Undefined in a full assignment. */
  readonly gone: readonly OwnedPartition[] | undefined
}

export interface OffsetCommit extends OwnedPartition {
  readonly offset: number
  readonly metadata?: string
  /** The member that has read the records. Another history can reuse its generation. Default: the current one. */
  readonly memberId?: string | undefined
}

export type OffsetCommits = readonly OffsetCommit[] | (() => readonly OffsetCommit[])

export interface GroupMemberEvents {
  /** A commit waits for the result, and fails if that rejects. */
  readonly beforeCommit: (offsets: readonly OffsetCommit[]) => Promise<void> | undefined
  /** Called before the next commit reads its offsets. */
  readonly onCommitted: (offsets: readonly OffsetCommit[]) => void
  readonly onAssignment: (assignment: Assignment) => void
  /** The membership has ended and its partitions are lost. The member rejoins unless `error` is fatal. */
  readonly onLost: (error: LogloomError) => void
  /** Earlier members have exited at the same offsets. */
  readonly onCrashes: (warning: string) => void
  /** The member has failed permanently. */
  readonly onFailed: (error: LogloomError) => void
  /** The topics that the member does not read, even if its pattern matches them. */
  readonly excluded: () => readonly string[]
}

interface QueuedCommit {
  readonly offsets: readonly OffsetCommit[]
  readonly resolve: () => void
  readonly reject: (error: unknown) => void
}

export class GroupMember {
  readonly #connection: Connection
  readonly #settings: ConsumerSettings
  readonly #events: GroupMemberEvents
  readonly #stopListening: () => void
  readonly #stop = new AbortController()
  #id = randomId() + processTag()
  /** Why the previous ID was given up. */
  #replacedBy: LogloomError | undefined
  #stopPushes: () => void = () => {}
  /** The join on the latest link. */
  #joining: Promise<void> | undefined
  #sequence = 0
  readonly #committing = new SerialQueue()
  /** Commits queued for the next request, to which more can still be added. */
  #nextCommits: QueuedCommit[] | undefined
  /** True once a join has been sent. It may take effect even if its response is no longer awaited. */
  #isJoinSent = false
  /** If the log has lost the group, a start that the broker stores would skip records. */
  #hasDiverged = false

  constructor(connection: Connection, settings: ConsumerSettings, events: GroupMemberEvents) {
    this.#connection = connection
    this.#settings = settings
    this.#events = events
    limitPause(connection, settings.sessionTimeoutMs, this.#stop.signal)
    this.#stopListening = connection.onLink(link => {
      if (link?.divergence) this.#replaceMember(link, link.divergence)
      if (link) this.#joining = this.#join(link)
      else this.#fail(connection.closedBy as LogloomError)
    })
    if (connection.link) void this.#join(connection.link)
  }

  get id(): string {
    return this.#id
  }

  /**
   * Commits `offsets` after all earlier commits have finished. A function is evaluated only then, so that it cannot
   * undo them. Nothing is sent for an empty list, and a long list is split into consecutive requests.
   * @throws STALE_GENERATION, UNKNOWN_MEMBER (nothing was committed); CONNECTION_CLOSED, TIMEOUT (outcome unknown)
   */
  commit(offsets: OffsetCommits): Promise<void> {
    const memberId = this.#id
    const own = (entry: OffsetCommit): OffsetCommit => ({ memberId, ...entry })
    return new Promise((resolve, reject) => {
      if (typeof offsets === 'function') {
        this.#serialize(() =>
          this.#commitTogether([{ offsets: offsets().map(own), resolve, reject }]),
        ).catch(reject)
        return
      }
      if (this.#nextCommits === undefined) {
        const commits: QueuedCommit[] = []
        void this.#serialize(() => this.#commitTogether(commits))
        this.#nextCommits = commits
      }
      this.#nextCommits.push({ offsets: offsets.map(own), resolve, reject })
    })
  }

  /** Coalesces queued commits into one request. Otherwise a slow link would allow only a few per second. */
  async #commitTogether(commits: readonly QueuedCommit[]): Promise<void> {
    if (this.#nextCommits === commits) this.#nextCommits = undefined
    try {
      const newest = new Map<string, OffsetCommit>()
      for (const { offsets } of commits)
        for (const entry of offsets) newest.set(keyOf(entry), entry)
      const all = [...newest.values()]
      for (let at = 0; at < all.length; at += partitionsPerRequest)
        await this.#send(all.slice(at, at + partitionsPerRequest), fields =>
          this.#acknowledge('commitOffsets', fields),
        )
      for (const { resolve } of commits) resolve()
    } catch (error) {
      if (commits.length === 1 || isTransient(error)) {
        for (const { reject } of commits) reject(error)
        return
      }
      // The error may concern only some commits. Reject those for a lost partition, and bisect the rest.
      const { code, details } = asLogloomError(error)
      const isLost = (entry: OwnedPartition): boolean =>
        code === 'UNKNOWN_MEMBER' ||
        (code === 'STALE_GENERATION' &&
          entry.topic === details['topic'] &&
          entry.partition === details['partition'] &&
          entry.generation === details['actual'])
      const rest = commits.filter(({ offsets, reject }) => {
        const isRejected = offsets.some(isLost)
        if (isRejected) reject(error)
        return !isRejected
      })
      const half = rest.length < commits.length ? 0 : rest.length >> 1
      for (const part of [rest.slice(0, half), rest.slice(half)]) await this.#commitTogether(part)
    }
  }

  /** Calls `send` with the request fields of a commit, after all earlier commits have finished. */
  withCommit<R>(offsets: readonly OffsetCommit[], send: (fields: Frame) => Promise<R>): Promise<R> {
    return this.#serialize(() => this.#send(offsets, send))
  }

  /** Calls `callback` after all earlier commits have finished, and before any later one. It MUST NOT throw. */
  afterCommits(callback: () => void): void {
    void this.#serialize(async () => callback())
  }

  #serialize<R>(work: () => Promise<R>): Promise<R> {
    this.#nextCommits = undefined
    return this.#committing.run(work)
  }

  async #send<R>(
    offsets: readonly OffsetCommit[],
    send: (fields: Frame) => Promise<R>,
  ): Promise<R> {
    const writes = this.#events.beforeCommit(offsets)
    if (writes !== undefined) await writes
    const stale = offsets.find(({ memberId = this.#id }) => memberId !== this.#id)
    if (stale !== undefined) {
      const { topic, partition, generation: actual } = stale
      const cause = this.#replacedBy
      const message = `${topic}[${partition}] was read before this consumer rejoined its group: ${cause?.message}`
      throw new LogloomError('STALE_GENERATION', message, { topic, partition, actual }, { cause })
    }
    const memberId = this.#id
    const result = await send({
      group: this.#settings.groupId,
      memberId,
      sequence: ++this.#sequence,
      offsets: offsets.map(({ memberId: _memberId, ...entry }) => entry),
    }).catch(async (error: unknown) => {
      // After a reconnect, the rejection can precede the assignment that aborts the partition's handlers.
      if (hasCode(error, ['STALE_GENERATION', 'UNKNOWN_MEMBER'])) await this.#joining
      throw error
    })
    if (memberId === this.#id) this.#events.onCommitted(offsets)
    return result
  }

  /** A rebalance waits for these requests, so they overtake the client's data. */
  #acknowledge(op: 'commitOffsets' | 'releasePartitions', fields: Frame): Promise<Frame> {
    const timeoutMs = this.#settings.commitTimeoutMs
    return this.#connection.call(op, fields, { timeoutMs, route: controlRoute })
  }

  /** Releases revoked partitions, after the earlier commits. */
  async release(revoked: readonly OwnedPartition[]): Promise<void> {
    const { groupId: group } = this.#settings
    const partitions = revoked.map(({ topic, partition, generation }) => {
      return { topic, partition, generation }
    })
    await this.#committing.settled()
    try {
      for (let at = 0; at < partitions.length; at += partitionsPerRequest) {
        const chunk = partitions.slice(at, at + partitionsPerRequest)
        const fields = { group, memberId: this.#id, partitions: chunk }
        await this.#acknowledge('releasePartitions', fields)
      }
    } catch {
      // A removed member has nothing to release, and after a disconnect the broker revokes again on the next join.
    }
  }

  /**
   * Leaves the group, so that other members need not wait for the session timeout. A static member keeps its assignment
   * until the session times out.
   */
  async close(deadline: CloseDeadline): Promise<void> {
    if (this.#stop.signal.aborted) return
    this.#stop.abort()
    this.#stopListening()
    this.#stopPushes()
    await deadline.wait(this.#committing.settled())
    const { groupId: group, groupInstanceId } = this.#settings
    if (!this.#isJoinSent || this.#connection.closedBy) return
    if (this.#connection.moving) await deadline.wait(waitForMove(this.#connection))
    const link = this.#connection.link
    if (!link) return
    // One short attempt is enough. If it fails, the session timeout removes the member.
    const fields = { group, memberId: this.#id, stay: groupInstanceId !== undefined }
    await deadline.wait(link.channel.request('leaveGroup', fields, { timeoutMs: leaveTimeoutMs }))
  }

  async #join(link: Link): Promise<void> {
    const { clock, backoff, requestTimeoutMs } = this.#connection
    const { groupId, groupInstanceId, topics, pattern, assignor } = this.#settings
    const { autoOffsetReset, sessionTimeoutMs, rebalanceTimeoutMs } = this.#settings
    for (let attempt = 0; !this.#stop.signal.aborted && this.#connection.link === link; attempt++) {
      const memberId = this.#id
      this.#stopPushes()
      const sequencer = new AssignmentSequencer(frame => this.#onAssignmentFrame(link, frame))
      this.#stopPushes = link.onAssignment(groupId, memberId, frame => {
        checkAssignment(frame)
        if (Array.isArray(frame['disconnected'])) this.#takeOver(link, frame)
        else sequencer.push(frame)
      })
      try {
        const fields = {
          group: groupId,
          memberId,
          topics: topics.map(topicName),
          ...withoutUndefined({ pattern, groupInstanceId }),
          assignor,
          sessionTimeoutMs,
          rebalanceTimeoutMs,
          steps: true,
          notify: true,
          replays: true,
          ...(!this.#hasDiverged && { autoOffsetReset, excluded: this.#events.excluded() }),
        }
        this.#isJoinSent = true
        const response = await link.request('joinGroup', fields, {
          timeoutMs: requestTimeoutMs,
        })
        checkAssignment(response)
        if (typeof response['crashes'] === 'string') this.#events.onCrashes(response['crashes'])
        sequencer.onResponse(response)
        return
      } catch (error) {
        const failure = asLogloomError(error)
        if (this.#connection.link !== link) return
        if (!isTransient(failure)) {
          this.#fail(failure)
          return
        }
        await sleep(clock, fullJitterMs(attempt, backoff, clock), this.#stop.signal)
      }
    }
  }

  /** Removes the disconnected members whose processes have exited. The others may still be running their handlers. */
  #takeOver(link: Link, { disconnected, warning }: Frame): void {
    for (const memberId of (disconnected as readonly string[]).filter(hasProcessExited))
      this.#remove(link, memberId)
    if (typeof warning === 'string') warn(warning, 'LOGLOOM_TAKEOVER')
  }

  /** Nothing waits for the response. If this fails, the session timeout removes the member. */
  #remove(link: Link, memberId: string): void {
    link.channel.send({ op: 'leaveGroup', id: 0, group: this.#settings.groupId, memberId })
  }

  #onAssignmentFrame(link: Link, frame: Frame): void {
    if (this.#stop.signal.aborted || this.#connection.link !== link) return
    if (frame['error'] === undefined) {
      const { autoCommit, autoOffsetReset } = this.#settings
      // A group that never commits reads whatever is left from the beginning, and misses nothing if that has moved.
      const isRestarted =
        frame['onlyStarts'] === true && !autoCommit && autoOffsetReset === 'earliest'
      this.#events.onAssignment(assignmentOf(frame, !isRestarted))
      return
    }
    const error = LogloomError.fromWire(frame['error'] as WireError)
    // No other process has this member's ID: a stalled broker has applied one of its own earlier joins late.
    const isOwnJoin =
      this.#settings.groupInstanceId === undefined || error.details['holder'] === this.#id
    if (error.code === 'MEMBER_FENCED' && isOwnJoin) {
      void this.#join(link)
      return
    }
    this.#events.onLost(error)
    if (error.code !== 'UNKNOWN_MEMBER') {
      this.#fail(error)
      return
    }
    this.#takeNewId(error)
    void this.#join(link)
  }

  /** Its commits may be lost with their output, so it starts over from those that have survived. */
  #replaceMember(link: Link, divergence: LogloomError): void {
    this.#hasDiverged = true
    this.#remove(link, this.#id)
    this.#events.onLost(divergence)
    this.#takeNewId(divergence)
  }

  #takeNewId(cause: LogloomError): void {
    this.#id = randomId() + processTag()
    this.#sequence = 0
    this.#replacedBy = cause
  }

  #fail(error: LogloomError): void {
    if (this.#stop.signal.aborted) return
    this.#stop.abort()
    this.#stopListening()
    this.#stopPushes()
    this.#events.onFailed(error)
  }
}

const keyOf = ({ topic, partition, generation }: OwnedPartition): string =>
  `${topic}/${partition}/${generation}`

const leaveTimeoutMs = 5000
/** Keeps a request below the broker's limit on elements per frame. */
const partitionsPerRequest = 1500

function assignmentOf(frame: Frame, hasOffsets: boolean): Assignment {
  const rows = (key: string): readonly Frame[] => (frame[key] as readonly Frame[] | undefined) ?? []
  const partitionOf = (row: Frame): OwnedPartition => ({
    topic: String(row['topic']),
    partition: Number(row['partition']),
    generation: Number(row['generation']),
  })
  return {
    assigned: rows('assigned').map(row => ({
      ...partitionOf(row),
      offset: hasOffsets && typeof row['offset'] === 'number' ? row['offset'] : undefined,
      until: Number(row['until'] ?? Number.POSITIVE_INFINITY),
      partitions: Number(row['partitions'] ?? Number.POSITIVE_INFINITY),
    })),
    revoking: rows('revoking').map(partitionOf),
    gone: frame['after'] === undefined ? undefined : rows('gone').map(partitionOf),
  }
}
