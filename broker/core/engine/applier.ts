// Applies the log, in order, to the state machine (architecture.md 5.1). Responses come from apply, not from append.
//
//   0            applied                known tail
//   |--applied--|---- readable, to apply ----|---- appends in flight --->
//
// Entries that this broker appended are applied from memory as soon as the append is acked, and so are recent ones
// whose heads the log has in memory. Everything else is read from the log, without the records if possible. Applying a
// single entry is synchronous.

import { isPromotionGap, lostEndOf, resumePosition, type Segment } from '../../../loglets/chain.ts'
import type { Lsn } from '../../../loglets/contract.ts'
import type { Clock } from '../../../loglets/ports/ports.ts'
import type { LsnItem, VirtualLog } from '../../../loglets/virtual-log/virtual-log.ts'
import { InFlightMap } from '../../../wire/async/in-flight-map.ts'
import { TimeSlicer } from '../../../wire/async/time-slice.ts'
import { LogloomError } from '../../../wire/errors.ts'
import type { ParsedEntry } from '../state/commands.ts'
import { parseEntry } from '../state/entry/entry.ts'
import type { ApplyResult, StateMachine } from '../state/state-machine.ts'
import { isTransient } from './unavailable.ts'

export interface ApplierOptions {
  readonly log: VirtualLog
  readonly machine: StateMachine
  readonly clock: Clock
  /** Called after each entry that took effect or opened a session. */
  readonly onApplied: (result: ApplyResult) => void
  /** Called before another broker's entry is applied, if the log had it in memory with its records. */
  readonly onWholeEntry?: (lsn: number, bytes: Uint8Array, entry: ParsedEntry) => void
  /** Called before each entry. If it returns a promise, apply waits for it and asks again; a rejection ends apply. */
  readonly hold?: (lsn: number, entry: ParsedEntry) => Promise<void> | undefined
  /** Called after a run of entries, to wake readers. */
  readonly onProgress: () => void
  /** Awaited before the first entry of a new segment is applied. */
  readonly beforeSegment: (end: number) => Promise<void> | undefined
  /** Awaited before lost positions are skipped. @throws STATE_BEHIND; {LogletUnavailableError} to retry the read */
  readonly beforeLost: (from: Lsn, to: Lsn) => Promise<void>
  readonly onLost: (from: number, to: number) => void
  readonly onFatal: (error: Error) => void
  /** Called when the log cannot be read. Resolves when the read should be retried. @throws STATE_BEHIND */
  readonly onUnavailable: (error: Error) => Promise<void>
  readonly readBytesMax: number
}

/** One read may return the heads of tens of thousands of batches. */
const sliceLimits = { msMax: 10 }
/** Heads from memory that are applied without a time check: a few milliseconds. */
const peekedBytesMax = 64 << 10

interface Waiter {
  readonly target: number
  readonly resolve: () => void
  readonly reject: (error: Error) => void
}

export class Applier {
  private readonly options: ApplierOptions
  private readonly localEntries = new InFlightMap<ParsedEntry>()
  private knownTail: number
  private running = false
  /** One promise per active pause, resolved on resume. */
  private readonly pauses = new Set<Promise<void>>()
  private failure: Error | undefined
  private waiters: Waiter[] = []
  /** The next segment start, at or after the applied position, that has not been entered yet; -1 if there is none. */
  private boundary = -1
  private entered = -1
  /** The position at which apply last had to wait, and since when. */
  private waiting = { lsn: -1, since: 0 }

  constructor(options: ApplierOptions) {
    this.options = options
    this.knownTail = options.machine.applied
    this.onChainChanged()
  }

  get tail(): number {
    return this.knownTail
  }

  /** How long apply has been behind the known tail without progress. */
  get stalledMs(): number {
    const { clock, machine } = this.options
    return machine.applied === this.waiting.lsn ? clock.now() - this.waiting.since : 0
  }

  private noteWaiting(): void {
    const { clock, machine } = this.options
    const lsn = machine.applied
    if (lsn < this.knownTail && lsn !== this.waiting.lsn) this.waiting = { lsn, since: clock.now() }
  }

