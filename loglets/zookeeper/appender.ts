// Appends to one loglet in call order.
//
//   queue ──► multi[ check open, check writer W, create e/n, create e/n … ] ──► positions
//
// ZooKeeper processes a session's requests in order and numbers the entries, so positions follow call order. Small
// queued entries are batched; a large one is split into parts first (large-entry.ts).
//
// After a lost response, the appender fences itself by deleting the node of writer W, so that none of W's requests can
// take effect later. It then scans the entries for W's id (outcome.ts). Missing entries are resent under a new writer
// id, unless a later entry already has a position. A leader election therefore delays appends but does not make their
// outcome unknown.

import {
  type Entry,
  LogletError,
  LogletRefusedError,
  LogletSealedError,
  LogletUnavailableError,
  type Position,
  position,
} from '../contract.ts'
import { Knob } from '../knob.ts'
import { isConnectionError, isRejection } from './errors.ts'
import { commitWrites, countParts, discardDraft, guards, partWrites } from './large-entry.ts'
import {
  type AppendId,
  encodeInline,
  encodeManifest,
  partBytes,
  positionOf,
  splitIntoParts,
} from './layout.ts'
import { findOutcomes, type Outcomes } from './outcome.ts'
import { type LogletStore, tailOf } from './store.ts'
import { noData, type Write, type WriteResult } from './zookeeper.ts'

/** Limit on unacknowledged bytes; beyond it, appends are refused. */
const backlogBytesMax = 64 << 20
const entryOverheadBytes = 256
/** Entries per `multi` request. */
const groupEntriesMax = 256
/** In-flight limits. More would delay the connection's other requests. */
const inFlightBytesMax = 1 << 20
const inFlightGroupsMax = 8
/** ZooKeeper's counters overflow at 2^30 entries. This leaves a margin for other writers' in-flight appends. */
const positionsMax = new Knob('zookeeper.positions', 1_000_000_000)

/** Attempts per entry before the append fails. */
const attemptsMax = 5

interface QueuedAppend {
  readonly entry: Entry
  readonly length: number
  readonly resolve: (at: Position) => void
  readonly reject: (error: Error) => void
  attempts: number
}

/** A batch of entries sent in one request, or one large entry sent in parts. */
interface Group {
  readonly writer: string
  /** The writer's sequence number of the first entry; the rest are consecutive. */
  readonly first: number
  readonly entries: readonly QueuedAppend[]
  readonly bytes: number
  /** A lower bound for their positions. */
  readonly tail: number
  /** No response will arrive. */
  lost: boolean
  /** The position of a later entry that is already acknowledged. */
  before: number
}

export class Appender {
  private readonly store: LogletStore
  private readonly queue: QueuedAppend[] = []
  /** In-flight groups, in send order. */
  private groups: Group[] = []
  private backlogBytes = 0
  private inFlightBytes = 0
  private writer: string | undefined
  /** Entries sent by this writer. */
  private written = 0
  private isSending = false
  private sending: Promise<void> = Promise.resolve()
  private readonly cleaning = new Set<Promise<void>>()
  private wake = (): void => {}
  /** Creates the error for further appends once the appender is sealed or closed. */
  private endError: (() => Error) | undefined

  constructor(store: LogletStore) {
    this.store = store
  }

  append(entry: Entry, length: number): Promise<Position> {
    const refusal = this.admissionError(length)
    if (refusal !== undefined) return Promise.reject(refusal)
    const bytes = length + entryOverheadBytes
    this.backlogBytes += bytes
    return new Promise<Position>((resolve, reject) => {
      this.queue.push({
        entry,
        length,
        resolve: at => {
          this.backlogBytes -= bytes
          resolve(at)
        },
        reject: error => {
          this.backlogBytes -= bytes
          reject(error)
        },
        attempts: 0,
      })
      if (this.isSending) this.wake()
      else this.sending = this.sendLoop()
    })
  }

  /** Refuses queued appends. In-flight appends still get their response. */
  seal(): void {
    this.end(() => new LogletSealedError(`${this.store.options.name} is sealed`, 'refused'))
  }

  /** Resolves once nothing is in flight. */
  async settled(): Promise<void> {
    while (this.isSending) await this.sending
  }

  async close(): Promise<void> {
    this.end(() => this.store.closedError('refused'))
    await this.settled()
    await Promise.all(this.cleaning)
    if (this.writer === undefined) return
    // Best effort: removing the loglet deletes leftover writer nodes.
    const path = this.store.layout.writer(this.writer)
    await this.store.options.zookeeper.multi([{ type: 'delete', path }]).catch(() => {})
  }

