// The client side of the `native` loglet, the Delos paper's NativeLoglet. append-client.ts calls the sequencer;
// seal.ts, find-tail.ts (with repair.ts) and read.ts call the log servers.
//
// Meets the Loglet contract while a quorum of the log servers responds; appends also need the sequencer. If this
// process has a replica, the tail and the heads come directly from it.

import { setMaxListeners } from 'node:events'
import type { CachePool } from '../cache/cache-pool.ts'
import {
  type Conflict,
  type Entry,
  type LogItem,
  type Loglet,
  LogletClosedError,
  LogletSealedError,
  LogletUnavailableError,
  type Position,
  padding,
  position,
  type Slice,
  type SliceResult,
  type TailListener,
  type TailState,
} from '../contract.ts'
import { entryBytes, entrySizeError } from '../entry-size.ts'
import { majority } from '../majority.ts'
import { type Message, NetError, RemoteError } from '../ports/net.ts'
import { TailWatch } from '../tail-watch.ts'
import { AppendClient } from './append-client.ts'
import { findTail } from './find-tail.ts'
import { HeadCache } from './head-cache.ts'
import type { LocalServer } from './log-server.ts'
import { listField, parseItems, parseState, type ReplicaState, verbs } from './messages.ts'
import type { LogServerId } from './placement.ts'
import {
  callQuorum,
  callServer,
  type LogletContext,
  type ServerResponse,
  sealQuorum,
} from './quorum.ts'
import { type ReadRequest, readItems, readSlices } from './read.ts'
import type { Replica } from './replica.ts'
import { NativeRunReads } from './run-reads.ts'
import { seal } from './seal.ts'
import { sealedEnd } from './sealed-end.ts'
import type { Sequencer } from './sequencer.ts'

export interface NativeLogletOptions
  extends Omit<LogletContext, 'knownTail' | 'closing' | 'undecided'> {
  /** The sequencer, when it runs in this process. */
  readonly sequencer: Sequencer | undefined
  readonly localServer: LocalServer | undefined
  /** Identifies this client to the sequencer; unique per process and loglet. */
  readonly client: string
  /** The log servers ack before they sync. */
  readonly acksEarly: boolean
  /** The pool for the cached heads. */
  readonly caches?: CachePool | undefined
}

const waitTimeoutMs = 2000
const trimTimeoutMs = 2000
const syncTimeoutMs = 2000
const trimGraceMs = 50
/** Later, another node may have repaired the loglet to a higher tail. */
const sealReuseMs = 50
const watchRetryMs = 100

export class NativeLoglet implements Loglet {
  readonly kind = 'native'
  readonly runs: NativeRunReads
  private readonly options: NativeLogletOptions
  private readonly context: LogletContext
  private readonly closer = new AbortController()
  private readonly watch = new TailWatch()
  private readonly appends: AppendClient
  /** The id of this node's log server, if the loglet has a replica there. */
  private readonly localStore: string | undefined
  /** Lower bound on the global tail. */
  private committed = 0
  private following: Promise<void> | undefined
  /** The replica in this process, while the tail is followed there. */
  private followed: Replica | undefined
  /** Heads that came with a wait, or from this client's appends. Set by `readHeads` while the loglet is open. */
  private heads: HeadCache | undefined
  /** The responses to `seal` save a round trip for a `checkTail` that follows it at once. */
  private lastSeal: { at: number; responses: readonly ServerResponse<ReplicaState>[] } | undefined
  private trimmed = 0
  /** A quorum has reported its trim point. */
  private trimKnown = false
  private closed: Promise<void> | undefined

  constructor(options: NativeLogletOptions) {
    this.options = options
    const knownTail = (): number => this.committed
    const closing = this.closer.signal
    const localReplica = (): Replica | undefined => this.localReplica
    this.context = { ...options, knownTail, closing, localReplica, undecided: { since: undefined } }
    this.runs = new NativeRunReads(this.context)
    // One listener per request.
    setMaxListeners(0, closing)
    this.localStore = options.placement.servers.find(({ node }) => node === options.net.self)?.store
    const cache = (at: Position, entry: Entry): void => {
      if (this.followed === undefined) this.heads?.add(at, entry)
    }
    this.appends = new AppendClient({
      ...options,
      context: this.context,
      sentEntries: this.localStore === undefined ? undefined : options.localServer?.sentEntries,
      onAppended: (at, entry) => {
        cache(at, entry)
        this.commit(at + 1)
      },
      onPadding: at => cache(at, padding),
      onTail: tail => {
        this.commit(tail)
        // The sequencer sends this node no commit notice for it.
        this.localReplica?.observeKnownTail(tail)
      },
    })
  }

  get assignedTail(): number | undefined {
    return this.options.sequencer?.next ?? this.followed?.next
  }

  get isSequencer(): boolean {
    return this.options.sequencer !== undefined
  }

  get stripeUnit(): number {
    return this.options.placement.stripeUnit
  }

  append(entry: Entry): Promise<Position> {
    return this.appendBelow(entry, position(Infinity)) as Promise<Position>
  }