  /** Reports that this broker's append was acked at `lsn`, so the log can be applied through that position. */
  committed(lsn: number, entry: ParsedEntry): void {
    if (lsn >= this.options.machine.applied) this.localEntries.set(lsn, entry)
    this.advance(lsn + 1)
  }

  /** Reports that the log is readable below `tail`. */
  advance(tail: number): void {
    if (tail > this.knownTail) this.knownTail = tail
    this.runIfIdle()
    this.noteWaiting()
  }

  /** Resolves once all positions below `target` are applied. */
  appliedUpTo(target: number): Promise<void> {
    if (this.failure !== undefined) return Promise.reject(this.failure)
    if (this.options.machine.applied >= target) return Promise.resolve()
    return new Promise((resolve, reject) => this.waiters.push({ target, resolve, reject }))
  }

  /** Pauses apply until the returned function is called, for asynchronous work that needs a stable state. */
  pause(): () => void {
    const { promise: resumed, resolve: resume } = Promise.withResolvers<void>()
    this.pauses.add(resumed)
    return () => {
      this.pauses.delete(resumed)
      resume()
      this.runIfIdle()
    }
  }

  /** Rejects all waiters and stops applying for good. */
  stop(error: Error): void {
    if (this.failure !== undefined) return
    this.failure = error
    for (const waiter of this.waiters) waiter.reject(error)
    this.waiters = []
  }

  private runIfIdle(): void {
    if (!this.running && this.pauses.size === 0 && this.failure === undefined) this.run()
  }

  private run(): void {
    try {
      if (this.applyLocal()) return
    } catch (error) {
      this.fail(error as Error)
      return
    }
    this.running = true
    void this.applyFromLog()
  }

  /** Pauses apply if the entry must wait. */
  private isHeld(lsn: number, entry: ParsedEntry): boolean {
    const released = this.options.hold?.(lsn, entry)
    if (released === undefined) return false
    released.then(this.pause(), (error: Error) => this.stop(error))
    return true
  }

  /** Applies consecutive entries from memory. Returns true if it reached the known tail, or a held entry. */
  private applyLocal(): boolean {
    const { log, machine, onApplied } = this.options
    for (let peekedBytes = 0; ; ) {
      const lsn = machine.applied
      if (lsn >= this.knownTail) break
      if (lsn === this.boundary) return false
      const entry = this.localEntries.get(lsn)
      if (entry !== undefined) {
        if (this.isHeld(lsn, entry)) break
        this.localEntries.delete(lsn)
        onApplied(machine.apply(lsn, entry))
        continue
      }
      const head = peekedBytes < peekedBytesMax ? log.peekHead(lsn as Lsn) : undefined
      if (head === undefined) return false
      if (head === 'filler') machine.skip(lsn, lsn + 1)
      else {
        peekedBytes += head.length
        const parsed = parseEntry(head)
        if (this.isHeld(lsn, parsed)) break
        if (parsed.bytes === head.length) this.options.onWholeEntry?.(lsn, head, parsed)
        onApplied(machine.apply(lsn, parsed))
      }
    }
    this.progress()
    return true
  }

  /** The slow path: segment boundaries and reads. */
  private async applyFromLog(): Promise<void> {
    const { machine } = this.options
    try {
      for (;;) {
        while (this.pauses.size > 0) await Promise.all(this.pauses)
        if (this.failure !== undefined) return
        if (this.applyLocal()) break
        const lsn = machine.applied
        await this.enterSegment(lsn)
        if (this.failure !== undefined) return
        if (this.localEntries.get(lsn) === undefined) await this.readOrBackOff(lsn)
        this.progress()
        if (this.failure !== undefined) return
      }
      this.running = false
    } catch (error) {
      this.fail(error as Error)
    }
  }

  /** Crosses a segment boundary after `beforeSegment` has resolved. */
  private async enterSegment(lsn: number): Promise<void> {
    if (lsn === this.boundary) {
      await this.options.beforeSegment(lsn)
      this.entered = lsn
    }
    this.onChainChanged()
  }

