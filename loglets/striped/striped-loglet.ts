// The `striped` loglet combines S inner loglets into one (architecture.md 4.4; StripedLoglet in the Delos paper). An
// append is acked only when every earlier position on every stripe is filled:
//
//   stripe 0   | 0 | 2 | 4 |           tails 3, 1  →  open tail min(3*2+0, 1*2+1) = 3
//   stripe 1   | 1 |                   position 4 is durable and waits for 3
//
// It meets the Loglet contract if its stripes do, and is available while every stripe is. Appends go to the stripe
// whose next position is lowest, so a single writer leaves no holes. Holes left by failed appends or other writers are
// filled by the handle that waits on them.

import { setMaxListeners } from 'node:events'
import { abortable } from '../../wire/async/abortable.ts'
import { backoffMs } from '../../wire/async/backoff.ts'
import {
  type Entry,
  type LogItem,
  type Loglet,
  LogletClosedError,
  LogletError,
  LogletFailedError,
  LogletSealedError,
  LogletUnavailableError,
  type Position,
  position,
  type Slice,
  type SliceResult,
  type TailState,
} from '../contract.ts'
import { entryBytes, entrySizeError } from '../entry-size.ts'
import type { Clock, Random } from '../ports/ports.ts'
import { readEntries } from '../read-entries.ts'
import { TailWatch } from '../tail-watch.ts'
import { dataFrame, fillerFrame, prefixBytes } from './frame.ts'
import { endOf, interleave } from './interleave.ts'
import { PendingAcks } from './pending-acks.ts'
import { readStripedSlices } from './read-slices.ts'
import { firstOpenStripe, globalOf, localBelow, openTail } from './stripe-map.ts'

export interface StripedPorts {
  readonly clock: Pick<Clock, 'sleep'>
  readonly random: Pick<Random, 'next'>
}

/** A hole on one stripe could not be filled: appends after it are durable, but were not acked. Outcome `unknown`. */
export class LogletStalledError extends LogletError {
  readonly code = 'LOGLET_STALLED'
}

/** Delay before a hole is filled: doubled every second round, with ±50% of jitter. */
const fillBackoff = { baseMs: 2, maxMs: 128 }
/** Attempts to fill one hole before its waiters settle as unknown: about 2 s. */
const fillRoundsMax = 24
const fillersPerRoundMax = 1024
const windowMin = 256
const windowMax = 1 << 20

const noDelayPorts: StripedPorts = {
  clock: { sleep: () => Promise.resolve() },
  random: { next: () => 0 },
}

export class StripedLoglet implements Loglet {
  readonly kind = 'striped'
  readonly copyBytes: number
  readonly stripeCount: number
  private readonly stripes: readonly Loglet[]
  private readonly ports: StripedPorts
  /** Committed tail of each stripe, including appends of other writers. */
  private readonly knownTails: number[]
  /**
   * Like `knownTails`, but never past this handle's appends in flight. Acks follow these tails, so that they are in
   * position order.
   */
  private readonly tails: number[]
  /** Where the next append to each stripe will land, as far as this handle knows. */
  private readonly next: number[]
  private readonly inFlight: number[]
  private inFlightTotal = 0
  private readonly pending = new PendingAcks()
  private readonly watch: TailWatch
  private readonly watching: boolean[]
  private readonly closing = new AbortController()
  private drained: (() => void)[] = []
  private filling: Promise<void> | undefined
  private sealing: Promise<TailState> | undefined
  /** One stripe is sealed, so the whole loglet is about to be. */
  private sealSeen = false
  private closed: Promise<void> | undefined
  /** The first position at which a stripe lost acked entries. Later entries on other stripes are unusable. */
  private lostFrom: Position | undefined
  /** Number of positions that the next read covers; grows while reads use all of it. */
  private window = windowMin

