// Waits that an AbortSignal or a timeout ends early. Only the wait ends: the work behind a promise continues.
//
// None of these uses `AbortSignal.any`, because Node keeps such a signal alive, with everything that its listeners
// reference, for as long as it has a listener.

import { onAbort } from './on-abort.ts'

type Signals = readonly (AbortSignal | undefined)[]

interface Sleeper {
  /** Resolves after `ms`, or rejects when the signal aborts. */
  sleep(ms: number, signal?: AbortSignal): Promise<void>
}

/** Calls `listener` once, as soon as any signal is aborted. @returns a function that unsubscribes */
export function onFirstAbort(signals: Signals, listener: (reason: Error) => void): () => void {
  const unsubscribe = (): void => {
    for (const signal of signals) signal?.removeEventListener('abort', check)
  }
  const check = (): void => {
    const aborted = signals.find(signal => signal?.aborted)
    if (aborted === undefined) return
    unsubscribe()
    listener(aborted.reason as Error)
  }
  for (const signal of signals) onAbort(signal, check)
  check()
  return unsubscribe
}

/** Settles like `promise`, unless a signal aborts first: then it rejects with that signal's reason. */
export function abortable<T>(promise: Promise<T>, ...signals: Signals): Promise<T> {
  if (signals.every(signal => signal === undefined)) return promise
  return new Promise((resolve, reject) => {
    const unsubscribe = onFirstAbort(signals, reject)
    promise.then(resolve, reject)
    promise.then(unsubscribe, unsubscribe)
  })
}

/** A signal that aborts when one of `signals` does, until it is released. */
export function linkSignals(...signals: Signals): {
  readonly signal: AbortSignal
  readonly release: () => void
} {
  const linked = new AbortController()
  return { signal: linked.signal, release: onFirstAbort(signals, reason => linked.abort(reason)) }
}

/** Sleeps for `ms`, or until one of the signals aborts. Never rejects: the caller checks the signals. */
export async function sleepUnless(clock: Sleeper, ms: number, ...signals: Signals): Promise<void> {
  if (signals.some(signal => signal?.aborted)) return
  // A new signal costs more than the timer.
  const linked = signals.length > 1 ? linkSignals(...signals) : undefined
  try {
    await clock.sleep(ms, linked?.signal ?? signals[0])
  } catch {
    // Aborted.
  } finally {
    linked?.release()
  }
}

/** Settles like `promise`, or like `onTimeout()` once `ms` have passed. Leaves no timer behind. */
export async function withTimeout<T, F>(
  clock: Sleeper,
  ms: number,
  promise: Promise<T>,
  onTimeout: () => F,
): Promise<T | F> {
  const timer = new AbortController()
  try {
    return await Promise.race([promise, clock.sleep(ms, timer.signal).then(onTimeout)])
  } finally {
    timer.abort()
  }
}

/** Runs `work` with a signal that aborts with `reason` once `ms` have passed. Leaves no timer behind. */
export async function withAbortTimeout<T>(
  clock: Sleeper,
  ms: number,
  reason: Error,
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const timeout = new AbortController()
  void sleepUnless(clock, ms, timeout.signal).then(() => timeout.abort(reason))
  try {
    return await work(timeout.signal)
  } finally {
    timeout.abort()
  }
}
