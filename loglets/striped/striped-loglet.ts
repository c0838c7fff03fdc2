// The `striped` loglet combines S inner loglets into one (architecture.md 4.4; StripedLoglet in the Delos paper). An
// append is acked only when every earlier position on every stripe is filled:
//
//   stripe 0   | 0 | 2 | 4 |           tails 3, 1  →  open tail min(3*2+0, 1*2+1) = 3
//   stripe 1   | 1 |                   position 4 is durable and waits for 3
//
// It meets the Loglet contract if its stripes do, and is available while every stripe is. Appends go to the first free
// position, so a single writer leaves no holes. Holes left by failed appends or other writers are filled by the handle
// that waits on them.
//
// Stripes with several writers have units of several positions (stripe-map.ts). Small entries share a unit, and so its
// messages and syncs, as on a single loglet. Each is conditional on the end of its unit, and moves on if that is full,
// so they leave no holes either. A large entry ends its unit, so that the next one goes to another stripe. Fillers are
// conditional too, so that a hole is filled once, however many writers wait for it.
//
// Only `seal` and `checkTail` seal the stripes. A writer or reader that meets a sealed stripe just reports it, because
// the handle that sealed it is sealing the others, and more seals and repairs would compete with that.

import { setMaxListeners } from 'node:events'
import { assert } from '../../wire/assert.ts'
import { abortable } from '../../wire/async/abortable.ts'
import { backoffMs } from '../../wire/async/backoff.ts'
import {
  type Entry,
  type LogItem,
  type Loglet,
  LogletClosedError,
  type LogletError,
  LogletFailedError,
  LogletSealedError,
  LogletUnavailableError,
  type Position,
  position,
  type RunReads,
  type Slice,
  type SliceResult,
  type TailListener,
  type TailState,
} from '../contract.ts'
import { entryBytes, entrySizeError } from '../entry-size.ts'
import { Knob } from '../knob.ts'
import type { Clock, Random } from '../ports/ports.ts'
import { readEntries } from '../read-entries.ts'
import { TailWatch } from '../tail-watch.ts'
import { asError, blockedError, closedError, sealedError, stalledError } from './errors.ts'
import { dataFrame, fillerFrame, frameKind, prefixBytes } from './frame.ts'
import { endOf, interleave } from './interleave.ts'
import { type Caller, PendingAcks } from './pending-acks.ts'
import { stripedRunReads } from './read-runs.ts'
import { readStripedSlices } from './read-slices.ts'
import { StripeMap } from './stripe-map.ts'
import { StripeTails } from './stripe-tails.ts'

export interface StripedPorts {
  readonly clock: Pick<Clock, 'sleep'> & Partial<Pick<Clock, 'now'>>
  readonly random: Pick<Random, 'next'>
  /** Other processes may append, so the first large entries need not get consecutive positions. Default false. */
  readonly expectsWriters?: boolean
}

/** Delay before a hole is filled: doubled every second round, with ±50% of jitter. */
const fillBackoff = { baseMs: 2, maxMs: 128 }
/** Attempts to fill one hole before its waiters settle as unknown: about 2 s. */
const fillRoundsMax = 24
/** Attempts that rely on `appendBelow` and `waitTail` alone, without a tail check: about 250 ms, or 1 s. */
const uncheckedRoundsMax = { usual: 12, bulk: 18 }
/** A larger entry is never conditional, because sending it again would cost more than the fillers. */
const smallBytesMax = new Knob('striped.smallBytes', 16 << 10)
/** A small entry that has found this many units full is appended unconditionally, so that it cannot starve. */
const conflictsMax = 3
/** Under bulk load, a hole gets up to the time of an append: another writer is about to fill it, or already has. */
const bulkFillDelayMsMax = { unassigned: 30, unknown: 1000 }
const fillersPerRoundMax = 1024
const firstWindow = 256
const windowMax = 1 << 20

const noDelayPorts: StripedPorts = {
  clock: { sleep: () => Promise.resolve() },
  random: { next: () => 0 },
}