  private constructor(
    stripes: readonly Loglet[],
    states: readonly TailState[],
    ports: StripedPorts,
  ) {
    this.stripes = stripes
    this.ports = ports
    this.copyBytes = stripes.reduce((sum, { copyBytes = 0 }) => sum + copyBytes, 0)
    this.stripeCount = stripes.reduce((sum, { stripeCount = 1 }) => sum + stripeCount, 0)
    // One listener per stripe.
    setMaxListeners(0, this.closing.signal)
    this.tails = states.map(committedTail)
    this.knownTails = [...this.tails]
    this.next = [...this.tails]
    this.inFlight = this.tails.map(() => 0)
    this.watching = this.tails.map(() => false)
    this.watch = new TailWatch(openTail(this.tails))
    this.sealSeen = states.some(s => s.sealed)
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
    const error = this.validateAppend(entry)
    if (error !== undefined) return Promise.reject(error)
    return new Promise((resolve, reject) => {
      this.send(firstOpenStripe(this.next), dataFrame(entry), resolve, reject)
    })
  }

  async checkTail(signal?: AbortSignal): Promise<TailState> {
    if (this.watch.sealed) {
      this.throwIfClosed()
      return this.sealedState
    }
    if (await this.checkStripes(signal)) return abortable(this.sealOnce(), signal)
    return this.watch.state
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
    const { stripes } = this
    const count = stripes.length
    const limit = Math.min(to, from + this.window)
    const bytes = Math.max(1, Math.ceil(maxBytes / count))
    const read = await Promise.all(
      stripes.map(async (loglet, i) => {
        const first = localBelow(i, from, count)
        const end = localBelow(i, limit, count)
        if (first >= end) return []
        return readEntries(loglet, position(first), position(end), bytes, headOffset, signal)
      }),
    )
    const items = interleave(read, from, limit)
    const used = endOf(items, from) - from
    this.window = Math.min(windowMax, Math.max(windowMin, used * 2))
    return items
  }

  readSlices(slices: readonly Slice[], signal?: AbortSignal): Promise<readonly SliceResult[]> {
    return readStripedSlices(this.stripes, slices, signal)
  }

  async sync(): Promise<void> {
    await Promise.all(this.stripes.map(async loglet => loglet.sync?.()))
  }

  waitTail(beyond: Position, signal?: AbortSignal): Promise<TailState> {
    const waiting = this.watch.wait(beyond, signal)
    if (this.watch.watched) this.watchStripes()
    return waiting
  }

  async prefixTrim(before: Position): Promise<Position> {
    // A query for the trim point needs no tail, which may be unknown while a stripe is unavailable.
    if (before > this.watch.tail && (await this.checkStripes())) await this.sealOnce()
    const count = this.stripes.length
    const limit = Math.min(before, this.watch.tail)
    const trims = await Promise.all(
      this.stripes.map((loglet, i) => loglet.prefixTrim(position(localBelow(i, limit, count)))),
    )
    return position(openTail(trims))
  }

  async seal(): Promise<void> {
    if (this.watch.sealed) this.throwIfClosed()
    else await this.sealOnce()
  }

  close(): Promise<void> {
    this.closed ??= this.closeAll()
    return this.closed
  }

  private async closeAll(): Promise<void> {
    const error = closedError('unknown')
    this.closing.abort(error)
    const results = await Promise.allSettled(this.stripes.map(loglet => loglet.close()))
    this.pending.rejectAll(error)
    this.watch.end(error)
    await Promise.allSettled([this.filling, this.sealing])
    const failure = results.find(r => r.status === 'rejected')
    if (failure !== undefined) throw failure.reason
  }

  private validateAppend(entry: Entry): LogletError | undefined {
    if (this.closed !== undefined) return closedError('refused')
    if (this.sealSeen) {
      this.sealInBackground()
      return new LogletSealedError('this striped loglet is sealed', 'refused')
    }
    // The frame would make an empty entry acceptable to the stripe.
    return entrySizeError(entryBytes(entry))
  }

  /** Appends a frame to one stripe. Without `resolve` it is a filler, which no caller waits for. */
  private send(
    stripe: number,
    frame: Entry,
    resolve?: (at: Position) => void,
    reject?: (error: Error) => void,
  ): void {
    ;(this.next[stripe] as number)++
    ;(this.inFlight[stripe] as number)++
    this.inFlightTotal++
    ;(this.stripes[stripe] as Loglet).append(frame).then(
      local => this.onAppended(stripe, local, resolve, reject),
      error => this.onAppendFailed(stripe, error, reject),
    )
  }

