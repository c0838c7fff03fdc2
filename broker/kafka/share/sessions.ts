// Share sessions (KIP-932): the partitions that a member fetches from this broker, and the order of its requests.
//
// Guarantees: a session ends with the connection that opened it, and the member's records in its partitions are then
// released. The number of sessions and of their partitions is bounded.

import type { AcquiredRun } from '../../core/state/share/acquire-records.ts'
import { ackTypes } from '../../core/state/share/commands.ts'
import { topicPartitionKey } from '../../core/state/share/share-group.ts'
import type { HandlerContext } from '../../service/context.ts'
import type { KafkaCaller } from '../caller.ts'
import { ApiError, kafkaError } from '../errors.ts'
import { AckRuns, type Holder, proposeBrokerAcks } from './acks.ts'

export const openEpoch = 0
export const closeEpoch = -1
const epochMax = 2 ** 31 - 1

const shareSessionsMax = 10_000
const shareSessionsPerConnectionMax = 100
/** The sessions may have one partition per this much of the memory budget. A partition uses about 40 bytes. */
const budgetBytesPerPartition = 512
/** A topic uses as much memory as this many partitions. */
const topicWeight = 8
/** This many characters of the group name, which is stored twice, use as much memory as a partition. */
const charactersPerWeight = 10

export interface SessionTopic {
  /** Kafka's topic id. */
  readonly uuid: string
  readonly partitions: Set<number>
}

export interface ShareSession extends Holder {
  /** By Logloom's topic id. */
  readonly topics: Map<number, SessionTopic>
  /** The acquisitions that are being read. Their fetch releases them itself if the session ends. */
  readonly unsent: Set<readonly AcquiredRun[]>
  /** Aborted when the session ends. */
  readonly signal: AbortSignal
}

interface Entry {
  readonly session: ShareSession
  readonly abort: AbortController
  nextEpoch: number
  /** Its name, partitions and topics, as counted in `ShareSessions.weight`. */
  weight: number
}

export class ShareSessions {
  private readonly context: HandlerContext
  private readonly entries = new Map<string, Entry>()
  private readonly perConnection = new WeakMap<KafkaCaller, { count: number }>()
  private weight = 0

  constructor(context: HandlerContext) {
    this.context = context
  }

  /** Replaces the member's previous session, whose records stay locked. @throws ApiError */
  open(caller: KafkaCaller, holder: Holder): ShareSession {
    // Nothing would end the session.
    if (caller.isClosing)
      throw new ApiError(kafkaError.shareSessionNotFound, 'the connection is closing')
    const previous = this.entries.get(keyOf(holder))
    if (previous !== undefined) this.remove(previous.session)
    const own = this.perConnection.get(caller) ?? { count: 0 }
    this.perConnection.set(caller, own)
    if (this.entries.size >= shareSessionsMax)
      throw limitReached(`the broker has ${shareSessionsMax} share sessions (shareSessionsMax)`)
    if (own.count >= shareSessionsPerConnectionMax)
      throw limitReached(
        `the connection has ${own.count} share sessions (shareSessionsPerConnectionMax)`,
      )
    const abort = new AbortController()
    const session: ShareSession = {
      ...holder,
      topics: new Map(),
      unsent: new Set(),
      signal: abort.signal,
    }
    this.entries.set(keyOf(holder), { session, abort, nextEpoch: 1, weight: 0 })
    own.count++
    const unsubscribe = caller.onClosing(() => void this.close(session))
    abort.signal.addEventListener('abort', () => {
      own.count--
      unsubscribe()
    })
    return session
  }

  /** Finds the session of a request, and advances its epoch. @throws ApiError */
  resume(holder: Holder, epoch: number): ShareSession {
    const entry = this.entries.get(keyOf(holder))
    if (entry === undefined && epoch !== openEpoch)
      throw new ApiError(kafkaError.shareSessionNotFound, 'no such share session: open a new one')
    if (entry === undefined || (epoch !== entry.nextEpoch && epoch !== closeEpoch))
      throw new ApiError(
        kafkaError.invalidShareSessionEpoch,
        `unexpected share session epoch ${epoch}: open a new session with ShareFetch`,
      )
    entry.nextEpoch = (entry.nextEpoch % epochMax) + 1
    return entry.session
  }

  /** Call after changing the session's partitions. @throws ApiError if they are too many */
  resize(session: ShareSession): void {
    const entry = this.entries.get(keyOf(session))
    if (entry?.session !== session) return
    this.weight -= entry.weight
    entry.weight = Math.ceil(session.group.length / charactersPerWeight)
    for (const [id, { partitions }] of session.topics)
      if (partitions.size === 0) session.topics.delete(id)
      else entry.weight += topicWeight + partitions.size
    this.weight += entry.weight
    if (this.weight * budgetBytesPerPartition > this.context.load.budget.hardBytes)
      throw limitReached('the share sessions have more partitions than memoryBudgetBytes allows')
  }

  /** Ends the session and releases the member's records. Never rejects. */
  async close(session: ShareSession): Promise<void> {
    if (session.signal.aborted) return
    this.remove(session)
    const group = this.context.broker.shareGroup(session.group)
    const unsent = new Set<string>()
    for (const [topicId, partition, first, count] of [...session.unsent].flat())
      for (let i = 0; i < count; i++)
        unsent.add(`${topicPartitionKey(topicId, partition)}/${first + i}`)
    const held = new AckRuns()
    for (const [topicId, { partitions }] of session.topics)
      for (const partition of partitions) {
        const key = topicPartitionKey(topicId, partition)
        for (const offset of group?.partitions.get(key)?.heldBy(session.memberId) ?? [])
          if (!unsent.has(`${key}/${offset}`))
            held.add([topicId, partition, offset, 1, ackTypes.release, 0])
      }
    await proposeBrokerAcks(this.context, session, held.runs)
  }

  /** Ends the session without releasing records. */
  remove(session: ShareSession): void {
    const entry = this.entries.get(keyOf(session))
    if (entry?.session !== session) return
    this.entries.delete(keyOf(session))
    this.weight -= entry.weight
    entry.abort.abort()
  }
}

/** A member id has no spaces. */
function keyOf({ group, memberId }: Holder): string {
  return `${memberId} ${group}`
}

function limitReached(reason: string): ApiError {
  return new ApiError(kafkaError.shareSessionLimitReached, `${reason}: close unused consumers`)
}
