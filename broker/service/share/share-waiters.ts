// Queues the polls that wait for records, so that a new record wakes one of them instead of all.
//
// Polls with the same key can acquire the same records, and share a queue. An event wakes the first that is asleep. If
// that poll finds nothing, neither would the others. If it leaves the queue, to acquire or for any other reason, it
// wakes the next one. So no wake-up is lost, and a burst spreads over the members in the order in which they came.

import type { BrokerCore } from '../../core/api.ts'

type Stop = () => void

interface WaitQueue {
  readonly key: string
  readonly waiters: Set<ShareWaiter>
  /** End the subscriptions and the timer of the poll that went to sleep last, which has seen the newest state. */
  stops: readonly Stop[]
}

const queuesByBroker = new WeakMap<BrokerCore, Map<string, WaitQueue>>()

/** The place of one poll. It must call {@link leave} when it ends. */
export class ShareWaiter {
  private readonly queues: Map<string, WaitQueue>
  private queue: WaitQueue | undefined
  /** Set while it sleeps. */
  private wake: (() => void) | undefined
  /** Whether it was woken on behalf of its queue. */
  private isSignaled = false

  constructor(broker: BrokerCore) {
    this.queues = queuesByBroker.getOrInsertComputed(broker, () => new Map())
  }

  /**
   * Call it in the same tick in which the poll has found nothing to acquire. It keeps its position if `key` is
   * unchanged. `subscribe` must arrange a call of `signal` whenever a poll with this key may find records.
   * @returns a function to call when the poll wakes
   */
  sleep(key: string, wake: () => void, subscribe: (signal: () => void) => readonly Stop[]): Stop {
    if (this.queue?.key !== key) this.leave()
    const queue = this.queues.getOrInsertComputed(key, () => ({
      key,
      waiters: new Set<ShareWaiter>(),
      stops: [],
    }))
    queue.waiters.add(this)
    this.queue = queue
    this.wake = wake
    this.isSignaled = false
    for (const stop of queue.stops) stop()
    queue.stops = subscribe(() => ShareWaiter.signal(queue))
    return () => {
      this.wake = undefined
    }
  }

  /** Gives up its position, and passes on a signal that it has received. Idempotent. */
  leave(): void {
    const { queue, isSignaled } = this
    this.queue = undefined
    this.isSignaled = false
    if (queue === undefined) return
    queue.waiters.delete(this)
    if (isSignaled) ShareWaiter.signal(queue)
    if (queue.waiters.size > 0) return
    for (const stop of queue.stops) stop()
    this.queues.delete(queue.key)
  }

  private static signal({ waiters }: WaitQueue): void {
    for (const waiter of waiters) {
      // It has not looked at the state yet, so it will see this change too.
      if (waiter.isSignaled) return
      if (waiter.wake === undefined) continue
      waiter.isSignaled = true
      waiter.wake()
      return
    }
  }
}
