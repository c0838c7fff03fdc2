// Time slicing for requests, which bounds how long they can block the event loop. One socket read can contain a
// thousand small requests, and the client controls how expensive each is, so one connection could otherwise stall all
// others for a second at a time.
//
// A slice starts with the first message and ends with the event loop iteration. Once its time is used up, further
// messages wait for the next slice. The exception is each connection's first message, so that no connection waits for
// the backlog of others. Within a slice, messages are processed in bursts, and each burst's promises run before the
// next burst so that their time counts too.
//
// Connections with a backlog are served round-robin, one burst each. Once the time is used up, each remaining
// connection gets a single message and goes first in the next slice. All busy connections therefore get an equal share
// regardless of arrival order.
//
// Low-priority requests are deferred, because a thousand connections with one message each would also make a long
// slice. They run in FIFO order in a small part of each slice.

import { sliceClock } from '../../../wire/async/time-slice.ts'

/** Length of a time slice, shared by all connections. */
export const sliceMsMax = 5
/** Time per slice for deferred requests. */
const deferredMsMax = 2
/** Deferred requests that run per slice in any case. On a busy CPU, the first one alone may use up the time. */
const deferredCountMin = 32
/** Messages processed, across all connections, before their promises get to run. */
export const burstMessagesMax = 32

type Task = () => void

let endsAt: number | undefined
let messages = 0
let slice = 0
/** Connections with a backlog, in FIFO order. */
let queue: Task[] = []
/** Connections that got only one message in this slice and go first in the next. */
let shortchanged: Task[] = []
/** Number of queued connections that have not been served in this slice. */
let unserved = 0
let isServing = false
/** Low-priority requests, in FIFO order. */
let deferred: Task[] = []
/** True while serving a connection that was reached after the time was used up. */
let isOvertime = false

const begin = (): void => {
  slice++
  endsAt = undefined
  messages = 0
}

/** Whether the current slice's time is used up. */
export function isSliceOver(): boolean {
  const now = sliceClock.now()
  if (endsAt !== undefined) return now >= endsAt
  endsAt = now + sliceMsMax
  setImmediate(begin)
  return false
}

/** Counts a message that is about to be processed. Returns true if it must wait for the next slice or burst. */
export function mustYield(): boolean {
  return isSliceOver() || ++messages > burstMessagesMax
}

/** The sequence number of the current slice. */
export function currentSlice(): number {
  return slice
}

/**
 * Queues a connection. `task` is called once: for a burst in this slice if time remains, and otherwise for a single
 * message or a burst in the next slice.
 */
export function enqueueBurst(task: Task): void {
  ;(isOvertime ? shortchanged : queue).push(task)
  if (isServing) return
  isServing = true
  if (isSliceOver()) setImmediate(serveAll)
  else queueMicrotask(serveAll)
}

/** Runs `task` once in a later slice, at low priority. Use it for requests that are slow anyway. */
export function deferRequest(task: Task): void {
  if (deferred.push(task) === 1) setImmediate(serveDeferred)
}

function serveDeferred(): void {
  const until = sliceClock.now() + deferredMsMax
  let served = 0
  do deferred[served++]?.()
  while (served < deferred.length && (served < deferredCountMin || sliceClock.now() < until))
  deferred = deferred.slice(served)
  if (deferred.length > 0) setImmediate(serveDeferred)
}

function serveAll(): void {
  queue = shortchanged.concat(queue)
  shortchanged = []
  unserved = queue.length
  serveNext()
}

function serveNext(): void {
  const task = queue.shift()
  isOvertime = isSliceOver()
  messages = 0
  unserved--
  task?.()
  isOvertime = false
  if (queue.length > 0 && (unserved > 0 || !isSliceOver())) queueMicrotask(afterPromises)
  else if (queue.length + shortchanged.length > 0) setImmediate(serveAll)
  else isServing = false
}

/** Serves the next burst after all promises of this one have run. */
function afterPromises(): void {
  process.nextTick(serveNext)
}
