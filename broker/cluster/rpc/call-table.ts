// The calls that are waiting for a reply.
//
// Every call settles exactly once: with its reply, an error, the signal's reason, or at its deadline. A periodic sweep
// checks the deadlines, so there is no timer per call. Unsent calls are buffered and counted here until they are sent
// or settle.

import {
  type CallOptions,
  type Message,
  NetError,
  type NodeId,
} from '../../../loglets/ports/net.ts'
import { onAbort } from '../../../wire/async/on-abort.ts'

interface PendingCall {
  readonly to: NodeId
  readonly verb: string
  readonly timeoutMs: number
  readonly deadline: number
  readonly resolve: (reply: Message) => void
  readonly reject: (error: unknown) => void
  readonly removeAbortListener: () => void
  /** The message, if it has not been sent yet. */
  unsent: Uint8Array | undefined
}

export class CallTable {
  private readonly pending = new Map<number, PendingCall>()
  private nextId = 1
  /** Total size of the unsent calls. */
  unsentBytes = 0

  get size(): number {
    return this.pending.size
  }

  /** Adds a call and passes its id to `begin`. If `begin` returns the message, it is buffered until `sendUnsent`. */
  add(
    to: NodeId,
    verb: string,
    now: number,
    options: CallOptions,
    begin: (id: number) => Uint8Array | undefined,
  ): Promise<Message> {
    const { timeoutMs, signal } = options
    return new Promise((resolve, reject) => {
      if (signal?.aborted) {
        reject(signal.reason as Error)
        return
      }
      const id = this.nextId++
      const abort = (): void => this.fail(id, signal?.reason)
      const call: PendingCall = {
        to,
        verb,
        timeoutMs,
        deadline: now + timeoutMs,
        resolve,
        reject,
        removeAbortListener: () => signal?.removeEventListener('abort', abort),
        unsent: undefined,
      }
      onAbort(signal, abort)
      this.pending.set(id, call)
      try {
        call.unsent = begin(id)
        // `begin` may have settled the call.
        if (!this.pending.has(id)) call.unsent = undefined
        this.unsentBytes += call.unsent?.length ?? 0
      } catch (error) {
        // Fail asynchronously: a caller that retries without a delay must not block the event loop from connecting.
        setImmediate(() => this.fail(id, error))
      }
    })
  }

  resolve(id: number, reply: Message): void {
    this.take(id)?.resolve(reply)
  }

  fail(id: number, error: unknown): void {
    this.take(id)?.reject(error)
  }

  /** Rejects calls at their deadline: those that were not sent with UNREACHABLE, the others with TIMEOUT. */
  sweep(now: number): void {
    for (const [id, { deadline, to, verb, timeoutMs, unsent }] of this.pending)
      if (deadline <= now)
        this.fail(
          id,
          unsent === undefined
            ? new NetError('TIMEOUT', `no reply from ${to} to ${verb} within ${timeoutMs} ms`)
            : new NetError(
                'UNREACHABLE',
                `no connection to ${to} for ${verb} within ${timeoutMs} ms (timeoutMs)`,
              ),
        )
  }

  /** Sends all unsent calls, in order. */
  sendUnsent(send: (verb: string, bytes: Uint8Array) => void): void {
    for (const call of this.pending.values()) {
      const { unsent } = call
      if (unsent === undefined) continue
      this.releaseBuffer(call)
      send(call.verb, unsent)
    }
  }

  /** Rejects all calls. */
  failAll(code: NetError['code'], message: string): void {
    for (const id of this.pending.keys()) this.fail(id, new NetError(code, message))
  }

  private take(id: number): PendingCall | undefined {
    const call = this.pending.get(id)
    if (call === undefined) return undefined
    this.pending.delete(id)
    this.releaseBuffer(call)
    call.removeAbortListener()
    return call
  }

  private releaseBuffer(call: PendingCall): void {
    this.unsentBytes -= call.unsent?.length ?? 0
    call.unsent = undefined
  }
}