  private onAppended(
    stripe: number,
    local: number,
    resolve?: (at: Position) => void,
    reject?: (error: Error) => void,
  ): void {
    const at = globalOf(stripe, local, this.stripes.length)
    if (resolve !== undefined && reject !== undefined) this.pending.add(at, resolve, reject)
    // Appends to one stripe are stored in call order, so those still in flight follow immediately.
    this.next[stripe] = local + (this.inFlight[stripe] as number)
    this.tails[stripe] = Math.max(this.tails[stripe] as number, local + 1)
    this.observeTail(stripe, local + 1)
    this.onAppendSettled(stripe)
  }

  private onAppendFailed(stripe: number, error: unknown, reject?: (error: Error) => void): void {
    if ((this.inFlight[stripe] as number) === 1)
      this.next[stripe] = this.knownTails[stripe] as number
    else if (error instanceof LogletError && error.outcome === 'refused')
      (this.next[stripe] as number)--
    reject?.(asError(error))
    if (error instanceof LogletSealedError) this.sealInBackground()
    else if (error instanceof LogletFailedError || error instanceof LogletClosedError)
      this.pending.rejectAll(blockedError(error))
    this.onAppendSettled(stripe)
  }

  /** After each append to a stripe: acks what is complete, and starts filling holes. */
  private onAppendSettled(stripe: number): void {
    const left = --(this.inFlight[stripe] as number)
    this.inFlightTotal--
    if (left === 0) this.tails[stripe] = this.knownTails[stripe] as number
    this.pending.ackBelow(openTail(this.tails))
    if (this.inFlightTotal === 0 && this.drained.length > 0)
      for (const wake of this.drained.splice(0)) wake()
    if (this.pending.size > 0 && !this.sealSeen && this.filling === undefined && this.hasHoles())
      this.filling = this.fill().finally(() => {
        this.filling = undefined
      })
  }

  /** Merges a stripe's committed tail. */
  private observeTail(stripe: number, tail: number): void {
    if (tail <= (this.knownTails[stripe] as number)) return
    this.knownTails[stripe] = tail
    if (tail > (this.next[stripe] as number)) this.next[stripe] = tail
    if (this.inFlight[stripe] === 0) {
      this.tails[stripe] = tail
      this.pending.ackBelow(openTail(this.tails))
    }
    // Entries past the sealed tail are zombies.
    if (!this.watch.sealed) this.watch.merge(openTail(this.knownTails), false)
  }

  /** Checks the tail of every stripe. Returns true if one of them is sealed. */
  private async checkStripes(signal?: AbortSignal): Promise<boolean> {
    const states = await Promise.all(this.stripes.map(loglet => loglet.checkTail(signal)))
    states.forEach((state, i) => this.observeTail(i, committedTail(state)))
    return states.some(state => state.sealed)
  }

  /** True when an append waits for a position that nothing in flight will fill. */
  private hasHoles(): boolean {
    const { highest } = this.pending
    return this.tails.some((_, i) => this.missing(i, highest) > 0)
  }

  private missing(stripe: number, below: number): number {
    const afterInFlight = (this.tails[stripe] as number) + (this.inFlight[stripe] as number)
    const expectedTail = Math.max(afterInFlight, this.knownTails[stripe] as number)
    return localBelow(stripe, below, this.stripes.length) - expectedTail
  }

