// Makes major GCs less frequent while the heap is small, and keeps the heap within a limit that V8 does not know.
//
// V8 counts socket and file buffers toward the heap limit. With a small heap, a few megabytes of requests trigger a
// major GC, which costs more than serving them. Given more headroom, V8 frees those buffers in much cheaper minor GCs,
// which it starts for every 32 MiB of buffers.

import { constants, PerformanceObserver } from 'node:perf_hooks'
import { getHeapStatistics, setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { heapLimitBytes, memoryLimitBytes } from '../../../loglets/ports/node-memory-limit.ts'
import { AllocatorTrimmer } from './allocator-trimmer.ts'
import { budgetBytes } from './memory-budget.ts'

/** How much the heap may grow before a major GC, if the process has enough memory. */
const headroomBytesMax = 128 << 20
/** Below this growth factor V8 decides, based on the allocation rate. */
const percentMin = 60
/** The growth of a heap that V8 considers far from its limit, where V8 would allow up to 300%. */
const limitedPercent = { min: 10, max: 30 }
/** Above this part of the memory limit, buffers leave no space for V8's usual amount of garbage. */
const tightFraction = 0.5
/** Parts of the memory limit: if buffers exceed the first, and have grown by the second, a major GC starts. */
const buffersFraction = 5 / 16
const garbageFraction = 1 / 32

const usedBytes = (): number => getHeapStatistics().used_heap_size

/** Affects the whole process, so call it only in a dedicated broker process. */
export function tuneHeapGrowth(): void {
  const headroomBytes = Math.min(headroomBytesMax, budgetBytes(0) / 4)
  // V8's limit cannot be changed after the start, so only earlier GCs can keep garbage from filling the container.
  const isOversized = getHeapStatistics().heap_size_limit > 0.75 * memoryLimitBytes()
  const limitBytes = isOversized ? heapLimitBytes() : undefined
  const adapt = (): void => {
    const isTight = process.memoryUsage.rss() > tightFraction * memoryLimitBytes()
    const percent = isTight
      ? Math.min(limitedPercent.max, growthPercent(usedBytes(), headroomBytes, heapLimitBytes()))
      : growthPercent(usedBytes(), headroomBytes, limitBytes)
    setFlagsFromString(`--heap-growing-percent=${percent}`)
  }
  adapt()
  const containerBytes = memoryLimitBytes()
  const trimmer = new AllocatorTrimmer(containerBytes)
  let liveBufferBytes = 0
  new PerformanceObserver(list => {
    const bufferBytes = getHeapStatistics().external_memory
    if (list.getEntries().some(isMajorGc)) {
      liveBufferBytes = bufferBytes
      adapt()
      trimmer.check()
      return
    }
    // V8 frees the buffers on another thread, so the first reading can be too high.
    liveBufferBytes = Math.min(liveBufferBytes, bufferBytes)
    if (mustFreeBuffers(bufferBytes, liveBufferBytes, containerBytes)) collectGarbage()
  }).observe({ entryTypes: ['gc'] })
}

/**
 * V8 lets 64 MiB of buffers accumulate between major GCs, and the allocator keeps their memory afterwards. That is too
 * much while buffers fill a small container.
 */
export function mustFreeBuffers(bytes: number, liveBytes: number, limitBytes: number): boolean {
  return bytes > limitBytes * buffersFraction && bytes - liveBytes > limitBytes * garbageFraction
}

let gc: (() => void) | undefined

function collectGarbage(): void {
  if (gc === undefined) {
    setFlagsFromString('--expose-gc')
    gc = runInNewContext('gc') as () => void
  }
  gc()
}

function isMajorGc(entry: object): boolean {
  const { detail } = entry as { readonly detail?: { readonly kind?: number } }
  return detail?.kind === constants.NODE_PERFORMANCE_GC_MAJOR
}

/** `limitBytes` is a heap limit that V8 does not know. @returns 0 to let V8 decide */
export function growthPercent(
  heapBytes: number,
  headroomBytes: number,
  limitBytes?: number,
): number {
  const percent = Math.round((100 * headroomBytes) / heapBytes)
  if (percent >= percentMin) return percent
  if (limitBytes === undefined) return 0
  const halfway = Math.round((50 * (limitBytes - heapBytes)) / heapBytes)
  return Math.max(limitedPercent.min, Math.min(limitedPercent.max, halfway))
}