  /** Finds the next segment boundary. Must be called whenever the chain changes. */
  onChainChanged(): void {
    const lsn = this.options.machine.applied
    const segments = this.options.log.chain.segments
    this.dropLost(segments, lsn)
    const start = resumePosition(this.options.log.chain, lsn)
    if (start > lsn) {
      const message = `a loss was accepted before position ${start}, so this broker's state at ${lsn} is unusable`
      this.fail(new LogloomError('STATE_BEHIND', message, { applied: lsn, start }))
    }
    const starts = segments.some(s => s.start === lsn) && lsn !== this.entered
    this.boundary = starts ? lsn : (segments.find(s => s.start > lsn)?.start ?? -1)
  }

  /** Acked entries that other brokers see as lost must not take effect here either. */
  private dropLost(segments: readonly Segment[], applied: number): void {
    for (const segment of segments) {
      const lost = segment.discarded ?? lostEndOf(segment)
      if (lost === undefined || lost.to <= applied) continue
      if (lost.from < applied)
        this.fail(
          new LogloomError(
            'STATE_BEHIND',
            `the log lost positions ${lost.from} to ${lost.to}${segment.discarded ? '' : ' in a power cut'}; ` +
              `this broker had applied them up to ${applied} and restarts without them`,
            { applied, start: lost.to },
          ),
        )
      for (const lsn of this.localEntries.keys())
        if (lsn >= lost.from && lsn < lost.to) this.localEntries.delete(lsn)
    }
  }

  private async readOrBackOff(from: number): Promise<void> {
    try {
      await this.readSome(from)
    } catch (error) {
      // This includes errors from the metastore, which records whether a gap is final.
      if (!isTransient(error)) throw error
      await this.options.onUnavailable(error as Error)
    }
  }

  private async readSome(from: number): Promise<void> {
    const { log, clock, readBytesMax } = this.options
    const items = await log.readHeads(from as Lsn, this.knownTail as Lsn, readBytesMax)
    const { chain } = log
    const slicer = new TimeSlicer(clock, sliceLimits)
    for (const item of items) {
      if (slicer.isOver) {
        this.progress()
        await slicer.next()
      }
      if (item.kind === 'gap' && item.gap === 'lost' && item.isAgreed !== true)
        await this.options.beforeLost(item.from, item.to)
      for (;;) {
        while (this.pauses.size > 0) await Promise.all(this.pauses)
        // A new chain may say that the remaining entries are lost, so they are read again.
        if (this.failure !== undefined || log.chain !== chain) return
        if (this.applyItem(item)) break
        this.progress()
      }
      if (this.options.machine.applied === this.boundary) return
    }
  }

  /** Returns false if the entry is held. */
  private applyItem(item: LsnItem): boolean {
    const { log, machine, onApplied, onLost } = this.options
    if (item.kind === 'entry') {
      const entry = parseEntry(item.bytes)
      if (this.isHeld(item.lsn, entry)) return false
      this.localEntries.delete(item.lsn)
      onApplied(machine.apply(item.lsn, entry))
    } else if (item.gap === 'filler') machine.skip(item.from, item.to)
    else if (item.gap === 'lost') {
      if (item.accepted === 'discarded')
        machine.discard(item.from, item.to, isPromotionGap(log.chain, item.from))
      else machine.lose(item.from, item.to, item.isAgreed === true)
      onLost(item.from, item.to)
    } else
      throw new LogloomError(
        'STATE_BEHIND',
        `the log begins at position ${item.to}, but this broker's state ends at ${machine.applied}`,
        { applied: machine.applied, start: item.to },
      )
    return true
  }

  private progress(): void {
    this.noteWaiting()
    const { machine, onProgress } = this.options
    const { touched, groups, shares, security, applications } = machine
    const isTouched = !touched.isEmpty || groups.touched.size > 0 || shares.touched.size > 0
    if (isTouched || security.registry.hasChanges || applications.hasChanges) onProgress()
    if (this.waiters.length === 0) return
    const ready = this.waiters.filter(w => w.target <= machine.applied)
    if (ready.length === 0) return
    this.waiters = this.waiters.filter(w => w.target > machine.applied)
    for (const waiter of ready) waiter.resolve()
  }

  private fail(error: Error): void {
    this.stop(error)
    this.options.onFatal(error)
  }
}
