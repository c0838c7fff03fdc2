// The fetch sessions of a broker, and the rules for their ids and epochs (KIP-227).
//
//   epoch -1   closes the given session, if any, and fetches without one
//   epoch 0    closes the given session, if any, and starts a new one
//   epoch n    continues the session; the request and the response hold only what has changed
//
// Guarantees: sessions and their partitions are bounded; beyond that, clients fetch without a session. A session serves
// one request at a time, and only the principal that created it. It survives a reconnect.

import { Knob } from '../../../loglets/knob.ts'
import { userKey } from '../../core/security/subject.ts'
import type { Caller } from '../../service/caller.ts'
import type { HandlerContext } from '../../service/context.ts'
import type { ClusterMetadata } from '../cluster-metadata.ts'
import { kafkaError } from '../errors.ts'
import { type FetchRequest, FetchSession } from './session.ts'

const sessionsMax = new Knob('kafka.fetchSessions', 10_000)
/** The partitions of all sessions may use memory equal to this fraction of the memory budget. */
const memoryShare = 1 / 8
/** Memory for a partition and its listener. */
const partitionBytes = 512
/** A session that is unused for this long may be evicted (Kafka's min.incremental.fetch.session.eviction.ms). */
const evictableAfterMs = 120_000
/** No topic has a longer name, so a session that holds one is not worth its memory. */
const topicNameLengthMax = 249
const int32Max = 2 ** 31 - 1

interface CachedSession {
  readonly session: FetchSession
  /** With its subject, see `userKey`. */
  readonly principal: string
  readonly usesTopicIds: boolean
  /** The partitions that count toward the limit. */
  size: number
  usedAt: number
  isBusy: boolean
  /** The connection that used it last, until that closes or uses another session. */
  attached: { readonly caller: Caller; readonly stops: readonly (() => void)[] } | undefined
}

export class FetchSessionCache {
  private readonly context: HandlerContext
  private readonly metadata: ClusterMetadata
  private readonly partitionsMax: number
  /** By id, least recently used first. */
  private readonly sessions = new Map<number, CachedSession>()
  /** Sessions without a connection, which are evicted first. */
  private readonly detached = new Set<CachedSession>()
  private readonly byCaller = new WeakMap<Caller, CachedSession>()

  constructor(context: HandlerContext, metadata: ClusterMetadata) {
    this.context = context
    this.metadata = metadata
    this.partitionsMax = (context.load.budget.hardBytes * memoryShare) / partitionBytes
  }

  /** The session with the request applied, which the caller MUST {@link release}, or an error code. */
  async acquire(
    caller: Caller,
    request: FetchRequest,
    version: number,
  ): Promise<FetchSession | number> {
    const { sessionEpoch, sessionId } = request
    const principal = userKey(caller.principal)
    const usesTopicIds = version >= 13
    const found = this.sessions.get(sessionId)
    const cached = found?.principal === principal ? found : undefined
    if (isFullFetch(request)) {
      if (cached !== undefined) this.remove(cached)
      const session = new FetchSession(this.context, this.metadata)
      await session.update(request, true)
      const fresh = { session, principal, usesTopicIds, size: 0, usedAt: 0, isBusy: true }
      if (sessionEpoch === 0) this.add({ ...fresh, attached: undefined }, caller)
      return session
    }
    if (cached === undefined) return kafkaError.fetchSessionIdNotFound
    const { session } = cached
    if (session.epoch !== sessionEpoch || cached.isBusy) return kafkaError.invalidFetchSessionEpoch
    if (cached.usesTopicIds !== usesTopicIds) return kafkaError.fetchSessionTopicIdError
    cached.isBusy = true
    session.epoch = sessionEpoch === int32Max ? 1 : sessionEpoch + 1
    this.attach(cached, caller)
    await session.update(request, false)
    if (session.id === 0 || session.size === 0) this.remove(cached)
    else if (!this.resize(cached)) {
      this.evict(cached)
      session.suspend()
      return kafkaError.fetchSessionIdNotFound
    }
    return session
  }