  /**
   * Fills the holes that appends of this handle wait for, after a short delay and a fresh tail check, since the other
   * writer may only be slow.
   */
  private async fill(): Promise<void> {
    const { clock, random } = this.ports
    const { signal } = this.closing
    try {
      for (let round = 0; this.pending.size > 0 && this.hasHoles() && !this.sealSeen; round++) {
        const delayMs = backoffMs(fillBackoff, Math.floor(round / 2))
        await clock.sleep(delayMs * (0.5 + random.next()), signal)
        if (round >= fillRoundsMax) {
          this.pending.rejectAll(stalledError())
          return
        }
        if (await this.checkStripes(signal)) {
          this.sealInBackground()
          return
        }
        const { highest } = this.pending
        for (let i = 0; i < this.tails.length; i++) {
          const count = Math.min(this.missing(i, highest), fillersPerRoundMax)
          for (let n = 0; n < count; n++) this.send(i, fillerFrame())
        }
        await this.idle(signal)
      }
    } catch (error) {
      this.pending.rejectAll(blockedError(error))
    }
  }

  /** Calls `sealOnce` without waiting, after an append or a reader found a sealed stripe. */
  private sealInBackground(): void {
    this.sealOnce().catch(() => {})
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
        this.sealSeen = true
      }),
    )
    let states: readonly TailState[]
    do states = await Promise.all(this.stripes.map(loglet => loglet.checkTail()))
    while (!states.every(state => state.sealed))
    while (this.inFlightTotal > 0) await this.idle()
    // Provisional, like each stripe's own "sealed at": another client may find a lower tail, and the chain decides. So
    // nothing is acked because of it.
    this.lostFrom = firstLost(states)
    this.watch.merge(openTail(states.map(state => state.tail)), true)
    this.pending.rejectAll(sealedError('unknown'))
    return this.sealedState
  }

  private get sealedState(): TailState {
    const { lostFrom, watch } = this
    return lostFrom === undefined ? watch.state : { ...watch.state, lostFrom }
  }

  /** Resolves once nothing is in flight. */
  private idle(signal?: AbortSignal): Promise<void> {
    if (this.inFlightTotal === 0) return Promise.resolve()
    return abortable(new Promise<void>(resolve => this.drained.push(resolve)), signal)
  }

  /** Follows each stripe while there are waiters for the tail: other handles may append and seal. */
  private watchStripes(): void {
    this.stripes.forEach((loglet, i) => {
      if (this.watching[i] === true) return
      this.watching[i] = true
      void this.watchStripe(loglet, i)
    })
  }

  /** Never rejects. */
  private async watchStripe(loglet: Loglet, i: number): Promise<void> {
    try {
      while (this.watch.watched) {
        const state = await loglet.waitTail(
          position(this.knownTails[i] as number),
          this.closing.signal,
        )
        this.observeTail(i, committedTail(state))
        if (!state.sealed) continue
        await this.sealOnce()
        break
      }
    } catch (error) {
      if (this.closed === undefined) this.watch.fail(asError(error))
    } finally {
      this.watching[i] = false
    }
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

function firstLost(states: readonly TailState[]): Position | undefined {
  const lost = states.flatMap(({ lostFrom }, i) =>
    lostFrom === undefined ? [] : [globalOf(i, lostFrom, states.length)],
  )
  return lost.length === 0 ? undefined : position(Math.min(...lost))
}

function closedError(outcome: 'refused' | 'unknown'): LogletClosedError {
  return new LogletClosedError('this striped loglet is closed', outcome)
}

function sealedError(outcome: 'refused' | 'unknown'): LogletSealedError {
  return new LogletSealedError(
    'this striped loglet was sealed before the append was acked',
    outcome,
  )
}

function stalledError(): LogletStalledError {
  return new LogletStalledError(
    'an earlier position on another stripe cannot be filled: check whether that stripe has space',
    'unknown',
  )
}

/** The error for appends that are durable, but come after a position that will not be filled. */
function blockedError(cause: unknown): LogletError {
  if (cause instanceof LogletClosedError) return closedError('unknown')
  const message = 'a stripe failed before earlier positions were filled'
  // Only a storage failure on a stripe is fatal for the whole loglet. Other failures, such as a seal on a full disk,
  // can be retried.
  return cause instanceof LogletFailedError
    ? new LogletFailedError(message, 'unknown', cause)
    : new LogletStalledError(message, 'unknown', cause)
}

function asError(error: unknown): Error {
  return error instanceof Error ? error : new LogletFailedError(String(error), 'unknown')
}
