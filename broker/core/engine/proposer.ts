// Batches proposals into log entries and implements the writer's side of SessionOrder (architecture.md 5.1). Each entry
// is appended with a sequence number, and each sequence number is eventually settled.
//
//   queue ──► entry (session, sequence) ──append──► committed | unknown: retry | refused: reuse sequence or void
//
// Several appends run concurrently (append-window.ts), and proposals that arrive in the meantime join the next entry. A
// proposal's result comes from apply, through `onApplied`. An append with an unknown outcome is retried with identical
// bytes. Sequence numbers are never skipped: a refused one is reused if no later one was sent, and is otherwise filled
// with a `void` entry before its proposals are rejected.

import {
  LogletFailedError,
  LogletRefusedError,
  LogletSealedError,
} from '../../../loglets/contract.ts'
import type { Clock } from '../../../loglets/ports/ports.ts'
import { AppendError, type VirtualLog } from '../../../loglets/virtual-log/virtual-log.ts'
import { assert } from '../../../wire/assert.ts'
import { InFlightMap } from '../../../wire/async/in-flight-map.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { sumBy } from '../../../wire/statistics.ts'
import type { Command, Decision } from '../state/commands.ts'
import { commandBytes, rowsOf } from '../state/entry/command-writer.ts'
import {
  type EncodedEntry,
  encodeEntry,
  encodeEntryWithHead,
  entryHeaderBytes,
} from '../state/entry/entry.ts'
import { featureLevel } from '../state/feature-level.ts'
import { defersRebalances } from '../state/groups/deferred-rebalance.ts'
import type { AppliedEntry } from '../state/state-machine.ts'
import {
  type AppendLimits,
  isCongested,
  isPaced,
  nextEntryBytes,
  pacingMs,
} from './append-window.ts'
import { BrokerWindow, type BrokerWindowOptions } from './broker-window.ts'
import { isUnavailable } from './healer.ts'
import { type OnOutcomes, Proposal, ProposalGroup, type ProposalResult } from './proposal.ts'
import { ResultQueue } from './result-queue.ts'
import { isBacklog } from './unavailable.ts'

export interface ProposerOptions extends AppendLimits, BrokerWindowOptions {
  readonly log: VirtualLog
  readonly clock: Clock
  /** Runs a function in the next event loop iteration. */
  readonly defer: (fn: () => void) => void
  readonly node: string
  readonly incarnation: string
  readonly backlogBytesMax: number
  /** The timestamp for a new entry, protected against clock jumps, ms. */
  readonly stamp: () => number
  /** Whether entries get heads, so that other brokers can apply them without reading the records. */
  readonly hasHeads?: () => boolean
  /** Commands for the entry that opens a session. */
  readonly withOpen?: () => readonly Command[]
  /** Awaited before a lost session is replaced, which would close the session of this node's next process. */
  readonly beforeReopen?: () => Promise<void> | undefined
  /** Called when an append is acked. */
  readonly onCommitted: (
    lsn: number,
    entry: EncodedEntry,
    appendMs: number,
    segmentIndex: number,
  ) => void
  /** Reports the latency of one stage for a number of produce or publish commands, ms. Called on the hot path. */
  readonly onStage?:
    | ((stage: 'queue' | 'append' | 'apply', ms: number, commands: number) => void)
    | undefined
  readonly onFatal: (error: Error) => void
  /** Called for each entry that is refused because the storage is full. */
  readonly onFull?: ((cause: Error) => void) | undefined
  /** Called when an append finds its segment unavailable. Resolves when the append should be retried. */
  readonly onUnavailable: (segmentIndex: number, cause: Error) => Promise<void>
}

interface InFlightEntry {
  readonly sequence: number
  readonly proposals: readonly Proposal[]
  encoded: EncodedEntry
  /** Set if the loglet refused the append. The proposals are rejected with it once the sequence is settled. */
  rejection?: Error
  isAppending: boolean
  applied: boolean
  /** Number of its proposals that count toward latency metrics. */
  readonly produces: number
  readonly sentAt: number
  /** When the append was acked, if it has been. */
  committedAt: number | undefined
  /** An attempt had an unknown outcome, so the entry may still appear in the log. */
  uncertain: boolean
  /** Its proposals were rejected before its sequence was settled, so they must never be sent again. */
  isRejected?: true
  /** The last seal that delayed it or its proposals. */
  seal: Seal | undefined
}