/** An append to one stripe. */
interface Append {
  readonly frame: Entry
  /** Absent for a filler, which no caller waits for. */
  readonly caller?: Caller
  /** The local position at and after which it must not land. Infinite unless it is conditional. */
  readonly limit: number
  readonly endsUnit: boolean
  /** How often its unit was full. */
  readonly conflicts?: number
}

export class StripedLoglet implements Loglet {
  readonly kind = 'striped'
  readonly copyBytes: number
  readonly blockBytes: number
  readonly stripeCount: number
  readonly runs: RunReads | undefined
  private readonly stripes: readonly Loglet[]
  private readonly map: StripeMap
  private readonly ports: StripedPorts
  private readonly tails: StripeTails
  private readonly pending = new PendingAcks()
  private readonly watch: TailWatch
  /** Each is aborted once its stripe is no longer followed. */
  private readonly watching: (AbortController | undefined)[]
  private readonly closing = new AbortController()
  private drained: (() => void)[] = []
  private filling: Promise<void> | undefined
  /** Attempts to fill holes since the tail last advanced. */
  private fillRounds = 0
  /** The latency of the last append on its stripe; 0 unless the load is bulk. */
  private bulkAppendMs = 0
  private sealing: Promise<TailState> | undefined
  /** Set once all stripes are sealed. `watch` counts as sealed from the first one on. */
  private sealed: TailState | undefined
  private closed: Promise<void> | undefined
  /** Set by a failed assertion. */
  private failure: LogletFailedError | undefined
  /** Number of positions that the next read covers; grows while reads use all of it. */
  private window = firstWindow

  private constructor(
    stripes: readonly Loglet[],
    states: readonly TailState[],
    ports: StripedPorts,
  ) {
    this.stripes = stripes
    this.ports = ports
    this.map = new StripeMap(stripes.length, stripes[0]?.stripeUnit)
    this.runs = stripedRunReads(
      this.map,
      stripes.map(({ runs }) => runs),
    )
    this.copyBytes = stripes.reduce((sum, { copyBytes = 0 }) => sum + copyBytes, 0)
    this.blockBytes = stripes.reduce((sum, { blockBytes = 0 }) => sum + blockBytes, 0)
    this.stripeCount = stripes.reduce((sum, { stripeCount = 1 }) => sum + stripeCount, 0)
    // One listener per stripe.
    setMaxListeners(0, this.closing.signal)
    this.tails = new StripeTails(this.map, states.map(committedTail), ports.expectsWriters === true)
    this.watching = stripes.map(() => undefined)
    this.watch = new TailWatch(
      this.tails.tail,
      states.some(({ sealed }) => sealed),
    )
  }

  /** Combines open stripes into one loglet; closing it closes them. */
  static async over(
    stripes: readonly Loglet[],
    ports: StripedPorts = noDelayPorts,
  ): Promise<StripedLoglet> {
    const states = await Promise.all(stripes.map(loglet => loglet.checkTail().catch(unknownTail)))
    return new StripedLoglet(stripes, states, ports)
  }

  append(entry: Entry): Promise<Position> {
    const bytes = entryBytes(entry)
    // The frame would make an empty entry acceptable to the stripe.
    const error = this.refusal() ?? entrySizeError(bytes)
    if (error !== undefined) return Promise.reject(error)
    const { tails } = this
    const frame = dataFrame(entry)
    // Where a unit has a single position, each entry takes a whole one, and pipelined ones would keep conflicting.
    const isSmall = !smallBytesMax.isExceededBy(bytes) && (this.map.unit > 1 || tails.isIdle)
    tails.observeHints(this.stripes)
    return new Promise((resolve, reject) => {
      if (isSmall) this.sendSmall(frame, { resolve, reject }, 0)
      else this.sendLarge(frame, { resolve, reject })
    })
  }