  release(session: FetchSession): void {
    const cached = this.sessions.get(session.id)
    if (cached === undefined) {
      session.suspend()
      return
    }
    cached.isBusy = false
    cached.usedAt = this.context.broker.clock.now()
    this.sessions.delete(session.id)
    this.sessions.set(session.id, cached)
    if (cached.attached?.caller.isClosing !== false) this.detach(cached)
  }

  private add(cached: CachedSession, caller: Caller): void {
    while (sessionsMax.isReachedBy(this.sessions.size)) if (!this.evictOne()) return
    if (!this.resize(cached)) return
    const { session } = cached
    while (session.id === 0 || this.sessions.has(session.id)) {
      session.id = Number.parseInt(this.context.broker.random.hex(4), 16) % int32Max
    }
    this.sessions.set(session.id, cached)
    this.context.stats.fetchSessions.sessions++
    this.attach(cached, caller)
  }

  /** Accounts for the session's partitions, evicting others if necessary. @returns false if they do not fit */
  private resize(cached: CachedSession): boolean {
    const stats = this.context.stats.fetchSessions
    const { nameLengthMax, size } = cached.session
    if (size > this.partitionsMax || nameLengthMax > topicNameLengthMax) return false
    while (stats.partitions + size - cached.size > this.partitionsMax)
      if (!this.evictOne()) return false
    stats.partitions += size - cached.size
    cached.size = size
    return true
  }

  /** Sessions in use are never evicted: their clients would create new ones, and evict each other in turn. */
  private evictOne(): boolean {
    let [victim] = this.detached
    if (victim === undefined)
      for (const cached of this.sessions.values()) {
        if (cached.isBusy) continue
        if (this.context.broker.clock.now() - cached.usedAt >= evictableAfterMs) victim = cached
        break
      }
    if (victim !== undefined) this.evict(victim)
    return victim !== undefined
  }

  private evict(cached: CachedSession): void {
    this.context.stats.fetchSessions.evictions++
    this.remove(cached)
  }

  /** A request that is using the session completes without it. */
  private remove(cached: CachedSession): void {
    if (!this.sessions.delete(cached.session.id)) return
    const stats = this.context.stats.fetchSessions
    stats.sessions--
    stats.partitions -= cached.size
    cached.session.id = 0
    this.detach(cached)
    this.detached.delete(cached)
  }

  private attach(cached: CachedSession, caller: Caller): void {
    if (cached.attached?.caller === caller) return
    // A connection has listeners for only one session, even if its client abandons sessions without closing them.
    const previous = this.byCaller.get(caller)
    if (previous !== undefined) this.detach(previous)
    this.detach(cached)
    this.detached.delete(cached)
    const { session } = cached
    // The session has missed changes, and this connection may have other permissions.
    session.changeAll()
    const stops = [caller.onClosing(() => this.detach(cached))]
    if (caller.access !== undefined) stops.push(caller.onReauthorize(() => session.changeAll()))
    cached.attached = { caller, stops }
    this.byCaller.set(caller, cached)
  }

  private detach(cached: CachedSession): void {
    const { attached } = cached
    cached.attached = undefined
    if (attached !== undefined) {
      for (const stop of attached.stops) stop()
      this.byCaller.delete(attached.caller)
    }
    if (cached.isBusy) return
    cached.session.suspend()
    this.detached.add(cached)
  }
}

/** Whether the request lists all its partitions, and expects all in the response. */
export function isFullFetch({ sessionEpoch }: FetchRequest): boolean {
  return sessionEpoch === 0 || sessionEpoch === -1
}

/** True for the last request of a consumer, which ends its session and asks for no records. */
export function closesSession({ sessionEpoch, sessionId, topics }: FetchRequest): boolean {
  return sessionEpoch === -1 && sessionId !== 0 && topics.length === 0
}