  private admissionError(length: number): Error | undefined {
    if (this.endError !== undefined) return this.endError()
    const { options, watch } = this.store
    if (positionsMax.isReachedBy(watch.tail))
      return new LogletUnavailableError(
        `${options.name} has ${watch.tail} entries, close to ZooKeeper's counter limit: ` +
          'the log must continue in a new segment',
      )
    if (this.backlogBytes + length + entryOverheadBytes <= backlogBytesMax) return undefined
    return new LogletRefusedError(
      'backlog',
      `${options.name} has ${this.backlogBytes} bytes waiting for ZooKeeper, the limit is ${backlogBytesMax}`,
    )
  }

  private end(reason: () => Error): void {
    this.endError ??= reason
    for (const { reject } of this.queue.splice(0)) reject(this.endError())
    this.wake()
  }

  /** Runs until nothing is in flight. */
  private async sendLoop(): Promise<void> {
    this.isSending = true
    // Batch the appends that are made in the same tick.
    await Promise.resolve()
    while (this.queue.length > 0 || this.groups.length > 0)
      if (this.groups.some(group => group.lost)) {
        // Send nothing more until the outcome of the lost groups is known.
        if (this.groups.every(group => group.lost)) await this.recover()
        else await this.nextEvent()
      } else if (this.queue.length === 0 || this.isFull()) await this.nextEvent()
      else if (this.writer === undefined) await this.registerWriter()
      else await this.sendNext(this.writer)
    // Set in the same tick as the last queue check, so that the next append starts a new loop.
    this.isSending = false
  }

  private isFull(): boolean {
    return this.groups.length >= inFlightGroupsMax || this.inFlightBytes >= inFlightBytesMax
  }

  /** Resolves on the next response or append. Only the send loop calls it. */
  private nextEvent(): Promise<void> {
    return new Promise(resolve => {
      this.wake = resolve
    })
  }

  /** Creates a new writer node and reads the current tail. */
  private async registerWriter(): Promise<void> {
    const { store } = this
    const { layout, options } = store
    try {
      await store.request(async zookeeper => {
        // Use a new id for each attempt, because an attempt without a response may still take effect.
        const writer = options.random.hex(8)
        const [, result] = await zookeeper.multi([
          { type: 'create', path: layout.writer(writer), data: noData },
          { type: 'set', path: layout.entries, data: noData },
        ])
        store.watch.merge(tailOf(result?.stat), false)
        this.writer = writer
        this.written = 0
      })
    } catch (error) {
      for (const { reject } of this.queue.splice(0)) reject(store.errorOf(error) as Error)
    }
  }

  private async sendNext(writer: string): Promise<void> {
    let count = 0
    let bytes = 0
    for (; count < Math.min(this.queue.length, groupEntriesMax); count++) {
      const { length } = this.queue[count] as QueuedAppend
      if (count > 0 && bytes + length > partBytes) break
      bytes += length
    }
    const entries = this.queue.splice(0, count)
    for (const append of entries) append.attempts++
    const group: Group = {
      writer,
      first: this.written,
      entries,
      bytes,
      tail: this.store.watch.tail,
      lost: false,
      before: Number.POSITIVE_INFINITY,
    }
    this.written += count
    this.groups.push(group)
    if (bytes > partBytes) return this.sendLarge(group)
    const { layout } = this.store
    const creations = entries.map(({ entry, length }, i) => ({
      type: 'create' as const,
      path: layout.nextEntry,
      data: encodeInline({ writer, number: group.first + i }, entry, length),
      sequential: true,
    }))
    this.send(group, bytes, [...guards(layout, writer), ...creations])
  }

  /** Resolves once the last request was sent. */
  private async sendLarge(group: Group): Promise<void> {
    const { layout, options } = this.store
    const { entry, length } = group.entries[0] as QueuedAppend
    const author = { writer: group.writer, number: group.first }
    const draft = { parts: countParts(length), tail: group.tail }
    const failure: { error?: unknown } = {}
    let i = 0
    for (const data of splitIntoParts(entry, length)) {
      while (this.inFlightBytes >= inFlightBytesMax) await this.nextEvent()
      if ('error' in failure || this.endError !== undefined) break
      this.inFlightBytes += data.length
      const sent = options.zookeeper.multi(partWrites(layout, author, draft, i++, data))
      sent
        .catch((error: unknown) => {
          if (!('error' in failure)) failure.error = error
        })
        .finally(() => {
          this.inFlightBytes -= data.length
          this.wake()
        })
    }
    if ('error' in failure) this.onError(group, failure.error)
    else if (this.endError === undefined) {
      const manifest = encodeManifest(author, entry, length)
      this.send(group, 0, commitWrites(layout, author, length, manifest), failure)
    } else {
      this.removeGroup(group)
      group.entries[0]?.reject(this.endError())
      this.discard(group)
    }
  }