/** A seal that appends ran into. */
interface Seal {
  readonly index: number
  readonly seenAt: number
  /** When the next segment became writable; Infinity until then. */
  endedAt: number
}

const retryMs = 100
/** Apply cannot yield inside an entry, so an entry reads and writes at most this many rows, or has one command. */
export const entryRowsMax = 2000

export class Proposer {
  private readonly options: ProposerOptions
  private queue: Proposal[] = []
  private queueBytes = 0
  private inFlightBytes = 0
  /** The current session's entries that have not been applied yet, by sequence. */
  private readonly entries = new InFlightMap<InFlightEntry>()
  private appending = 0
  private appendingBytes = 0
  private readonly window: BrokerWindow
  /** The latency of the last append; before the first, the stripes count as slow. */
  private appendMs = Number.POSITIVE_INFINITY
  private sentAt = Number.NEGATIVE_INFINITY
  /** When apply last made progress that the pending proposals wait for. */
  private progressAt = Number.NEGATIVE_INFINITY
  private isPacing = false
  private session: number | undefined
  /** A full log fails the start of a broker, but a running one waits for space. */
  private hasHadSession = false
  private nextSequence = 0
  private isFlushScheduled = false
  /** No new entries are sent while a refused sequence is being settled. */
  private settling = false
  private ended: Error | undefined
  /**
   * Set while the log refuses appends and an in-flight entry has an unknown outcome. New proposals are rejected
   * immediately, and in-flight entries keep waiting.
   */
  private rejectingWith: LogloomError | undefined
  private lastFull: { readonly bytes: number; readonly at: number } | undefined
  private opening: Promise<void> | undefined
  private opened: { readonly resolve: () => void; readonly reject: (e: Error) => void } | undefined
  private readonly retryWaiters: (() => void)[] = []
  private idleWaiters: (() => void)[] = []
  private lastSeal: Seal | undefined
  private readonly results: ResultQueue<ProposalResult>

  constructor(options: ProposerOptions) {
    this.options = options
    this.window = new BrokerWindow(options)
    this.results = new ResultQueue(options.defer, () => this.wakeIdle())
  }

  /** Total size of the pending proposals. */
  get backlogBytes(): number {
    return this.queueBytes + this.inFlightBytes
  }

  /** Size and time of the last append, if the storage refused it for lack of space. */
  get full(): { readonly bytes: number; readonly at: number } | undefined {
    return this.lastFull
  }

  /** How long proposals have waited without progress, beyond the storage's usual latency. A full log is no stall. */
  get stalledMs(): number {
    const since = this.entries.values()[0]?.sentAt ?? this.queue[0]?.at
    if (since === undefined || this.lastFull !== undefined) return 0
    const usualMs = Number.isFinite(this.appendMs) ? this.appendMs : 0
    return Math.max(0, this.options.clock.now() - Math.max(since, this.progressAt) - usualMs)
  }

  get sessionId(): number | undefined {
    return this.session
  }

  /**
   * Proposes commands in order. Each has its own outcome. `admit` is called once the earlier commands are queued. It
   * returns the command to propose, or throws the error to reject it with.
   */
  propose(
    commands: readonly Command[],
    onOutcomes: OnOutcomes,
    admit?: (command: Command, now: number) => Command,
  ): void {
    const group = new ProposalGroup(commands.length, onOutcomes)
    const now = this.options.clock.now()
    for (let i = 0; i < commands.length; i++) {
      const command = commands[i] as Command
      try {
        this.enqueue(admit?.(command, now) ?? command, now, group, i)
      } catch (error) {
        group.settle(error as Error, i)
      }
    }
  }

  /** Opens a session for this incarnation. Resolves when the opening entry is applied. */
  open(): Promise<void> {
    this.opening ??= this.openSession().finally(() => {
      this.opening = undefined
    })
    return this.opening
  }

  /** Called by apply when a session opens. Adopts the session if it belongs to this incarnation. */
  onOpened(session: { id: number; node: string; incarnation: string }): void {
    if (session.node !== this.options.node || session.incarnation !== this.options.incarnation)
      return
    this.session = session.id
    this.hasHadSession = true
    this.nextSequence = 0
    this.requeue()
    this.opened?.resolve()
  }