  async checkTail(signal?: AbortSignal): Promise<TailState> {
    this.throwIfClosed()
    if (!this.watch.sealed && (await this.checkStripes(signal))) this.onStripeSealed()
    return this.watch.sealed ? abortable(this.sealOnce(), signal) : this.watch.state
  }

  readNext(
    from: Position,
    to: Position,
    maxBytes: number,
    signal?: AbortSignal,
  ): Promise<readonly LogItem[]> {
    return this.read(from, to, maxBytes, undefined, signal)
  }

  readHeads(
    from: Position,
    to: Position,
    maxBytes: number,
    offset: number,
    signal?: AbortSignal,
  ): Promise<readonly LogItem[]> {
    return this.read(from, to, maxBytes, offset + prefixBytes, signal)
  }

  private async read(
    from: Position,
    to: Position,
    maxBytes: number,
    headOffset: number | undefined,
    signal?: AbortSignal,
  ): Promise<readonly LogItem[]> {
    const { map, stripes } = this
    const limit = Math.min(to, map.unitEnd(from + this.window - 1))
    const units = map.unitsBelow(limit - 1) + 1 - map.unitsBelow(from)
    const bytes = Math.max(1, Math.ceil(maxBytes / Math.min(units, stripes.length)))
    const read = await Promise.all(
      stripes.map(async (loglet, i) => {
        const first = map.localBelow(i, from)
        const end = map.localBelow(i, limit)
        if (first >= end) return []
        return readEntries(loglet, position(first), position(end), bytes, headOffset, signal)
      }),
    )
    const items = interleave(map, read, from, limit)
    const used = endOf(items, from) - from
    // What the other stripes returned beyond the end of the items is wasted.
    const windowMin = from + used < limit ? 1 : this.window
    this.window = Math.min(windowMax, Math.max(windowMin, used * 2))
    return items
  }

  peekHead(at: Position, offset: number): Uint8Array | 'filler' | undefined {
    const loglet = this.stripes[this.map.stripeOf(at)] as Loglet
    const frame = loglet.peekHead?.(position(this.map.localOf(at)), offset + prefixBytes)
    if (frame === undefined || frame === 'filler') return frame
    const kind = frameKind(frame)
    if (kind === 'corrupt') return undefined
    return kind === 'data' ? frame.subarray(prefixBytes) : kind
  }

  readSlices(slices: readonly Slice[], signal?: AbortSignal): Promise<readonly SliceResult[]> {
    return readStripedSlices(this.map, this.stripes, slices, signal)
  }

  async sync(): Promise<void> {
    await Promise.all(this.stripes.map(async loglet => loglet.sync?.()))
  }

  waitTail(beyond: Position, signal?: AbortSignal): Promise<TailState> {
    return this.watchUntil(this.watch.wait(beyond, signal))
  }

  followTail(listener: TailListener, signal: AbortSignal): Promise<TailState> {
    return this.watchUntil(this.watch.follow(listener, signal))
  }

  async prefixTrim(before: Position): Promise<Position> {
    // A query for the trim point needs no tail, which may be unknown while a stripe is unavailable.
    if (before > this.watch.tail && (await this.checkStripes())) await this.sealOnce()
    const limit = Math.min(before, this.watch.tail)
    const trims = await Promise.all(
      this.stripes.map((loglet, i) => loglet.prefixTrim(position(this.map.localBelow(i, limit)))),
    )
    return position(this.map.openTail(trims))
  }

  async countBlocks(): Promise<number> {
    const counts = await Promise.all(this.stripes.map(async loglet => loglet.countBlocks?.() ?? 0))
    return counts.reduce((sum, count) => sum + count, 0)
  }

  async seal(): Promise<void> {
    this.throwIfClosed()
    await this.sealOnce()
  }

  close(): Promise<void> {
    this.closed ??= this.closeAll()
    return this.closed
  }

  private async closeAll(): Promise<void> {
    const error = closedError('unknown')
    this.closing.abort(error)
    for (const each of this.watching) each?.abort(error)
    const results = await Promise.allSettled(this.stripes.map(loglet => loglet.close()))
    this.pending.rejectAll(error)
    this.watch.end(error)
    await Promise.allSettled([this.filling, this.sealing])
    const failure = results.find(r => r.status === 'rejected')
    if (failure !== undefined) throw failure.reason
  }

