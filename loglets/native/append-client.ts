// Sends one client's appends to the sequencer: directly if it runs in this process, otherwise on a stream, or as
// `log.append` requests if there is no stream.
//
// Every append settles. It is refused only if it was not sent, or if the sequencer says so. After a broken stream or a
// timeout, the outcome of all appends in flight is unknown.

import { InFlightMap } from '../../wire/async/in-flight-map.ts'
import {
  type Conflict,
  type Entry,
  LogletRefusedError,
  LogletSealedError,
  LogletUnavailableError,
  type Position,
  position,
} from '../contract.ts'
import { NetError, RemoteError, type Stream } from '../ports/net.ts'
import { type CancelTimer, runAfter } from '../ports/timers.ts'
import { countField, NativeError, verbs } from './messages.ts'
import { type LogletContext, stallTimeoutMs } from './quorum.ts'
import { type SentEntries, SentEntryTracker } from './sent-entries.ts'
import type { Sequencer } from './sequencer.ts'
import { decodeAppendError } from './sequencers.ts'
import { type Append, type AppendMessage, decodeResults, encodeAppend } from './stream-messages.ts'

export interface AppendClientOptions {
  readonly context: LogletContext
  /** The sequencer, when it runs in this process. */
  readonly sequencer: Sequencer | undefined
  /** Those of this process, if the loglet has a replica here. */
  readonly sentEntries: SentEntries | undefined
  /** Identifies this client to the sequencer; unique per process and loglet. */
  readonly client: string
  /** Called before the append resolves. */
  readonly onAppended: (at: Position, entry: Entry) => void
  /** Called for the padding before such an entry, so that the writer can follow the log without reading it. */
  readonly onPadding: (at: Position) => void
  /** Called with the tail that came with results, after those. */
  readonly onTail: (tail: number) => void
}

interface InFlight {
  readonly entry: Entry
  readonly sentAt: number
  readonly resolve: (result: Position | Conflict) => void
  readonly reject: (error: Error) => void
}

/** Least timeout for an append whose sequencer does not respond or cannot reach a quorum. */
const appendTimeoutMs = 2000
const stallCheckMs = 250
/** A stream without appends is closed after this long, so that sealed segments keep none. */
const streamIdleMs = 10_000

export class AppendClient {
  /** The sequencer has rejected an append because it knows of a seal. */
  isSequencerSealed = false
  private readonly options: AppendClientOptions
  private readonly inFlight = new InFlightMap<InFlight>()
  private readonly sent: SentEntryTracker | undefined
  private nextRequest = 0
  private stream: Stream | undefined
  /**
   * The sequencer's tail, and when it was last seen to move. Conflicts and refusals need no quorum: they don't count.
   */
  private seenTail = 0
  private progressAt = 0
  private cancelStallCheck: CancelTimer | undefined
  private cancelIdleCheck: CancelTimer | undefined

  constructor(options: AppendClientOptions) {
    this.options = options
    this.sent = options.sentEntries && new SentEntryTracker(options.sentEntries)
  }

  append(append: Append): Promise<Position | Conflict> {
    const { entry } = append
    return new Promise((resolve, reject) => {
      const { context, sequencer, sentEntries } = this.options
      const request = sentEntries?.nextRequest() ?? this.nextRequest
      this.nextRequest = request + 1
      const sentAt = context.clock.now()
      // Only with nothing in flight, because the stream could overtake requests.
      if (this.inFlight.size === 0 && sequencer === undefined) this.stream ??= this.openStream()
      this.inFlight.set(request, { entry, sentAt, resolve, reject })
      const message = { request, ...append }
      if (this.stream === undefined) {
        const settle = (outcome: Position | Conflict | Error): void => this.settle(request, outcome)
        ;(sequencer?.append(append) ?? this.sendRequest(message)).then(settle, settle)
      } else if (this.stream.send(encodeAppend(message))) {
        this.sent?.onSent(request, entry)
      } else {
        const { node } = context.placement.sequencer
        const text = `the send buffer for ${node}, the sequencer of loglet ${context.id}, is full`
        this.settle(request, new LogletRefusedError('backlog', text))
      }
      if (sequencer !== undefined || this.stream !== undefined) this.watchForStall()
    })
  }

  /** Rejects the appends in flight, whose outcome is unknown. A later append opens a new stream. */
  reset(error: Error): void {
    this.closeStream()
    this.cancelStallCheck?.()
    this.cancelStallCheck = undefined
    this.cancelIdleCheck?.()
    for (const request of this.inFlight.keys()) this.sent?.onFailed(request)
    const appends = this.inFlight.values()
    this.inFlight.clear()
    for (const { reject } of appends) reject(error)
  }

