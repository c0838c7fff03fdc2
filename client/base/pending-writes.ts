// Tracks the writes that a handler has begun, so that its ack or commit can wait for them.
//
// In Node, the async context says which handler has begun a write, and each call of a handler has its own list. The
// body of a `for await` loop has no such context, and nor has a browser. Their scope is a time window: all writes of
// the client since the delivery, other than those of Node's handlers.
//
//   list     [3 writes] ── [1 write] ── [2 writes]       Consecutive writes share one counter.
//   windows  A ─────────────────────────────────►
//                          B ───────────────────►

import { hasCode, type LogloomError } from '../../wire/errors.ts'
import { hasAsyncContext, runningHandlerScope } from '../../wire/index.ts'

/** The write may have succeeded on a better connection. Any other error would only recur in the next attempt. */
const undeliveredCodes = ['TIMEOUT', 'OUTCOME_UNKNOWN', 'CONNECTION_CLOSED'] as const

/** A write that has begun. */
export interface PendingWrite {
  /** Call this once, before the application learns the result. Pass `ticket` for a write without a promise. */
  end(error?: unknown, ticket?: WriteTicket): void
}

/** If nobody observes its failure, that fails the handler which has begun the write, or its record would be lost. */
export interface WriteTicket {
  readonly isUnobserved: boolean
  observe(): void
}

interface FailedWrite {
  readonly id: number
  readonly error: LogloomError
  readonly ticket: WriteTicket
}

/** Whether another attempt of the handler may succeed. */
export const isUndelivered = (error: unknown): error is LogloomError =>
  hasCode(error, undeliveredCodes)

/** Makes a producer send the records that linger. */
type Flush = () => void

/** A client has one, from its first consumer or queue on. */
export class WriteTracker {
  #shared: WriteList | undefined

  /** The scope to pass to `callHandler`. */
  openHandler(): WriteScope {
    return hasAsyncContext ? new WriteScope(this, undefined) : this.openWindow()
  }

  /** The scope of the writes that begin from now on. */
  openWindow(): WriteScope {
    const list = this.#handlerList()
    if (list !== undefined) return new WriteScope(this, list)
    this.#shared ??= new WriteList(false)
    return new WriteScope(this, this.#shared)
  }

  /** The scope of the handler that the caller runs in, if that is known. */
  get handlerScope(): WriteScope | undefined {
    const scope = runningHandlerScope() as WriteScope | undefined
    return scope?.tracker === this ? scope : undefined
  }

  /** @returns undefined if nothing can wait for the write */
  begin(flush?: Flush): PendingWrite | undefined {
    return (this.#handlerList() ?? this.#shared)?.begin(flush)
  }

  #handlerList(): WriteList | undefined {
    const scope = this.handlerScope
    if (scope === undefined) return undefined
    scope.list ??= new WriteList(true)
    return scope.list
  }
}

/** The writes that belong to the processing of one record or batch. */
export class WriteScope {
  readonly tracker: WriteTracker
  /** Undefined until a handler writes. */
  list: WriteList | undefined
  readonly #from: number

  constructor(tracker: WriteTracker, list: WriteList | undefined) {
    this.tracker = tracker
    this.list = list
    this.#from = list?.mark() ?? 0
  }