  /** Called by apply when an entry takes effect. Settles its proposals. */
  onApplied(applied: AppliedEntry): void {
    this.window.onApplied(applied.session)
    const isOwn = applied.session === this.session
    if (isOwn || (this.appending === 0 && this.entries.size > 0))
      this.progressAt = this.options.clock.now()
    if (!isOwn) return
    const { sequence, decisions } = applied
    const entry = this.entries.get(sequence)
    if (entry === undefined) return
    assert(this.entries.get(sequence - 1) === undefined, 'entries apply in order', sequence)
    if (entry.rejection === undefined) {
      assert(decisions.length === entry.proposals.length, 'each proposal has a decision', sequence)
    } else {
      const type = entry.encoded.parsed.commands[0]?.command.type
      assert(type === 'void', 'a refused entry never takes effect', sequence)
    }
    entry.applied = true
    if (entry.committedAt !== undefined)
      this.measure(entry, 'apply', this.options.clock.now() - entry.committedAt)
    this.rejectingWith = undefined
    this.entries.delete(sequence)
    this.release(entry)
    if (entry.rejection !== undefined) for (const p of entry.proposals) p.reject(entry.rejection)
    else if (entry.seal !== undefined) this.resolveDelayed(entry, entry.seal, applied)
    else this.results.deliver(entry.proposals, i => decisions[i] as Decision)
    if (this.entries.size === 0) this.wakeIdle()
  }

  /** Called by apply when another broker has expired this session. Unapplied proposals are retried in a new session. */
  onSessionLost(): void {
    if (this.ended !== undefined || this.session === undefined) return
    this.session = undefined
    this.reopen().catch(error => this.options.onFatal(error as Error))
  }

  /** Replaces the session. The old one stays in use until then, because its entries can still take effect. */
  async renewSession(): Promise<void> {
    await this.options.beforeReopen?.()
    if (this.session !== undefined && this.ended === undefined) await this.open()
  }

  private async reopen(): Promise<void> {
    // A session can expire before the append that opened it has settled. A retry of that append opens another one.
    await this.opening
    await this.options.beforeReopen?.()
    if (this.session === undefined && this.ended === undefined) await this.open()
  }

  /** Rejects the matching proposals that have not been sent yet. */
  rejectQueued(matches: (command: Command) => boolean, cause: Error): void {
    const rejected = this.queue.filter(({ command }) => matches(command))
    this.queue = this.queue.filter(({ command }) => !matches(command))
    for (const proposal of rejected) {
      this.queueBytes -= proposal.bytes
      proposal.reject(toProtocolError(cause))
    }
  }

  /** Resolves when no proposal is pending. */
  async drain(): Promise<void> {
    while (this.queue.length > 0 || this.entries.size > 0 || this.results.hasPending)
      await new Promise<void>(resolve => this.idleWaiters.push(resolve))
  }

  /** Rejects queued and future proposals with `error`, and in-flight proposals with OUTCOME_UNKNOWN. */
  end(error: LogloomError): void {
    if (this.ended !== undefined) return
    this.ended = error
    this.results.flush()
    const unknown = new LogloomError(
      'OUTCOME_UNKNOWN',
      `the broker stopped before the outcome of the append was known: ${error.message}`,
    )
    for (const p of this.queue) p.reject(error)
    for (const entry of this.entries.values()) for (const p of entry.proposals) p.reject(unknown)
    this.queue = []
    this.queueBytes = 0
    this.entries.clear()
    this.inFlightBytes = 0
    this.opened?.reject(error)
    this.wakeIdle()
  }

  /** @throws if the proposal is rejected without having been queued */
  private enqueue(command: Command, at: number, group: ProposalGroup, index: number): void {
    const error = this.ended ?? this.rejectingWith
    if (error !== undefined) throw error
    const bytes = commandBytes(command)
    const limit = this.options.backlogBytesMax
    if (this.backlogBytes + bytes > limit && !('isUrgent' in command && command.isUrgent)) {
      throw new LogloomError(
        'THROTTLED',
        `the broker's append backlog is ${this.backlogBytes} bytes, and the limit is ${limit} (backlogBytesMax)`,
        { limit, actual: this.backlogBytes + bytes },
      )
    }
    this.queue.push(new Proposal(command, bytes, at, group, index))
    this.queueBytes += bytes
    this.scheduleFlush()
  }

  private scheduleFlush(): void {
    if (this.isFlushScheduled) return
    this.isFlushScheduled = true
    this.options.defer(() => {
      this.isFlushScheduled = false
      this.flush()
    })
  }

  /** Nothing awaits a flush, so it reports its own errors. */
  private flush(settlesRefused = false): void {
    try {
      if (settlesRefused) this.settleRefused()
      this.sendQueued()
      const { queue, queueBytes, entries, inFlightBytes } = this
      assert(queue.length > 0 || queueBytes === 0, 'no bytes are queued without a proposal')
      assert(entries.size > 0 || inFlightBytes === 0, 'no bytes are in flight without an entry')
    } catch (error) {
      this.options.onFatal(error as Error)
    }
  }

