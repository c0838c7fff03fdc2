// The unfinished scans of one statement. DuckDB does not say when it abandons a scan, as it does at a `LIMIT`, and each
// holds the chunks that it has read ahead. So only the most recently used ones are kept.

import { sqlError } from '../errors.ts'
import type { ScanChunk, ScanPart } from '../messages.ts'

type Scan = AsyncGenerator<ScanChunk, void>

const sqlOpenScansMax = 64

export class OpenScans {
  /** The least recently used comes first. */
  private readonly scans = new Map<number, Scan>()
  private nextId = 0

  /** @returns its id */
  async add(scan: Scan): Promise<number> {
    const id = this.nextId++
    this.scans.set(id, scan)
    for (const [oldestId, oldest] of this.scans) {
      if (this.scans.size <= sqlOpenScansMax) break
      this.scans.delete(oldestId)
      await oldest.return()
    }
    return id
  }

  /** @param mayHaveEnded whether to look for the end after a chunk, which saves a short scan its second request */
  async read(id: number, mayHaveEnded: () => boolean): Promise<ScanPart> {
    const scan = this.scans.get(id)
    if (scan === undefined)
      throw sqlError(
        'programLimitExceeded',
        `the statement has more than ${sqlOpenScansMax} unfinished scans (sqlOpenScansMax)`,
        'read a relation once, in a materialized CTE',
      )
    this.scans.delete(id)
    this.scans.set(id, scan)
    const chunks: ScanChunk[] = []
    do {
      const { done, value } = await scan.next()
      if (done) {
        this.scans.delete(id)
        return { chunks }
      }
      chunks.push(value)
    } while (chunks.length === 1 && mayHaveEnded())
    return { chunks, next: id }
  }

  async close(): Promise<void> {
    await Promise.all(Array.from(this.scans.values(), scan => scan.return()))
  }
}
