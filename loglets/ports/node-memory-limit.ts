// The memory limit of the process, and the sizes of the heap and the caches that follow from it.
//
// libuv reads only the process's own cgroup, but the limit of a parent binds it too (the kernel's cgroup-v2.rst, and
// cgroup-v1/memory.rst). ECS and systemd slices put the limit there. Where it is hidden, a setting declares it.

import { readFileSync } from 'node:fs'
import { getHeapStatistics } from 'node:v8'

/** From this limit, caches have their full size. */
const fullSizeLimitBytes = 2 * 2 ** 30
/** Smaller caches would not hold the unit of a read. */
const scaleMin = 1 / 8
/** Node gives this much of a limit that it knows to the heap. */
const heapFraction = 1 / 2
/** The platform has no such file, or does not let this process read it. */
const unreadableCodes = /^(ENOENT|ENOTDIR|ENODEV|EINVAL|EIO|EACCES|EPERM|ERR_ACCESS_DENIED)$/

const declared = new Set<{ readonly bytes: number }>()
let cgroupBytes: number | undefined

/**
 * Lowers the limit of the whole process to `bytes`; 0 has no effect. Call it before the caches are created.
 * @returns a function that withdraws the limit
 */
export function declareMemoryLimit(bytes: number): () => void {
  const limit = { bytes }
  if (bytes > 0) declared.add(limit)
  return () => void declared.delete(limit)
}

/** The lowest of the detected and declared limits. Infinity or a huge number if there is none. */
export function memoryLimitBytes(): number {
  cgroupBytes ??= readCgroupLimit()
  let lowest = Math.min(cgroupBytes, process.constrainedMemory() || Infinity)
  for (const { bytes } of declared) lowest = Math.min(lowest, bytes)
  return lowest
}

/** How large the heap may become. It is less than V8 allows if Node does not know the memory limit. */
export function heapLimitBytes(): number {
  return Math.min(getHeapStatistics().heap_size_limit, heapFraction * memoryLimitBytes())
}

/**
 * The size of a cache or buffer that has `bytes` without a limit: a quarter of that in 512 MiB, for example. Do not
 * call it at the top level of a module, which runs before a limit is declared.
 */
export function scaleToMemoryLimit(bytes: number, limitBytes = memoryLimitBytes()): number {
  const scale = Math.max(scaleMin, Math.min(1, limitBytes / fullSizeLimitBytes))
  return Math.floor(bytes * scale)
}

/** The lowest limit of the process's cgroup and its ancestors, or Infinity. `root` contains proc/ and sys/. */
export function readCgroupLimit(root = ''): number {
  const membership = readIfPresent(`${root}/proc/self/cgroup`)
  const v1 = /^\d+:(?:[^:\n]*,)?memory(?:,[^:\n]*)?:(.*)$/m.exec(membership)?.[1]
  const names = (v1 ?? /^0::(.*)$/m.exec(membership)?.[1])?.split('/').filter(name => name !== '')
  // Outside its cgroup namespace, the process sees none of its ancestors.
  if (names === undefined || names.includes('..')) return Infinity
  const mount = `${root}/sys/fs/cgroup${v1 === undefined ? '' : '/memory'}`
  let lowest = Infinity
  // A container may have its own cgroup mounted at the top. The deeper directories are then missing.
  for (let depth = 0; depth <= names.length; depth++) {
    const read = (file: string): string =>
      readIfPresent([mount, ...names.slice(0, depth), file].join('/'))
    const limits =
      v1 === undefined
        ? [read('memory.max'), read('memory.high')]
        : [
            read('memory.limit_in_bytes'),
            /^hierarchical_memory_limit (\d+)$/m.exec(read('memory.stat'))?.[1],
          ]
    for (const limit of limits) lowest = Math.min(lowest, Number(limit) || Infinity)
  }
  return lowest
}

function readIfPresent(path: string): string {
  try {
    return readFileSync(path, 'utf8')
  } catch (error) {
    if (unreadableCodes.test((error as NodeJS.ErrnoException).code ?? '')) return ''
    throw error
  }
}