  private send(
    group: Group,
    bytes: number,
    writes: readonly Write[],
    earlier: { readonly error?: unknown } = {},
  ): void {
    this.inFlightBytes += bytes
    this.store.options.zookeeper
      .multi(writes)
      .then(
        results => this.onResponse(group, results),
        // If an earlier part was rejected, report that as the root cause.
        error => this.onError(group, 'error' in earlier ? earlier.error : error),
      )
      .finally(() => {
        this.inFlightBytes -= bytes
        this.wake()
      })
  }

  private onResponse(group: Group, results: readonly WriteResult[]): void {
    const positions = results.slice(-group.entries.length).map(({ path }) => positionOf(path))
    for (const earlier of this.groups.slice(0, this.groups.indexOf(group)))
      earlier.before = Math.min(earlier.before, positions[0] as number)
    this.removeGroup(group)
    this.store.watch.merge((positions.at(-1) as number) + 1, false)
    group.entries.forEach(({ resolve }, i) => resolve(position(positions[i] as number)))
  }

  private onError(group: Group, error: unknown): void {
    const isFenced = isRejection(error, 'NO_NODE', 1)
    if (isConnectionError(error) || isFenced) {
      group.lost = true
      return
    }
    this.removeGroup(group)
    if (isRejection(error, 'NO_NODE', 0)) {
      this.store.watch.merge(0, true)
      this.seal()
      for (const { reject } of group.entries)
        reject(new LogletSealedError(`${this.store.options.name} is sealed`, 'refused'))
    } else for (const { reject } of group.entries) reject(this.store.errorOf(error) as Error)
    this.discard(group)
  }

  private removeGroup(group: Group): void {
    this.groups = this.groups.filter(other => other !== group)
  }

  /** Deletes the parts of a large entry that will never be committed. */
  private discard({ bytes, writer, first }: Group): void {
    if (bytes <= partBytes) return
    const { options, layout } = this.store
    const author: AppendId = { writer, number: first }
    // If this fails, a trim or the removal of the loglet deletes them.
    const done = discardDraft(options.zookeeper, layout, author, countParts(bytes))
      .catch(() => {})
      .finally(() => this.cleaning.delete(done))
    this.cleaning.add(done)
  }

  /** Settles or requeues the groups that got no response. */
  private async recover(): Promise<void> {
    const groups = this.groups
    const { writer } = groups[0] as Group
    const from = Math.min(...groups.map(({ tail }) => tail))
    this.writer = undefined
    let outcomes: Outcomes
    try {
      outcomes = await findOutcomes(this.store, writer, from)
    } catch (error) {
      this.groups = []
      const reason = asUnknownOutcome(this.store.errorOf(error))
      for (const { reject } of [
        ...groups.flatMap(({ entries }) => entries),
        ...this.queue.splice(0),
      ])
        reject(reason)
      return
    }
    this.groups = []
    for (const group of groups) if (!outcomes.found.has(group.first)) this.discard(group)
    // Go backwards: an entry is valid only if no later entry has an earlier position.
    let before = Number.POSITIVE_INFINITY
    const settle: (() => void)[] = []
    const retries: QueuedAppend[] = []
    for (const group of groups.toReversed()) {
      before = Math.min(before, group.before)
      for (const [i, append] of [...group.entries.entries()].reverse()) {
        const at = outcomes.found.get(group.first + i)
        if (at !== undefined && at < before) {
          before = at
          settle.push(() => append.resolve(position(at)))
        } else if (at === undefined && outcomes.complete && this.endError !== undefined)
          settle.push(() => append.reject((this.endError as () => Error)()))
        else if (
          at === undefined &&
          outcomes.complete &&
          before === Number.POSITIVE_INFINITY &&
          append.attempts < attemptsMax
        )
          retries.push(append)
        else settle.push(() => append.reject(this.lostError()))
      }
    }
    this.store.watch.merge(Math.max(-1, ...outcomes.found.values()) + 1, false)
    for (const step of settle.reverse()) step()
    this.queue.unshift(...retries.reverse())
  }

  private lostError(): Error {
    return new LogletUnavailableError(
      `${this.store.options.name}: the connection was lost, and the entry can no longer be appended in order`,
    )
  }
}

/** If recovery fails for any reason, the entry may have been written. */
function asUnknownOutcome(error: unknown): Error {
  if (error instanceof LogletError && error.outcome === 'unknown') return error
  return new LogletUnavailableError((error as Error).message, error)
}