  appendBelow(entry: Entry, limit: Position, endsUnit?: boolean): Promise<Position | Conflict> {
    if (this.closed !== undefined) return Promise.reject(this.closedError('refused'))
    const sizeError = entrySizeError(entryBytes(entry))
    if (sizeError !== undefined) return Promise.reject(sizeError)
    if (this.watch.sealed)
      return Promise.reject(new LogletSealedError(`loglet ${this.context.id} is sealed`, 'refused'))
    return this.appends.append({ entry, limit: limit < Infinity ? limit : undefined, endsUnit })
  }

  async checkTail(signal?: AbortSignal): Promise<TailState> {
    signal?.throwIfAborted()
    if (this.closed !== undefined) throw this.closedError('unknown')
    const { context, lastSeal } = this
    this.lastSeal = undefined
    const state = await this.rethrowClosed(
      lastSeal !== undefined && context.clock.now() - lastSeal.at < sealReuseMs
        ? sealedEnd(context, lastSeal.responses, signal)
        : findTail(context, signal, this.appends.isSequencerSealed),
    )
    if (state.sealed) {
      // Pending appends become unknown: no caller may see "sealed at T" while an ack can still arrive.
      this.appends.reset(new LogletSealedError(`loglet ${this.context.id} was sealed`, 'unknown'))
    }
    // A sealed tail is provisional: the chain may end the segment before it, so it is not recorded as committed.
    if (state.sealed) this.learnSeal(state.tail)
    else this.commit(state.tail)
    // This client may have learned a higher tail in the meantime.
    return { ...state, tail: position(Math.max(state.tail, this.committed)) }
  }

  /** Syncs on a quorum, so that every quorum includes a server that has the entries on disk. */
  async sync(): Promise<void> {
    if (!this.options.acksEarly) return
    if (this.closed !== undefined) throw this.closedError('unknown')
    const upTo = this.committed
    const isSynced = (reply: Message): boolean => {
      const { tail, sealed, cut } = parseState(reply)
      if (tail >= upTo && !cut) return true
      throw new Error(`it ends at ${tail}${sealed ? ', sealed' : ''}`)
    }
    const fields = { upTo, timeoutMs: syncTimeoutMs }
    await this.rethrowClosed(
      callQuorum(this.context, verbs.sync, fields, isSynced, { timeoutMs: syncTimeoutMs * 2 }),
    )
  }

  readNext(
    from: Position,
    to: Position,
    maxBytes: number,
    signal?: AbortSignal,
  ): Promise<readonly LogItem[]> {
    return this.read({ from, to, maxBytes }, signal)
  }

  readHeads(
    from: Position,
    to: Position,
    maxBytes: number,
    headOffset: number,
    signal?: AbortSignal,
  ): Promise<readonly LogItem[]> {
    return this.read({ from, to, maxBytes, headOffset }, signal)
  }

  async readSlices(
    slices: readonly Slice[],
    signal?: AbortSignal,
  ): Promise<readonly SliceResult[]> {
    signal?.throwIfAborted()
    if (this.closed !== undefined) throw this.closedError('unknown')
    return this.rethrowClosed(readSlices(this.context, this.runs, slices, signal))
  }

  waitTail(beyond: Position, signal?: AbortSignal): Promise<TailState> {
    const waiting = this.watch.wait(beyond, signal)
    if (this.watch.watched) this.following ??= this.follow()
    return waiting
  }

  followTail(listener: TailListener, signal: AbortSignal): Promise<TailState> {
    const sealed = this.watch.follow(listener, signal)
    if (this.watch.watched) this.following ??= this.follow()
    return sealed
  }

  peekHead(at: Position, offset: number): Uint8Array | undefined {
    return this.headCache(at, offset)?.get(at)
  }

  async prefixTrim(before: Position): Promise<Position> {
    if (this.closed !== undefined) throw this.closedError('unknown')
    // There may be entries that this client does not know of yet, so check the tail first.
    if (before > this.watch.tail) await this.checkTail()
    const target = Math.min(before, this.watch.tail)
    if (target > this.trimmed || !this.trimKnown) {
      // A pure query needs only one response: a missing replica must not prevent the log from opening.
      const fallbackResponses = sealQuorum(this.context.placement.servers.length)
      const minimum = target === 0 ? { minResponses: 1 } : { fallbackResponses }
      const options = { timeoutMs: trimTimeoutMs, graceMs: trimGraceMs, ...minimum }
      const fields = { before: target }
      const responses = await this.rethrowClosed(
        callQuorum(this.context, verbs.trim, fields, parseState, options),
      )
      // Entries that one server of a quorum has trimmed may be gone on all of them.
      this.trimmed = Math.max(this.trimmed, target, ...responses.map(({ value }) => value.trimmed))
      this.heads?.dropBelow(this.trimmed)
      this.trimKnown ||= responses.length >= majority(this.context.placement.servers.length)
    }
    return position(this.trimmed)
  }