  private sendQueued(): void {
    while (
      this.queue.length > 0 &&
      this.session !== undefined &&
      !this.settling &&
      this.ended === undefined
    ) {
      const { appending, queueBytes, backlogBytes, appendMs, options } = this
      const load = {
        stripes: options.log.stripeCount,
        appending,
        appendingBytes: this.appendingBytes,
        windowBytes: this.window.bytes,
        queueBytes,
        backlogBytes,
        appendMs,
        ownShare: this.window.ownShare,
        copyBytes: options.log.copyBytes,
        sinceSentMs: options.clock.now() - this.sentAt,
      }
      const targetBytes = nextEntryBytes(options, load)
      if (targetBytes === undefined) {
        if (!this.isPacing && isPaced(options, load)) void this.flushLater()
        return
      }
      assert(this.entries.get(this.nextSequence) === undefined, 'a sequence has one entry')
      this.sendEntry(this.takeProposals(targetBytes))
    }
  }

  private async flushLater(): Promise<void> {
    this.isPacing = true
    await this.options.clock.sleep(pacingMs)
    this.isPacing = false
    this.flush()
  }

  /** Takes queued proposals until they reach `targetBytes` or the next one does not fit, and at least one. */
  private takeProposals(targetBytes: number): Proposal[] {
    let bytes = entryHeaderBytes
    let rows = 0
    let count = 0
    for (const proposal of this.queue) {
      bytes += proposal.bytes
      rows += rowsOf(proposal.command)
      if (count > 0 && (bytes > this.options.entryBytesMax || rows > entryRowsMax)) break
      count++
      if (bytes >= targetBytes) break
    }
    const taken = count === this.queue.length ? this.queue : this.queue.slice(0, count)
    this.queue = count === this.queue.length ? [] : this.queue.slice(count)
    for (const p of taken) this.queueBytes -= p.bytes
    return taken
  }

  private sendEntry(proposals: readonly Proposal[]): void {
    const sequence = this.nextSequence++
    const encoded = this.encode(
      sequence,
      proposals.map(p => p.command),
    )
    const sentAt = this.options.clock.now()
    this.sentAt = sentAt
    const entry: InFlightEntry = {
      sequence,
      proposals,
      encoded,
      produces: this.measureQueue(proposals, sentAt),
      sentAt,
      committedAt: undefined,
      isAppending: false,
      applied: false,
      uncertain: false,
      seal: this.sealSince((proposals[0] as Proposal).at),
    }
    this.entries.set(sequence, entry)
    for (const p of proposals) this.inFlightBytes += p.bytes
    void this.append(entry)
  }

  /** @returns the number of produce and publish commands */
  private measureQueue(proposals: readonly Proposal[], now: number): number {
    const { onStage } = this.options
    if (onStage === undefined) return 0
    let produces = 0
    let reported = 0
    for (let i = 0; i < proposals.length; i++) {
      const { command, at } = proposals[i] as Proposal
      if (command.type === 'produce' || command.type === 'publish') produces++
      // Proposals that arrived together are reported together.
      if (produces === reported || proposals[i + 1]?.at === at) continue
      onStage('queue', now - at, produces - reported)
      reported = produces
    }
    return produces
  }

  private measure(entry: InFlightEntry, stage: 'append' | 'apply', ms: number): void {
    if (entry.produces > 0) this.options.onStage?.(stage, ms, entry.produces)
  }

  private encode(sequence: number, commands: readonly Command[]): EncodedEntry {
    const { stamp } = this.options
    const header = { session: this.session as number, sequence, stamp: stamp() }
    const isTogether = defersRebalances(commands)
    const encode = this.options.hasHeads?.() === true ? encodeEntryWithHead : encodeEntry
    return encode(isTogether ? { ...header, together: true } : header, commands)
  }