  private settle(request: number, outcome: Position | Conflict | Error): void {
    const append = this.inFlight.get(request)
    if (outcome instanceof LogletSealedError) this.isSequencerSealed = true
    if (append === undefined) return
    this.inFlight.delete(request)
    const { context, sequencer, onAppended } = this.options
    if (typeof outcome !== 'number') this.sent?.onFailed(request)
    else this.sent?.onCommitted(request, outcome, context.localReplica?.()?.next ?? 0)
    if (outcome instanceof Error) return append.reject(outcome)
    if (sequencer === undefined)
      context.timeouts.observe(context.placement.sequencer.node, append.sentAt)
    if (typeof outcome === 'number') onAppended(outcome, append.entry)
    append.resolve(outcome)
  }

  private openStream(): Stream | undefined {
    const { id, net, placement } = this.options.context
    const { incarnation, node } = placement.sequencer
    const onMessage = (bytes: Buffer): void => {
      const { knownTail, results } = decodeResults(bytes)
      this.observeTail(knownTail)
      for (const { request, outcome } of results) {
        if (outcome instanceof NativeError)
          this.settle(request, decodeAppendError(outcome.code, outcome.message))
        else if (typeof outcome === 'number' || 'next' in outcome) this.settle(request, outcome)
        else this.settle(request, this.skipPadding(outcome.paddedFrom))
      }
      this.options.onTail(knownTail)
    }
    const onEnd = (error: Error): void => this.reset(this.unavailableError(error))
    const fields = { id, incarnation, origin: this.options.sentEntries?.incarnation }
    const stream = net.openStream(node, verbs.append, fields, { onMessage, onEnd })
    if (stream !== undefined) this.closeWhenIdle()
    return stream
  }

  /** @returns the position of the entry after the padding */
  private skipPadding(from: Position): Position {
    const { context, onPadding } = this.options
    let at = from
    for (; (at + 1) % context.placement.stripeUnit > 0; at++) onPadding(at)
    return at
  }

  private closeStream(): void {
    this.stream?.close()
    this.stream = undefined
    this.sent?.dropBelow(Number.POSITIVE_INFINITY)
  }

  private closeWhenIdle(): void {
    const { nextRequest } = this
    const check = (): void => {
      if (this.nextRequest > nextRequest || this.inFlight.size > 0) return this.closeWhenIdle()
      this.closeStream()
    }
    const { clock } = this.options.context
    this.cancelIdleCheck = runAfter(clock, streamIdleMs, check, { unref: true })
  }

  private observeTail(tail: number): void {
    if (tail <= this.seenTail) return
    this.seenTail = tail
    this.progressAt = this.options.context.clock.now()
  }

  private async sendRequest(message: AppendMessage): Promise<Position | Conflict> {
    const { context, client } = this.options
    const { id, net, placement, closing } = context
    const [settled] = this.inFlight.keys()
    const { incarnation, node } = placement.sequencer
    const fields = { id, incarnation, client, settled, ...message }
    try {
      const options = { timeoutMs: this.timeoutMs, signal: closing }
      const reply = await net.call(node, verbs.append, fields, options)
      if (reply.next !== undefined) return { next: position(countField(reply, 'next')) }
      return position(countField(reply, 'position'))
    } catch (error) {
      if (error instanceof RemoteError) throw decodeAppendError(error.code, error.message)
      throw error instanceof NetError ? this.unavailableError(error) : error
    }
  }

  private get timeoutMs(): number {
    return stallTimeoutMs(this.options.context, appendTimeoutMs)
  }

  /**
   * A sequencer never abandons an append, even if it never reaches a quorum again, so the client needs a timeout. An
   * append that is only slow because it is queued after others does not time out.
   */
  private watchForStall(): void {
    const { context, sequencer } = this.options
    const { clock, id } = context
    if (this.cancelStallCheck !== undefined) return
    this.cancelStallCheck = runAfter(clock, stallCheckMs, () => {
      this.cancelStallCheck = undefined
      const [oldest] = this.inFlight.values()
      if (oldest === undefined) return
      if (sequencer !== undefined) this.observeTail(sequencer.knownTail)
      const { timeoutMs } = this
      const stalledMs = clock.now() - Math.max(this.progressAt, oldest.sentAt)
      if (stalledMs < timeoutMs) return this.watchForStall()
      const fault = sequencer === undefined ? 'has not committed' : 'has had no quorum'
      const message = `the sequencer of loglet ${id} ${fault} for ${timeoutMs} ms`
      this.reset(new LogletUnavailableError(message))
    })
  }

  private unavailableError(cause: Error): LogletUnavailableError {
    const { id } = this.options.context
    return new LogletUnavailableError(`the sequencer of loglet ${id}: ${cause.message}`, cause)
  }
}