  async seal(): Promise<void> {
    if (this.closed !== undefined) throw this.closedError('unknown')
    const responses = await this.rethrowClosed(seal(this.context))
    this.lastSeal = { at: this.context.clock.now(), responses }
    this.options.sequencer?.onSealed()
  }

  close(): Promise<void> {
    this.closed ??= this.shutDown()
    return this.closed
  }

  private async shutDown(): Promise<void> {
    const error = this.closedError('unknown')
    this.appends.reset(error)
    this.closer.abort(error)
    this.watch.end(error)
    this.heads?.close()
    await this.following
  }

  private get localReplica(): Replica | undefined {
    const { id, localServer } = this.options
    return this.localStore === undefined ? undefined : localServer?.findReplica(id, this.localStore)
  }

  /**
   * Also notifies the sequencer, which keeps entries until it learns of the seal and may have nothing to send that
   * would reveal it.
   */
  private learnSeal(tail: number): void {
    this.watch.merge(tail, true)
    this.heads?.close()
    this.heads = undefined
    this.options.sequencer?.onSealed()
  }

  private async read(request: ReadRequest, signal?: AbortSignal): Promise<readonly LogItem[]> {
    signal?.throwIfAborted()
    if (this.closed !== undefined) throw this.closedError('unknown')
    const { from, to, maxBytes, headOffset } = request
    if (from >= to) return []
    const cached =
      headOffset === undefined ? [] : this.headCache(from, headOffset)?.read(from, to, maxBytes)
    if (cached?.length) return cached
    return this.rethrowClosed(readItems(this.context, request, signal))
  }

  /** The cache for a reader that continues at `from`. The first call starts the caching. */
  private headCache(from: number, offset: number): HeadCache | undefined {
    if (this.watch.sealed || this.closed !== undefined || from < this.trimmed) return undefined
    if (this.followed !== undefined) return this.followed.headCache(offset)
    if (this.heads?.offset !== offset) {
      this.heads?.close()
      this.heads = new HeadCache(offset, this.options.caches)
    }
    this.heads.dropBelow(from)
    return this.heads
  }

  private commit(tail: number): void {
    this.committed = Math.max(this.committed, tail)
    this.watch.merge(this.committed, false)
  }

  /** Follows the tail on the log servers while there are waiters. */
  private async follow(): Promise<void> {
    const { clock, net, readOrder } = this.context
    let attempt = 0
    while (this.watch.watched && !this.closer.signal.aborted) {
      const { servers } = readOrder
      const server = servers[attempt % servers.length] as LogServerId
      const replica = server.node === net.self ? this.localReplica : undefined
      try {
        if (replica !== undefined) {
          await this.followReplica(replica)
          continue
        }
        // A remote server without news may be cut off from the sequencer, so the next wait goes to another one.
        attempt = (await this.poll(server)) || server.node === net.self ? 0 : attempt + 1
        if (readOrder.isDown(servers[attempt % servers.length] as LogServerId)) attempt = 0
      } catch (error) {
        if (this.closer.signal.aborted) break
        readOrder.onFailure(server, error)
        // If all servers are suspected, their order does not change.
        attempt = readOrder.servers[0] === servers[0] ? attempt + 1 : 0
        await clock.sleep(watchRetryMs, this.closer.signal).catch(() => {})
      }
    }
    this.following = undefined
  }

  /** Ends with the seal. */
  private async followReplica(replica: Replica): Promise<void> {
    this.followed = replica
    try {
      const { tail } = await replica.followKnownTail(
        known => this.commit(known),
        this.closer.signal,
      )
      this.commit(tail)
      this.learnSeal(tail)
    } finally {
      this.followed = undefined
    }
  }

  /** One long poll. Returns false if it timed out. */
  private async poll(server: LogServerId): Promise<boolean> {
    const { heads, watch } = this
    const known = watch.tail
    const fields = { known, timeoutMs: waitTimeoutMs, headOffset: heads?.offset }
    const options = { timeoutMs: waitTimeoutMs * 2 }
    const reply = await callServer(this.context, server, verbs.wait, fields, options)
    const { knownTail, sealed } = parseState(reply)
    if (reply.heads !== undefined)
      for (const item of parseItems(listField(reply, 'heads'), known, knownTail))
        if (item.kind === 'entry') heads?.add(item.position, [item.bytes])
    this.commit(knownTail)
    if (sealed) this.learnSeal(knownTail)
    return knownTail > known
  }

  /** Reports a step that close() aborted as LOGLET_CLOSED, and a network error as LOGLET_UNAVAILABLE. */
  private async rethrowClosed<T>(work: Promise<T>): Promise<T> {
    try {
      return await work
    } catch (error) {
      if (this.closed !== undefined) throw this.closedError('unknown')
      if (error instanceof NetError || error instanceof RemoteError)
        throw new LogletUnavailableError(`loglet ${this.context.id}: ${error.message}`, error)
      throw error
    }
  }

  private closedError(outcome: 'refused' | 'unknown'): LogletClosedError {
    return new LogletClosedError(`loglet ${this.options.id} is closed`, outcome)
  }
}
