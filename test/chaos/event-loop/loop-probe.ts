// Measures how long this process's event loop is blocked. The machine is shared, so each iteration counts as the
// smaller of its wall time and CPU time, and the median of five runs is used. CPU time is per thread where the system
// reports it.

import { openSync, readSync } from 'node:fs'
import { cpuMs } from '../fuzz/stopwatch.ts'

const nextIteration = (): Promise<void> => new Promise(resolve => setImmediate(resolve))

const text = Buffer.alloc(64)

/** A clock for the calling thread's CPU time in ms, falling back to that of the process. */
function threadClock(): () => number {
  try {
    const file = openSync('/proc/thread-self/schedstat', 'r')
    return () => {
      // This call makes the kernel update the value in the file.
      cpuMs()
      const length = readSync(file, text, 0, text.length, 0)
      return Number(text.toString('latin1', 0, length).split(' ')[0]) / 1e6
    }
  } catch {
    return cpuMs
  }
}

const threadMs = threadClock()

/** @returns ms since this call */
function stopwatch(): () => number {
  const [wall, processor] = [performance.now(), threadMs()]
  return () => Math.min(performance.now() - wall, threadMs() - processor)
}

export interface Blocked {
  readonly ms: number
  /** `ms` in multiples of the reference workload's time. */
  readonly relative: number
}

/**
 * The longest event loop iteration until `work` is done. The machine's speed changes within seconds, so the reference
 * workload runs directly before and after it.
 */
export async function longestIteration(work: () => Promise<unknown>): Promise<Blocked> {
  const before = machineMs()
  let longest = 0
  let isDone = false
  // Exclude work that was already queued.
  await nextIteration()
  await nextIteration()
  let elapsed = stopwatch()
  const done = work().finally(() => {
    isDone = true
  })
  // Include the iteration in which the work ends.
  for (let after = 0; after < 2; after += Number(isDone)) {
    await nextIteration()
    longest = Math.max(longest, elapsed())
    elapsed = stopwatch()
  }
  await done
  return { ms: longest, relative: longest / ((before + machineMs()) / 2) }
}

/** The time that a reference workload currently takes on this machine, ms: the best of several attempts. */
function machineMs(): number {
  let best = Number.POSITIVE_INFINITY
  for (let i = 0; i < 20; i++) {
    const begun = performance.now()
    const seen = new Map<string, number>()
    for (let n = 0; n < 3000; n++) seen.set(`key-${n}`, n)
    best = Math.min(best, performance.now() - begun)
  }
  return best
}

/** The median of five samples, which excludes the compiler's warm-up and an occasional major GC. */
export async function sampleMedian(sample: () => Promise<Blocked>): Promise<Blocked> {
  const samples: Blocked[] = []
  while (samples.length < 5) samples.push(await sample())
  return samples.sort((a, b) => a.relative - b.relative)[2] as Blocked
}
