// The loop behind `queue.run`: it calls the handler for each record, and settles the record with the result.

import { callHandler, LogloomError } from '../../wire/index.ts'
import { type YieldCheck, yieldInOrder } from '../base/handler-slice.ts'
import type { MaybePromise } from '../base/maybe-promise.ts'
import type { WriteTracker } from '../base/pending-writes.ts'
import type { HeldRecord } from './held-record.ts'
import type { QueueMember } from './queue-member.ts'
import type { QueueHandler, QueueRecord } from './queue-record.ts'

export interface HandlerOptions<V, K> {
  readonly handler: QueueHandler<V, K>
  /** Undefined if the member no longer holds the record. @throws INVALID_REQUEST if it cannot be decoded */
  readonly decode: (held: HeldRecord) => MaybePromise<QueueRecord<V, K> | undefined>
  readonly yieldIfNeeded: YieldCheck
  readonly hasDeadLetter: boolean
  readonly writes: WriteTracker
}

/**
 * Resolves once the queue is closing, and its handlers and their acknowledgments have ended.
 * @throws the error that stopped the queue, while other handlers may still be running
 */
export async function runHandlers<V, K>(
  member: QueueMember,
  options: HandlerOptions<V, K>,
): Promise<void> {
  const { dispatcher, settler } = member
  while (!member.isClosing) {
    const wait = yieldInOrder(options.yieldIfNeeded)
    if (wait !== undefined) await wait
    const held = dispatcher.poll()
    if (held !== undefined) work(member, held, options).catch(member.fail)
    else if (!member.isClosing) await dispatcher.changed.wait()
  }
  await dispatcher.whenIdle()
  await settler.flush()
  if (dispatcher.failure !== undefined) throw dispatcher.failure
}

/** Handles records until none can start, or the time slice ends, because handlers may be synchronous. */
async function work<V, K>(
  member: QueueMember,
  first: HeldRecord,
  { handler, decode, hasDeadLetter, writes, yieldIfNeeded }: HandlerOptions<V, K>,
): Promise<void> {
  const { dispatcher, records, settler } = member
  for (let held: HeldRecord | undefined = first; held !== undefined; held = dispatcher.poll()) {
    let isDecoded = false
    try {
      const decoded = decode(held)
      const record = decoded instanceof Promise ? await decoded : decoded
      isDecoded = true
      held.writes = writes.openHandler()
      if (record !== undefined)
        await callHandler(handler, record, undefined, undefined, held.writes)
      settler.deferIfRequested(held)
      if (!held.isSettled) settler.ackInBackground(held)
    } catch (error) {
      settler.deferIfRequested(held)
      // If it is settled, the handler has done so, it has timed out, or another member has acquired it.
      if (held.isSettled) member.reportLateError(held, error)
      // A closing client rejects some of the handler's calls, which is not the record's fault.
      else if (member.isClosing && isClosedError(error)) records.abandon(held)
      // Retrying does not help if a record cannot be decoded.
      else settler.failInBackground(held, error, !isDecoded && hasDeadLetter)
    }
    dispatcher.finish(held)
    if (yieldIfNeeded() !== undefined) return dispatcher.changed.notify()
  }
}

const isClosedError = (error: unknown): boolean =>
  error instanceof LogloomError && error.code === 'CONNECTION_CLOSED'
