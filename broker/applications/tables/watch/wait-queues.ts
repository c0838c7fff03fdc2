// Starts the watches that wait for a lock one at a time, so that a release does not wake all of its waiters.
//
// A queue affects only when a watch starts, never who gets the lock, so each broker has its own. If the row stays
// absent because the woken client has died or given up, twice as many are woken after each interval.

import { keyText } from '../../../../wire/tables.ts'
import type { HandlerContext } from '../../../service/context.ts'
import { tableState } from '../state/table-machine.ts'
import type { Change } from './change.ts'

const wakeIntervalMs = 250

interface WaitQueue {
  /** Each one starts a watch. In the order of their arrival. */
  readonly waiters: Set<() => void>
  readonly stopListening: () => void
  /** Set while woken clients have time to put the row. */
  cancelTimer: (() => void) | undefined
}

/** `onChange` is called inside apply. @returns a function that stops listening */
type Listen = (topicId: number, key: Uint8Array, onChange: (change: Change) => void) => () => void

export class WaitQueues {
  private readonly context: HandlerContext
  private readonly listen: Listen
  private readonly queues = new Map<string, WaitQueue>()

  constructor(context: HandlerContext, listen: Listen) {
    this.context = context
    this.listen = listen
  }

  /** Calls `start` when the key has no row and it is the caller's turn. @returns a function that leaves the queue */
  add(topicId: number, key: Uint8Array, start: () => void): () => void {
    const id = `${topicId}/${keyText(key)}`
    const queue = this.queues.get(id) ?? this.open(topicId, key)
    this.queues.set(id, queue)
    queue.waiters.add(start)
    const isAbsent = this.context.broker.machineOf(tableState).head(topicId, key) === undefined
    if (isAbsent && queue.cancelTimer === undefined) this.wake(queue, 1)
    return () => {
      queue.waiters.delete(start)
      if (queue.waiters.size > 0 || this.queues.get(id) !== queue) return
      queue.cancelTimer?.()
      queue.stopListening()
      this.queues.delete(id)
    }
  }

  private open(topicId: number, key: Uint8Array): WaitQueue {
    const queue: WaitQueue = {
      waiters: new Set(),
      cancelTimer: undefined,
      stopListening: this.listen(topicId, key, ({ row }) => {
        queue.cancelTimer?.()
        queue.cancelTimer = undefined
        if (row.value === null) this.wake(queue, 1)
      }),
    }
    return queue
  }

  private wake(queue: WaitQueue, count: number): void {
    queue.cancelTimer = undefined
    let left = count
    for (const start of queue.waiters) {
      if (left-- === 0) {
        queue.cancelTimer = this.context.timers.after(wakeIntervalMs, () =>
          this.wake(queue, 2 * count),
        )
        return
      }
      queue.waiters.delete(start)
      start()
    }
  }
}