  /** Appends one entry to the log, retrying across segments as needed. Never rejects. */
  private async append(entry: InFlightEntry): Promise<void> {
    const { log, clock } = this.options
    const { session, window } = this
    const { bytes } = entry.encoded
    entry.isAppending = true
    this.appending++
    this.appendingBytes += bytes
    try {
      for (
        let inFlightBytes = this.appendingBytes;
        !entry.applied && this.session === session && this.ended === undefined;
        inFlightBytes = bytes + (await this.awaitWindow(entry))
      ) {
        const sent = window.onSent(bytes, inFlightBytes)
        try {
          const { lsn, segmentIndex } = await log.append(entry.encoded.buffers)
          entry.committedAt = clock.now()
          this.measure(entry, 'append', entry.committedAt - entry.sentAt)
          this.lastFull = undefined
          this.appendMs = entry.committedAt - sent.sentAt
          window.onAck(sent)
          this.options.onCommitted(lsn, entry.encoded, this.appendMs, segmentIndex)
          return
        } catch (error) {
          if (await this.handleFailure(entry, error)) return
        }
      }
    } catch (error) {
      this.options.onFatal(error as Error)
    } finally {
      entry.isAppending = false
      this.appending--
      this.appendingBytes -= bytes
      // Another append that is still being refused will set it again.
      this.rejectingWith = undefined
      // Retries go first, and their own ends flush the queue.
      if (this.retryWaiters.length === 0) this.flush(this.settling)
      for (const wake of this.retryWaiters.splice(0)) wake()
    }
  }

  /** Retries go through the window in order, because a new segment may be slower. @returns the bytes ahead */
  private async awaitWindow({ sequence }: InFlightEntry): Promise<number> {
    for (;;) {
      const ahead = this.entries
        .values()
        .filter(each => each.isAppending && each.sequence < sequence)
      const load = {
        appendingBytes: sumBy(ahead, each => each.encoded.bytes),
        windowBytes: this.window.bytes,
        copyBytes: this.options.log.copyBytes,
      }
      if (!isCongested(load)) return load.appendingBytes
      await new Promise<void>(resolve => this.retryWaiters.push(resolve))
    }
  }

  /** Returns true if the append must not be retried. */
  private async handleFailure(entry: InFlightEntry, error: unknown): Promise<boolean> {
    const cause = error instanceof AppendError ? error.cause : error
    if (!(error instanceof AppendError) || cause instanceof LogletFailedError) {
      this.options.onFatal(error as Error)
      return true
    }
    if (error.outcome !== 'refused') entry.uncertain = true
    if (cause instanceof LogletSealedError) {
      const seal = this.sealOf(error.segmentIndex)
      entry.seal = seal
      // The outcome may be unknown. Retrying is safe, because SessionOrder deduplicates entries.
      await this.options.log.waitWritable(error.segmentIndex)
      seal.endedAt = Math.min(seal.endedAt, this.options.clock.now())
      return false
    }
    if (isUnavailable(cause)) {
      await this.options.onUnavailable(error.segmentIndex, cause as Error)
      return false
    }
    if (cause instanceof LogletRefusedError && cause.reason === 'no-space') {
      this.lastFull = { bytes: entry.encoded.bytes, at: this.options.clock.now() }
      this.options.onFull?.(cause)
    }
    // Only this attempt was refused. If an earlier one may still land, the sequence must not be reused.
    if (error.outcome === 'refused' && !entry.uncertain) {
      entry.rejection = toProtocolError(cause)
      this.settling = true
      if (this.rejectingWith !== undefined) rejectRefused(entry)
      return true
    }
    if (error.outcome === 'refused') this.rejectPending(toProtocolError(cause))
    await this.options.clock.sleep(retryMs)
    return false
  }

  /** Concurrent appends share one record of a seal. */
  private sealOf(index: number): Seal {
    if (this.lastSeal?.index !== index)
      this.lastSeal = { index, seenAt: this.options.clock.now(), endedAt: Number.POSITIVE_INFINITY }
    return this.lastSeal
  }

  /** The last seal, if it delayed a proposal that arrived at `at`. */
  private sealSince(at: number): Seal | undefined {
    return this.lastSeal !== undefined && at < this.lastSeal.endedAt ? this.lastSeal : undefined
  }

  private resolveDelayed(
    { proposals }: InFlightEntry,
    seal: Seal,
    { decisions }: AppliedEntry,
  ): void {
    const { index, seenAt } = seal
    const endedAt = Math.min(seal.endedAt, this.options.clock.now())
    this.results.deliver(proposals, i => {
      const decision = decisions[i] as Decision
      const pauseMs = endedAt - Math.max(seenAt, (proposals[i] as Proposal).at)
      return pauseMs < 0 ? decision : { ...decision, sealedAndRetried: { index, pauseMs } }
    })
  }

