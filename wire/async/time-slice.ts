// Time slicing: long work runs in small steps and yields to the event loop regularly, however much is in progress.
// All callers of one priority share a slice and a queue, so a request never queues behind background work.
//
// Requests, such as a batch with many records, have one slice per event loop iteration, which starts with the first
// step. Each iteration resumes one queued caller, which runs at least one step, and continues while time remains.
//
// For background work, such as a replay, throughput matters more than latency. A request takes several iterations, and
// would wait for a background slice in each. So the next slice starts only after an idle iteration, or once the other
// work has had `sliceMsMax`. It then lasts as long as that work took, within limits. A replay therefore has a quiet
// broker to itself, and does not starve on a busy one.
//
//   ▓ background   ░ other work    ▓▓│▓▓│▓▓│░░░│░││▓▓▓▓│▓▓│░░░░░░░░│▓▓▓▓▓▓▓▓│░░░░░░░░│…

import { nextLoopIteration } from '#platform'

export type Priority = 'request' | 'background'

/** The length of the requests' slice, and the longest one of background work. */
export const sliceMsMax = 2
export const backgroundMsMin = 0.25
/** A shorter iteration had nothing to do. */
const idleIterationMsMax = 0.05
/** Bytes to process between clock checks: about half a millisecond for the smallest records. */
export const scanChunkBytes = 8 << 10

/**
 * Measures the time slices of the event loop, which all brokers and clients of a process share. A simulation stops it,
 * so that its results do not depend on the CPU's speed.
 */
export const sliceClock = { now: () => performance.now(), sleep: nextLoopIteration }

export interface SlicerClock {
  /** Monotonic milliseconds. */
  now(): number
  sleep(ms: number, signal?: AbortSignal): Promise<void>
}

export interface SliceLimits {
  readonly msMax?: number
  /** The sum of the costs that are passed to `step`. */
  readonly costMax?: number
  /** Reading the clock may take longer than a small step. */
  readonly stepsPerClockRead?: number
}

/** The default length of a task's slice. */
const taskSliceMsMax = 1
/** For scans of in-memory state: about a millisecond, if checking an object costs 1 and a store read 50. */
export const scanLimits = { msMax: Infinity, costMax: 2000 } as const

/**
 * Measures slices by time, by cost, or both. The cost limit also works in a simulation, whose clock does not advance
 * within a slice. A task that must run on a simulated clock, such as apply or retention, uses one directly.
 */
export class TimeSlicer {
  private readonly clock: SlicerClock
  private readonly limits: Required<SliceLimits>
  private startedAt: number
  private cost = 0
  private steps = 0

  /** The first slice starts now. */
  constructor(clock: SlicerClock, limits: SliceLimits = {}) {
    const { msMax = taskSliceMsMax, costMax = Infinity, stepsPerClockRead = 256 } = limits
    this.clock = clock
    this.limits = { msMax, costMax, stepsPerClockRead }
    this.startedAt = clock.now()
  }

  /** Whether the slice's time is used up. Reads the clock, so use `step` for small steps. */
  get isOver(): boolean {
    return this.clock.now() - this.startedAt >= this.limits.msMax
  }

  /** Counts a small step, such as a record. @returns whether the slice is used up */
  step(cost = 1): boolean {
    const { costMax, stepsPerClockRead } = this.limits
    this.cost += cost
    return this.cost >= costMax || (++this.steps % stepsPerClockRead === 0 && this.isOver)
  }

  /** Yields to the event loop, then starts the next slice. @throws the signal's reason */
  async next(signal?: AbortSignal): Promise<void> {
    await this.clock.sleep(0, signal)
    this.startedAt = this.clock.now()
    this.cost = 0
  }
}

/** The latest slice of each priority; undefined while it has no work. */
const slices: Record<Priority, TimeSlicer | undefined> = {
  request: undefined,
  background: undefined,
}
let requestQueue: Promise<void> = Promise.resolve()
let backgroundQueue: (() => void)[] = []
/** When the latest background steps returned to the event loop, and when the loop last came by since. */
let endedAt = 0
let checkedAt = 0

/**
 * Call before each step, which should take less than a millisecond. Returns undefined while the slice has time left, or
 * else a promise to await. The waiting callers of a priority resume in FIFO order.
 */
export function yieldIfNeeded(priority: Priority = 'request'): Promise<void> | undefined {
  const slice = slices[priority]
  if (slice?.isOver === true)
    return priority === 'request'
      ? nextSlice()
      : new Promise(resolve => backgroundQueue.push(resolve))
  if (slice !== undefined) return undefined
  if (priority === 'request') startRequestSlice()
  else startBackgroundSlice(backgroundMsMin)
  return undefined
}

/** Yields until a later slice of the requests, even if the current one has time left. Use it after a long step. */
export function nextSlice(): Promise<void> {
  requestQueue = requestQueue.then(nextLoopIteration)
  return requestQueue
}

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
  priority: Priority = 'request',
): Promise<T> {
  for (;;) {
    const wait = yieldIfNeeded(priority)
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

function startRequestSlice(): void {
  slices.request = new TimeSlicer(sliceClock, { msMax: sliceMsMax })
  void nextLoopIteration().then(() => {
    slices.request = undefined
  })
}

function startBackgroundSlice(msMax: number): TimeSlicer {
  endedAt = checkedAt = sliceClock.now()
  slices.background = new TimeSlicer(sliceClock, { msMax })
  scheduleCheck()
  return slices.background
}

function scheduleCheck(): void {
  const last = slices.background
  void nextLoopIteration().then(checkBackground)
  // This runs in the same iteration, after the steps of a slice that the check has started.
  void nextLoopIteration().then(() => {
    if (slices.background === undefined || slices.background === last) return
    endedAt = checkedAt = sliceClock.now()
    // Their time must not count against the requests that arrive next.
    slices.request = undefined
  })
}

function checkBackground(): Promise<void> | undefined {
  const now = sliceClock.now()
  const otherMs = now - endedAt
  const wasIdle = now - checkedAt <= idleIterationMsMax
  checkedAt = now
  if (backgroundQueue.length === 0) slices.background = undefined
  else if (!wasIdle && otherMs < sliceMsMax) scheduleCheck()
  else return resumeBackground(Math.min(sliceMsMax, Math.max(backgroundMsMin, otherMs)))
  return undefined
}

/** Starts a slice, and resumes at least one caller, and more while time remains. */
async function resumeBackground(msMax: number): Promise<void> {
  const slice = startBackgroundSlice(msMax)
  let resumed = 0
  do {
    backgroundQueue[resumed++]?.()
    // Lets that caller run its step.
    await Promise.resolve()
  } while (resumed < backgroundQueue.length && !slice.isOver)
  backgroundQueue = backgroundQueue.slice(resumed)
}
