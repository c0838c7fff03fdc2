// The pushes of a watch (protocol.md 14.4), across reconnects. Credit is returned only for pushes that were taken, so
// a slow application holds one credit window, and the broker later sends the rest from its log.

import { onFirstAbort } from '../../wire/async/abortable.ts'
import { fullJitterMs } from '../../wire/async/backoff.ts'
import { retryAfterOf } from '../../wire/failure-kind.ts'
import { type Frame, LogloomError, type WireError, warn } from '../../wire/index.ts'
import { sleep, timerMsMax } from '../base/clock.ts'
import { asLogloomError, isTransient } from '../base/failures.ts'
import { Notifier } from '../base/notifier.ts'
import type { Connection } from '../connection/connection.ts'
import { CreditWindow } from '../connection/credit-window.ts'
import type { Link } from '../connection/link.ts'
import type { Row } from './row.ts'

/** A row as on the wire, or a delete if `value` is null. */
export type RawChange = Row<Uint8Array | null, Uint8Array>

export interface Push {
  /** The changes from here on start from no rows. */
  readonly reset?: boolean
  /** From the client itself: the next snapshot may have other values at the same revisions. */
  readonly isOtherHistory?: true
  /** Present with `reset`. */
  readonly topicId?: number
  readonly changes?: readonly RawChange[]
  /** Present if the changes so far add up to a state of the table. */
  readonly position?: string
  readonly bytes: number
}

const windowBytesMax = 1 << 20
/** With conflation, whatever waits in a stalled connection may be outdated when it arrives. */
const conflatedWindowBytesMax = 64 << 10

/**
 * Yields the pushes that have arrived since the last call. Yields undefined before it resumes from the last position,
 * which voids the pushes after that position. Ends when the client is closed or `draining` aborts. If the request has
 * `snapshotBytes`, it resumes with the size of the last snapshot.
 * @throws the signal's reason, or an error that retrying cannot fix
 */
export async function* streamChanges(
  connection: Connection,
  request: Frame,
  signal: AbortSignal | undefined,
  draining: AbortSignal,
): AsyncGenerator<readonly Push[] | undefined, void, undefined> {
  const { backoff, clock } = connection
  const stop = new AbortController()
  let subscription: Subscription | undefined
  const cancel = (): void => {
    stop.abort(connection.closedBy ?? signal?.reason)
    subscription?.close(stop.signal.reason)
  }
  const stopListening = connection.onLink(link => {
    if (link === undefined) cancel()
    else subscription?.onNewLink(link)
  })
  const unsubscribe = onFirstAbort([signal, draining], cancel)
  try {
    let after: string | undefined
    let snapshotBytes = 0
    let isInSnapshot = false
    let { divergence } = connection
    for (let attempt = 0; ; attempt++) {
      try {
        const link = await connection.waitForLink({ signal: stop.signal, timeoutMs: timerMsMax })
        stop.signal.throwIfAborted()
        if (divergence !== connection.divergence) {
          after = undefined
          divergence = connection.divergence
          yield [{ isOtherHistory: true, bytes: 0 }]
          continue
        }
        const fields = { ...request, after, ...('snapshotBytes' in request && { snapshotBytes }) }
        subscription = new Subscription(link, fields, connection.requestTimeoutMs)
        for (;;) {
          const pushes = await subscription.take()
          for (const { reset, bytes, position } of pushes) {
            if (reset) [isInSnapshot, snapshotBytes] = [true, 0]
            if (isInSnapshot) snapshotBytes += bytes
            if (position !== undefined) [after, attempt, isInSnapshot] = [position, 0, false]
          }
          yield pushes
        }
      } catch (error) {
        signal?.throwIfAborted()
        if (draining.aborted || connection.closedBy?.code === 'CONNECTION_CLOSED') return
        if (connection.closedBy !== undefined) throw connection.closedBy
        if (!isTransient(error)) throw error
        const delayMs = retryAfterOf(error as LogloomError) + fullJitterMs(attempt, backoff, clock)
        await sleep(clock, delayMs, stop.signal)
        yield undefined
      }
    }
  } finally {
    stopListening()
    unsubscribe()
    cancel()
  }
}

/** A watch on one link. */
class Subscription {
  readonly #link: Link
  readonly #windowBytes: number
  readonly #credit: CreditWindow
  readonly #changed = new Notifier()
  #queue: Push[] = []
  #queuedBytes = 0
  #owedBytes = 0
  #sub: number | undefined
  #ended: { readonly error: unknown } | undefined

  constructor(link: Link, request: Frame, timeoutMs: number) {
    this.#link = link
    const windowBytes = 'snapshotBytes' in request ? conflatedWindowBytesMax : windowBytesMax
    const credit = Math.min(windowBytes, link.limits.creditBytesMax)
    this.#windowBytes = credit
    this.#credit = new CreditWindow(credit)
    link
      .open('watch', { ...request, credit }, (frame, bytes) => this.#onPush(frame, bytes), {
        timeoutMs,
      })
      .then(
        sub => {
          if (this.#ended === undefined) this.#sub = sub
          else link.unsubscribe(sub)
          this.#returnCredit()
        },
        (error: unknown) => this.#end(asLogloomError(error)),
      )
  }

  /** Waits for pushes, and takes all. @throws the reason for the end, after the pushes that came before it */
  async take(): Promise<readonly Push[]> {
    while (this.#queue.length === 0) {
      if (this.#ended !== undefined) throw this.#ended.error
      await this.#changed.wait()
    }
    this.#owedBytes += this.#queuedBytes
    this.#queuedBytes = 0
    this.#returnCredit()
    return this.#queue.splice(0)
  }

  onNewLink(link: Link): void {
    if (link !== this.#link)
      this.#end(new LogloomError('CONNECTION_CLOSED', 'the client has reconnected'))
  }

  close(error: unknown): void {
    this.#queue = []
    this.#end(error)
  }

  /** @throws BAD_FRAME if it exceeds the credit granted */
  #onPush(frame: Frame, messageBytes: number): void {
    if (this.#ended !== undefined) return
    if (frame['op'] === 'end') this.#end(LogloomError.fromWire(frame['error'] as WireError))
    if (frame['op'] !== 'changes') return
    if (typeof frame['warning'] === 'string') warn(frame['warning'], 'LOGLOOM_TAKEOVER')
    const bytes = Math.max(frame['bytes'] as number, messageBytes)
    this.#credit.spend({ bytes, batches: 0, gaps: 0 }, 'changes')
    this.#queuedBytes += bytes
    this.#queue.push(frame as unknown as Push)
    this.#changed.notify()
  }

  #returnCredit(): void {
    if (this.#sub === undefined || this.#owedBytes * 2 < this.#windowBytes) return
    this.#credit.add(this.#owedBytes)
    this.#link.credit(this.#sub, this.#owedBytes)
    this.#owedBytes = 0
  }

  #end(error: unknown): void {
    // Also after the broker has ended it, because the link would keep its sink.
    if (this.#sub !== undefined) this.#link.unsubscribe(this.#sub)
    this.#sub = undefined
    this.#ended ??= { error }
    this.#changed.notify()
  }
}
