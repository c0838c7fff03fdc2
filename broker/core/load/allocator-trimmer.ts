// Returns the allocator's free memory to the kernel while the process is near its memory limit.
//
// glibc shrinks its heap only at the end, so a few live buffers keep the memory of a burst resident. V8's heap cannot
// reuse that memory, and grows on top of it. `malloc_trim` releases the free pages in between.

/** Parts of the memory limit: if the RSS exceeds the first, and has grown by the second, the allocator is trimmed. */
const rssFraction = 11 / 16
const growthFraction = 1 / 32

export interface Allocator {
  readonly rssBytes: () => number
  readonly trim: () => void
}

export class AllocatorTrimmer {
  private readonly limitBytes: number
  private readonly allocator: Allocator
  /** The lowest RSS since the last trim. Another trim is useless while live memory keeps it that high. */
  private lowestBytes = 0

  constructor(limitBytes: number, allocator: Allocator = processAllocator()) {
    this.limitBytes = limitBytes
    this.allocator = allocator
  }

  /** Call it after each major GC. */
  check(): void {
    const { allocator, limitBytes } = this
    const bytes = allocator.rssBytes()
    this.lowestBytes = Math.min(this.lowestBytes, bytes)
    if (bytes <= limitBytes * rssFraction) return
    if (bytes - this.lowestBytes <= limitBytes * growthFraction) return
    allocator.trim()
    this.lowestBytes = allocator.rssBytes()
  }
}

/** Node warns that `node:ffi` is experimental, so only the first trim loads it. */
function processAllocator(): Allocator {
  let trim: (() => unknown) | undefined
  return {
    rssBytes: () => process.memoryUsage.rss(),
    trim: () => void (trim ??= loadMallocTrim() ?? (() => {}))(),
  }
}

/** Undefined if this platform cannot call `malloc_trim`. The function returns 1 if it freed memory. */
export function loadMallocTrim(): (() => number) | undefined {
  if (process.platform !== 'linux' || !process.arch.endsWith('64')) return undefined
  try {
    const ffi = process.getBuiltinModule('node:ffi')
    const library = ffi.dlopen(null, { malloc_trim: { arguments: ['u64'], return: 'i32' } })
    return () => library.functions.malloc_trim(0n)
  } catch (error) {
    // Only glibc has the function, Node's permission model may forbid the call, and the module's API may change.
    process.emitWarning(`freed memory is not returned to the kernel: ${String(error)}`)
    return undefined
  }
}
