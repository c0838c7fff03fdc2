// Time slicing for large inputs, such as a batch with many records or a long partition list. The work runs in small
// steps and yields to the event loop regularly, however many inputs are in progress.
//
// All callers share one time slice per event loop iteration. The slice starts with the first step. Callers that find it
// used up join a queue. Each iteration resumes one queued caller, which runs at least one step even if the slice is
// already used up, and continues while time remains. Replays use background-slice.ts instead.

import { nextLoopIteration } from '#platform'
import { TimeSlicer } from './time-slicer.ts'

/** Length of a time slice, shared by all callers. */
export const sliceMsMax = 2
/** Bytes to process between clock checks: about half a millisecond for the smallest records. */
export const scanChunkBytes = 8 << 10

/**
 * Measures the time slices of the event loop, which all brokers and clients of a process share. A simulation stops it,
 * so that its results do not depend on the CPU's speed.
 */
export const sliceClock = { now: () => performance.now(), sleep: nextLoopIteration }
let slicer: TimeSlicer | undefined
let queue: Promise<void> = Promise.resolve()

/** Calls `visit` with consecutive chunks of `bytes`, yielding between time slices and if it returns a promise. */
export async function forEachChunkSliced(
  bytes: Uint8Array,
  visit: (chunk: Uint8Array) => unknown,
): Promise<void> {
  for (let at = 0; at < bytes.length; at += scanChunkBytes) {
    const wait = yieldIfNeeded()
    if (wait !== undefined) await wait
    const visited = visit(bytes.subarray(at, at + scanChunkBytes))
    if (visited instanceof Promise) await visited
  }
}

/** Maps `items` in order, yielding between time slices, during which state may change. @throws any error from `fn` */
export async function mapSliced<T, R>(
  items: readonly T[],
  fn: (item: T) => R | Promise<R>,
): Promise<R[]> {
  const results: R[] = []
  for (const item of items) {
    const wait = yieldIfNeeded()
    if (wait !== undefined) await wait
    const result = fn(item)
    results.push(result instanceof Promise ? await result : result)
  }
  return results
}

/** Limits how many items start together, because their results may all arrive at the same moment. */
const groupSizeMax = 64

/** Like `Promise.all(items.map(fn))`, but starts the items in groups. @throws any error from `fn` */
export async function allSliced<T, R>(
  items: readonly T[],
  fn: (item: T) => R | Promise<R>,
): Promise<R[]> {
  if (items.length <= groupSizeMax) return allOf(items.map(fn))
  const results: R[] = []
  for (let at = 0; at < items.length; at += groupSizeMax) {
    const wait = yieldIfNeeded()
    if (wait !== undefined) await wait
    const group = allOf(items.slice(at, at + groupSizeMax).map(fn))
    results.push(...(group instanceof Promise ? await group : group))
  }
  return results
}

/** Like `Promise.all`, which would allocate two promises even for a value that is ready. */
function allOf<R>(values: (R | Promise<R>)[]): R[] | Promise<R[]> {
  return values.some(value => value instanceof Promise) ? Promise.all(values) : (values as R[])
}

/** Runs a generator to completion, yielding to the event loop between time slices. @throws any error from `steps` */
export async function runSliced<T>(
  steps: Generator<void, T, void>,
  pause = yieldIfNeeded,
): Promise<T> {
  for (;;) {
    const wait = pause()
    if (wait !== undefined) await wait
    const step = steps.next()
    if (step.done === true) return step.value
  }
}

/** Like {@link runSliced}, without yielding. */
export function runUnsliced<T>(steps: Generator<void, T, void>): T {
  for (;;) {
    const step = steps.next()
    if (step.done === true) return step.value
  }
}

/** Call before each small step. Returns undefined while the slice has time left, or else a promise to await. */
export function yieldIfNeeded(): Promise<void> | undefined {
  return isSliceOver() ? nextSlice() : undefined
}

/** Yields until a later time slice, even if the current one has time left. Use it after a long step. */
export function nextSlice(): Promise<void> {
  queue = queue.then(nextLoopIteration)
  return queue
}

/** The next step starts a new time slice. */
export function endSlice(): void {
  slicer = undefined
}

function isSliceOver(): boolean {
  if (slicer !== undefined) return slicer.isOver
  slicer = new TimeSlicer(sliceClock, { msMax: sliceMsMax })
  void nextLoopIteration().then(endSlice)
  return false
}