  /** Rejects the proposals that are known to have had no effect, even though their sequences cannot be settled yet. */
  private rejectPending(error: LogloomError): void {
    this.rejectingWith = error
    for (const p of this.queue) p.reject(error)
    this.queue = []
    this.queueBytes = 0
    for (const entry of this.entries.values()) rejectRefused(entry)
  }

  /** Once no append is in flight, reclaims refused sequences or fills the holes that they would leave. */
  private settleRefused(): void {
    if (this.appending > 0 || this.ended !== undefined) return
    const refused = this.entries
      .values()
      .filter(f => f.rejection !== undefined && f.committedAt === undefined)
    refused.sort((a, b) => b.sequence - a.sequence)
    const holes: InFlightEntry[] = []
    for (const entry of refused) {
      if (entry.sequence !== this.nextSequence - 1) {
        holes.push(entry)
        continue
      }
      assert(!entry.uncertain, 'a sequence that may be in the log is not reused', entry.sequence)
      this.nextSequence--
      this.entries.delete(entry.sequence)
      this.release(entry)
      for (const p of entry.proposals) p.reject(entry.rejection as Error)
    }
    if (this.entries.size === 0) this.wakeIdle()
    if (holes.length === 0) {
      this.settling = false
      return
    }
    void this.fillHoles(holes)
  }

  private async fillHoles(holes: readonly InFlightEntry[]): Promise<void> {
    const { session } = this
    await this.options.clock.sleep(retryMs)
    // In a new session, these sequence numbers belong to other entries.
    if (session === undefined || this.session !== session || this.ended !== undefined) return
    for (const entry of holes) {
      entry.encoded = this.encode(entry.sequence, [{ type: 'void' }])
      void this.append(entry)
    }
  }

  private async openSession(): Promise<void> {
    const { log, node, incarnation, stamp, clock, onCommitted } = this.options
    const encoded = encodeEntry({ session: -1, sequence: 0, stamp: stamp() }, [
      { type: 'open', node, incarnation, level: featureLevel },
      ...(this.options.withOpen?.() ?? []),
    ])
    const applied = new Promise<void>((resolve, reject) => {
      this.opened = { resolve, reject }
    })
    // Avoids an unhandled rejection while the append is still in flight.
    applied.catch(() => {})
    while (this.ended === undefined) {
      try {
        const { lsn, segmentIndex } = await log.append(encoded.buffers)
        onCommitted(lsn, encoded, 0, segmentIndex)
        break
      } catch (error) {
        if (!(error instanceof AppendError) || error.cause instanceof LogletFailedError) throw error
        if (error.cause instanceof LogletSealedError) await log.waitWritable(error.segmentIndex)
        else if (isUnavailable(error))
          await this.options.onUnavailable(error.segmentIndex, error.cause)
        else if (error.outcome === 'refused' && !this.hasHadSession && !isBacklog(error.cause))
          throw toProtocolError(error.cause)
        else await clock.sleep(retryMs)
      }
    }
    await applied
  }

  /** Requeues the old session's unapplied proposals, in order. */
  private requeue(): void {
    const unapplied = this.entries
      .values()
      .flatMap(entry => (entry.isRejected ? [] : entry.proposals))
    this.entries.clear()
    this.inFlightBytes = 0
    this.settling = false
    this.queue = [...unapplied, ...this.queue]
    this.queueBytes = this.queue.reduce((sum, p) => sum + p.bytes, 0)
    this.scheduleFlush()
    this.wakeIdle()
  }

  private release(entry: InFlightEntry): void {
    for (const p of entry.proposals) this.inFlightBytes -= p.bytes
  }

  private wakeIdle(): void {
    const waiters = this.idleWaiters
    this.idleWaiters = []
    for (const wake of waiters) wake()
  }
}

/** Rejects the proposals of a refused entry before its sequence is settled. */
function rejectRefused(entry: InFlightEntry): void {
  if (entry.rejection === undefined) return
  entry.isRejected = true
  for (const p of entry.proposals) p.reject(entry.rejection)
}

function toProtocolError(cause: unknown): LogloomError {
  if (cause instanceof LogletRefusedError) {
    if (cause.reason === 'too-large')
      return new LogloomError('MESSAGE_TOO_LARGE', cause.message, {}, { cause })
    if (cause.reason === 'backlog')
      return new LogloomError('THROTTLED', cause.message, {}, { cause })
    return new LogloomError('STORAGE_FULL', cause.message, {}, { cause })
  }
  return new LogloomError('INTERNAL', `append failed: ${(cause as Error).message}`, {}, { cause })
}