  /** Why no append can start. */
  private refusal(): LogletError | undefined {
    if (this.closed !== undefined) return closedError('refused')
    if (this.failure !== undefined) return this.failure
    if (this.watch.sealed) return new LogletSealedError('this striped loglet is sealed', 'refused')
    return undefined
  }

  private sendSmall(frame: Entry, caller: Caller, conflicts: number): void {
    const { map } = this
    const at = conflicts > 0 ? this.tails.frontier : this.tails.firstFree
    const limit = conflicts < conflictsMax ? map.unitEnd(map.localOf(at)) : Infinity
    this.send(map.stripeOf(at), { frame, caller, limit, endsUnit: false, conflicts })
  }

  private sendLarge(frame: Entry, caller: Caller): void {
    const stripe = this.tails.chooseForUnit(this.stripes)
    this.send(stripe, { frame, caller, limit: Infinity, endsUnit: true })
  }

  private send(stripe: number, append: Append): void {
    const loglet = this.stripes[stripe] as Loglet
    const { frame, limit, endsUnit, caller } = append
    const committed = this.tails.committedOn(stripe)
    const sentAt = this.now()
    this.tails.onSent(stripe, endsUnit)
    const pads = endsUnit && this.map.unit > 1
    const conditional =
      pads || limit < Infinity ? loglet.appendBelow?.(frame, position(limit), pads) : undefined
    void (conditional ?? loglet.append(frame)).then(
      result => {
        try {
          if (typeof result === 'number') {
            assert(result >= committed, "an append lands after its stripe's known tail", result)
            this.onAppended(stripe, result, caller, sentAt)
          } else this.onConflict(stripe, result.next, append)
        } catch (error) {
          this.fail(error, caller)
        }
        this.onAppendSettled(stripe, endsUnit)
      },
      error => {
        this.onAppendFailed(error, caller)
        this.onAppendSettled(stripe, endsUnit)
      },
    )
  }

  private onAppended(
    stripe: number,
    local: number,
    caller: Caller | undefined,
    sentAt: number,
  ): void {
    const at = this.map.globalOf(stripe, local)
    const now = this.now()
    if (caller !== undefined) {
      this.bulkAppendMs = this.tails.isBulk ? now - sentAt : 0
      this.pending.add(at, caller, now + Math.min(bulkFillDelayMsMax.unknown, this.bulkAppendMs))
    }
    this.tails.onAppended(stripe, local)
    this.tails.observeHints(this.stripes)
    this.observeTail(stripe, local + 1)
  }

  /** Other writers have filled the unit. A filler is then needless, and an entry tries again. */
  private onConflict(stripe: number, next: number, { frame, caller, conflicts = 0 }: Append): void {
    this.tails.observeAssigned(stripe, next)
    this.tails.observeHints(this.stripes)
    if (caller === undefined) return
    const error = this.refusal()
    if (error !== undefined) caller.reject(error)
    else this.sendSmall(frame, caller, conflicts + 1)
  }

  private onAppendFailed(error: unknown, caller: Caller | undefined): void {
    caller?.reject(asError(error))
    // Nobody waits for a filler, so the appends behind its hole report that the stripe is unavailable.
    const isUnfillable = caller === undefined && error instanceof LogletUnavailableError
    if (error instanceof LogletSealedError) this.onStripeSealed()
    else if (
      isUnfillable ||
      error instanceof LogletFailedError ||
      error instanceof LogletClosedError
    )
      this.pending.rejectAll(blockedError(error))
  }