  get hasPending(): boolean {
    return this.list?.hasSince(this.#from) === true
  }

  /** Adds the writes that have not ended yet to `wait`. */
  addTo(wait: WriteWait): WriteWait {
    this.list?.addSince(this.#from, wait)
    return wait
  }

  /** The writes that have not ended yet; undefined if there are none. */
  pending(): WriteWait | undefined {
    return this.hasPending ? this.addTo(new WriteWait()) : undefined
  }
}

/** Waits for a set of writes. Their own timeouts bound the wait. */
export class WriteWait {
  /** Called when all have ended. */
  onEnded: (() => void) | undefined
  /** Set once one of them has timed out, was interrupted, or has failed without being observed. */
  error: LogloomError | undefined
  #flushes: Set<Flush> | undefined
  #left = 0
  #ended: PromiseWithResolvers<LogloomError | undefined> | undefined

  /** True while more writes may be added, which would otherwise keep {@link flush} from resolving. */
  get isOpen(): boolean {
    return this.#left > 0 && this.#ended === undefined
  }

  /** Ends their linger, and resolves with {@link error} once all have ended. */
  flush(): Promise<LogloomError | undefined> {
    if (this.#left === 0) return Promise.resolve(this.error)
    for (const flush of this.#flushes ?? []) flush()
    this.#ended ??= Promise.withResolvers()
    return this.#ended.promise
  }

  add(counter: WriteCounter): void {
    this.#left++
    if (counter.wait === undefined) counter.wait = this
    else {
      counter.otherWaits ??= []
      counter.otherWaits.push(this)
    }
    if (counter.flushes === undefined) return
    this.#flushes ??= new Set()
    for (const flush of counter.flushes) this.#flushes.add(flush)
  }

  get isEmpty(): boolean {
    return this.#left === 0
  }

  onCounterEnded(): void {
    if (--this.#left > 0) return
    this.onEnded?.()
    this.#ended?.resolve(this.error)
  }
}

/** The counters that are not 0, as a linked list. */
class WriteList {
  #last: WriteCounter | undefined
  #id = 0
  /** A window also has the writes of unrelated code, whose failures must not fail its record. */
  readonly #isHandler: boolean
  /** The first and the latest of the failures that are unobserved so far. */
  #failed: readonly FailedWrite[] = []

  constructor(isHandler: boolean) {
    this.#isHandler = isHandler
  }

  /** Passes the failure to the waits for its write, or else keeps it for a later wait. */
  onFailed(failed: FailedWrite, waits: readonly WriteWait[]): void {
    if (!this.#isHandler || !failed.ticket.isUnobserved) return
    for (const wait of waits) failWait(wait, failed)
    this.#failed = [this.#failureSince(0) ?? failed, failed]
  }

  #failureSince(id: number): FailedWrite | undefined {
    return this.#failed.find(each => each.id >= id && each.ticket.isUnobserved)
  }

  begin(flush: Flush | undefined): PendingWrite {
    if (this.#last?.id !== this.#id) this.#last = new WriteCounter(this, this.#id, this.#last)
    const counter = this.#last
    counter.count++
    if (flush !== undefined) counter.flushes = (counter.flushes ?? new Set()).add(flush)
    return counter
  }

  /** Starts a new counter for later writes. @returns its ID */
  mark(): number {
    return ++this.#id
  }

  hasSince(id: number): boolean {
    if (this.#last !== undefined && this.#last.id >= id) return true
    return this.#failed.length > 0 && this.#failureSince(id) !== undefined
  }

  addSince(id: number, wait: WriteWait): void {
    this.mark()
    const failed = this.#failureSince(id)
    if (failed !== undefined) failWait(wait, failed)
    for (let each = this.#last; each && each.id >= id; each = each.previous) wait.add(each)
  }

  remove({ previous, next }: WriteCounter): void {
    if (previous !== undefined) previous.next = next
    if (next === undefined) this.#last = previous
    else next.previous = previous
  }
}

function failWait(wait: WriteWait, { error, ticket }: FailedWrite): void {
  wait.error ??= error
  ticket.observe()
}

class WriteCounter implements PendingWrite {
  readonly id: number
  /** There can be a counter for each record, and most have one wait, which needs no array. */
  wait: WriteWait | undefined
  otherWaits: WriteWait[] | undefined
  flushes: Set<Flush> | undefined
  previous: WriteCounter | undefined
  next: WriteCounter | undefined
  count = 0
  readonly #list: WriteList

  constructor(list: WriteList, id: number, previous: WriteCounter | undefined) {
    this.#list = list
    this.id = id
    this.previous = previous
    if (previous !== undefined) previous.next = this
  }

  end(error?: unknown, ticket?: WriteTicket): void {
    if (error !== undefined) {
      const waits = this.wait ? [this.wait, ...(this.otherWaits ?? [])] : []
      if (isUndelivered(error)) for (const wait of waits) wait.error ??= error
      if (ticket) this.#list.onFailed({ id: this.id, error: error as LogloomError, ticket }, waits)
    }
    if (--this.count > 0) return
    this.#list.remove(this)
    this.previous = this.next = undefined
    this.wait?.onCounterEnded()
    if (this.otherWaits) for (const wait of this.otherWaits) wait.onCounterEnded()
  }
}

/** Ends `write` with `result`. Use the returned promise instead, so that an ignored failure is still unhandled. */
export function endWith<R>(write: PendingWrite | undefined, result: Promise<R>): Promise<R> {
  if (write === undefined) return result
  return result.then(
    value => (write.end(), value),
    (error: unknown) => {
      write.end(error)
      throw error
    },
  )
}
