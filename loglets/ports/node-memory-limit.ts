// Sizes caches for the memory limit of the process's container (its cgroup on Linux).

/** From this limit, caches have their full size. */
const fullSizeLimitBytes = 2 * 2 ** 30
/** Smaller caches would not hold the unit of a read. */
const scaleMin = 1 / 8

/** Infinity or a huge number if there is no limit. */
export function memoryLimitBytes(): number {
  return process.constrainedMemory() || Number.POSITIVE_INFINITY
}

/** The size of a cache or buffer that has `bytes` without a limit: a quarter of that in 512 MiB, for example. */
export function scaleToMemoryLimit(bytes: number): number {
  const scale = Math.max(scaleMin, Math.min(1, memoryLimitBytes() / fullSizeLimitBytes))
  return Math.floor(bytes * scale)
}