  /** After each append to a stripe: acks what is complete, and starts filling holes. */
  private onAppendSettled(stripe: number, endsUnit: boolean): void {
    this.tails.onSettled(stripe, endsUnit)
    const { ackableTail, isIdle } = this.tails
    const { tail, sealed } = this.watch
    try {
      assert(this.sealed === undefined, 'appends settle before the sealed tail is published', tail)
      assert(ackableTail <= tail, 'acks do not pass the published tail', tail)
      assert(!isIdle || ackableTail === tail, 'only appends in flight delay acks', tail)
      this.pending.ackBelow(ackableTail)
    } catch (error) {
      this.fail(error)
    }
    if (sealed && isIdle) this.pending.rejectAll(sealedError())
    if (isIdle) for (const wake of this.drained.splice(0)) wake()
    if (this.filling === undefined && this.isBlocked) this.filling = this.fill()
  }

  /** Fails the waiting and all later appends with LOGLET_FAILED, which stops a broker. */
  private fail(cause: unknown, caller?: Caller): void {
    this.failure ??= new LogletFailedError(asError(cause).message, 'unknown', cause)
    caller?.reject(this.failure)
    this.pending.rejectAll(this.failure)
  }

  /** Merges a stripe's committed tail. */
  private observeTail(stripe: number, committed: number): void {
    this.tails.observeCommitted(stripe, committed)
    this.pending.ackBelow(this.tails.ackableTail)
    const { tail } = this.tails
    // Entries past the sealed tail are zombies.
    if (tail <= this.watch.tail || this.sealed !== undefined) return
    this.fillRounds = 0
    this.watch.merge(tail, false)
  }

  /** Checks the tail of every stripe. Returns true if one of them is sealed. */
  private async checkStripes(signal?: AbortSignal): Promise<boolean> {
    const states = await Promise.all(this.stripes.map(loglet => loglet.checkTail(signal)))
    states.forEach((state, i) => this.observeTail(i, committedTail(state)))
    return states.some(state => state.sealed)
  }

  /** True when an append waits for a position that none of this handle's appends will fill. */
  private get isBlocked(): boolean {
    if (this.pending.size === 0 || this.watch.sealed) return false
    return this.stripes.some((_, i) => this.tails.holes(i, this.pending.highest) > 0)
  }

  /** Fills the holes that appends of this handle wait for, after a short delay: the other writer may only be slow. */
  private async fill(): Promise<void> {
    const { clock, random } = this.ports
    const { signal } = this.closing
    const isConditional = this.stripes.every(loglet => loglet.appendBelow !== undefined)
    try {
      do {
        if (isConditional) this.watchStripes()
        const delayMs = Math.max(
          backoffMs(fillBackoff, Math.floor(this.fillRounds / 2)),
          Math.min(bulkFillDelayMsMax.unassigned, this.bulkAppendMs),
        )
        await clock.sleep(delayMs * (0.5 + random.next()), signal)
        if (!this.isBlocked) break
        if (++this.fillRounds > fillRoundsMax) {
          this.fillRounds = 0
          this.pending.rejectAll(stalledError())
          break
        }
        const { usual, bulk } = uncheckedRoundsMax
        const needsCheck = !isConditional || this.fillRounds > (this.tails.isBulk ? bulk : usual)
        if (needsCheck && (await this.checkStripes(signal))) {
          this.onStripeSealed()
          break
        }
        this.sendFillers()
      } while (this.isBlocked)
    } catch (error) {
      this.pending.rejectAll(blockedError(error))
    }
    this.filling = undefined
  }

  /**
   * Without an `assignedTail`, an entry in flight looks like a hole. Under bulk load such a stripe therefore gets as
   * long as the own append took, and its real holes are usually filled by the writers that can see them.
   */
  private sendFillers(): void {
    const due = this.pending.highestDue(this.now())
    for (let i = 0; i < this.stripes.length; i++) {
      const below = this.stripes[i]?.assignedTail === undefined ? due : this.pending.highest
      const filler = { frame: fillerFrame(), limit: this.map.localBelow(i, below), endsUnit: true }
      const count = Math.min(this.tails.unassignedHoles(i, below), fillersPerRoundMax)
      for (let n = 0; n < count; n++) this.send(i, filler)
    }
  }

