// Reads many partitions of a topic as of a position, in the order of the log, with `fetchMany` (protocol.md 6.5).

import { array, bin, uint } from './frames/fields.ts'
import { type Frame, unpackFrame } from './frames/frame.ts'

/** Partitions in one `fetchMany`. Their fields must stay below `elementsMax`. */
export const partitionsPerFetchMax = 2000

/** The offsets `[from, to)` of a partition. */
export interface SweptRange {
  readonly partition: number
  from: number
  readonly to: number
}

export interface SweptPage<R> {
  readonly range: R
  /** The page covers the offsets `[from, next)`. */
  readonly from: number
  readonly next: number
  /** An encoded frame with the `items`, `next` and `compacted` of a `fetch`. */
  readonly page: Uint8Array
}

/** Requests start small, so that the first records arrive soon, and grow while the storage keeps up. */
const firstBytes = 128 << 10
const bytesMin = 4 << 10
const bytesMax = 4 << 20
const slowMs = 2000
/** From this average size on, concurrent fetches of single partitions are faster. */
const largeBatchBytes = 16 << 10

/**
 * Yields the pages of each response, while the next one is read, and advances `from` past them. Ranges are left
 * unfinished if the batches are large, or the broker has nothing more. The caller MUST `fetch` the rest.
 */
export async function* sweep<R extends SweptRange>(
  fetchMany: (fields: Frame) => Promise<Frame>,
  ranges: readonly R[],
): AsyncGenerator<readonly SweptPage<R>[], void> {
  // Groups are read round-robin, so that all get their oldest records before retention deletes them.
  const groups: Map<number, { readonly range: R; next: number }>[] = []
  for (const [i, range] of ranges.entries()) {
    if (i % partitionsPerFetchMax === 0) groups.push(new Map())
    groups.at(-1)?.set(range.partition, { range, next: range.from })
  }
  let maxBytes = firstBytes
  let isFirst = true

  const readNext = async (): Promise<SweptPage<R>[]> => {
    const group = groups.shift()
    if (group === undefined) return []
    const partitions = Array.from(group.values(), ({ next, range: { partition, to } }) => ({
      partition,
      from: next,
      to,
    }))
    const startedAt = performance.now()
    const response = await fetchMany({ partitions, maxBytes })
    const factor = performance.now() - startedAt < slowMs ? 4 : 1 / 4
    maxBytes = Math.min(bytesMax, Math.max(bytesMin, maxBytes * factor))
    const pages: SweptPage<R>[] = []
    const results = array(response, 'results') as Frame[]
    for (const result of results) {
      const partition = uint(result, 'partition')
      const member = group.get(partition)
      if (member === undefined) continue
      const { range, next: from } = member
      member.next = uint(result, 'next')
      if (member.next > from)
        pages.push({ range, from, next: member.next, page: bin(result, 'page') })
      // The broker serves the first partitions first, so this one moves to the end.
      group.delete(partition)
      if (member.next > from && member.next < range.to) group.set(partition, member)
    }
    if (group.size > 0 && results.length > 0) groups.push(group)
    if (isFirst && hasLargeBatches(pages)) groups.length = 0
    isFirst = false
    return pages
  }

  for (let reading = readNext(), isLast = false; !isLast; ) {
    const pages = await reading
    isLast = groups.length === 0
    reading = readNext()
    // Its error is thrown in the next iteration, unless the caller has returned by then.
    reading.catch(() => {})
    for (const { next, range } of pages) range.from = next
    yield pages
  }
}

function hasLargeBatches(pages: readonly SweptPage<unknown>[]): boolean {
  const bytes = pages.reduce((sum, { page }) => sum + page.length, 0)
  const items = pages.reduce((sum, { page }) => sum + array(unpackFrame(page), 'items').length, 0)
  return bytes > items * largeBatchBytes
}