  /** The whole loglet is about to be sealed, so only own appends in flight can still fill a hole. */
  private onStripeSealed(): void {
    this.watch.merge(0, true)
    if (this.tails.isIdle) this.pending.rejectAll(sealedError())
    for (const each of this.watching) each?.abort()
  }

  private sealOnce(): Promise<TailState> {
    this.sealing ??= this.sealStripes().catch(error => {
      this.sealing = undefined
      this.pending.rejectAll(blockedError(error))
      throw error
    })
    return this.sealing
  }

  /**
   * Seals every stripe, waits until each reports the seal, rereads all tails, and only then publishes "sealed at T".
   * Appends in flight settle first; those at or past T settle as unknown.
   */
  private async sealStripes(): Promise<TailState> {
    await Promise.all(
      this.stripes.map(async loglet => {
        await loglet.seal()
        this.onStripeSealed()
      }),
    )
    let states: readonly TailState[]
    do states = await Promise.all(this.stripes.map(loglet => loglet.checkTail()))
    while (!states.every(state => state.sealed))
    while (!this.tails.isIdle) await new Promise<void>(resolve => this.drained.push(resolve))
    // Provisional, like each stripe's own "sealed at": another client may find a lower tail, and the chain decides. So
    // nothing is acked because of it.
    const lostFrom = firstLost(this.map, states)
    this.watch.merge(this.map.openTail(states.map(state => state.tail)), true)
    this.sealed = lostFrom === undefined ? this.watch.state : { ...this.watch.state, lostFrom }
    return this.sealed
  }

  private watchUntil(waiting: Promise<TailState>): Promise<TailState> {
    if (this.watch.watched) this.watchStripes()
    // The caller handles the rejection.
    waiting.catch(() => this.unwatchIfIdle())
    return waiting
  }

  /** The seal ends a stripe's `followTail`, but a segment whose servers are gone ends without one. */
  private unwatchIfIdle(): void {
    if (!this.watch.watched && this.pending.size === 0)
      for (const each of this.watching) each?.abort()
  }

  /** Follows each stripe while readers or acks wait for the tail: other handles may append and seal. */
  private watchStripes(): void {
    this.stripes.forEach((loglet, i) => {
      if (this.watching[i]?.signal.aborted === false) return
      this.watching[i] = new AbortController()
      void this.watchStripe(loglet, i, this.watching[i])
    })
  }

  /** Never rejects. */
  private async watchStripe(loglet: Loglet, i: number, stop: AbortController): Promise<void> {
    const { signal } = stop
    try {
      while (!signal.aborted && (this.watch.watched || this.pending.size > 0)) {
        const state = await (loglet.followTail?.(tail => this.observeTail(i, tail), signal) ??
          loglet.waitTail(position(this.tails.committedOn(i)), signal))
        this.observeTail(i, committedTail(state))
        if (state.sealed) this.onStripeSealed()
      }
    } catch (error) {
      if (!signal.aborted) this.watch.fail(asError(error))
    } finally {
      stop.abort()
    }
  }

  private now(): number {
    return this.ports.clock.now?.() ?? 0
  }

  private throwIfClosed(): void {
    if (this.closed !== undefined) throw closedError('unknown')
  }
}

/** An unavailable stripe can be sealed and read later, so its tail is treated as unknown. Rethrows other errors. */
function unknownTail(error: unknown): TailState {
  if (error instanceof LogletUnavailableError) return { tail: position(0), sealed: false }
  throw error
}

/** The tail that a sealed stripe reports may never be written to the chain, so it is not used for acks or readers. */
function committedTail({ tail, sealed }: TailState): number {
  return sealed ? 0 : tail
}

function firstLost(map: StripeMap, states: readonly TailState[]): Position | undefined {
  const lost = states.flatMap(({ lostFrom }, i) =>
    lostFrom === undefined ? [] : [map.globalOf(i, lostFrom)],
  )
  return lost.length === 0 ? undefined : position(Math.min(...lost))
}
