// Joins the uncached reads that start in one event loop iteration. Small batches of different partitions are neighbors
// in the log, so sorted together they make a few sequential reads instead of many scattered ones.
//
// Guarantees: a batch that several callers request is read once, and they share its bytes. A caller waits only for the
// chunks that hold its batches, and a chunk stays within one segment, so slow storage does not delay other segments. A
// caller fails only if its own batches cannot be read.

import type { VirtualLog } from '../../../../loglets/virtual-log/virtual-log.ts'
import type { IndexEntry } from '../../state/topics/topics.ts'
import { byLocation, chunksOf, type FoundBatch, readBatches } from './batch-reads.ts'

/** Bounds the time for sorting. Further reads start another join. */
const joinedBatchesMax = 16_384

interface Request {
  readonly entries: readonly IndexEntry[]
  readonly found: (FoundBatch | undefined)[]
  /** Batches still to be read; -1 once a chunk has failed. */
  missing: number
  readonly resolve: (found: readonly FoundBatch[] | Promise<readonly FoundBatch[]>) => void
  readonly reject: (error: unknown) => void
}

/** One batch of one request. */
interface Wanted extends Pick<IndexEntry, 'lsn' | 'start' | 'length'> {
  readonly request: Request
  readonly index: number
  /** The same batch in another request. */
  duplicate: Wanted | undefined
}

export class JoinedReads {
  private readonly log: VirtualLog
  private readonly defer: (fn: () => void) => void
  private queued: Wanted[] = []

  /** `defer` runs a function at the end of this event loop iteration. */
  constructor(log: VirtualLog, defer: (fn: () => void) => void) {
    this.log = log
    this.defer = defer
  }

  /** Like {@link readBatches}, for at least one entry. The bytes MUST NOT be modified. */
  read(entries: readonly IndexEntry[]): Promise<readonly FoundBatch[]> {
    return new Promise((resolve, reject) => {
      if (this.queued.length + entries.length > joinedBatchesMax) this.flush()
      if (this.queued.length === 0) this.defer(() => this.flush())
      const found = entries.map(() => undefined)
      const request = { entries, found, missing: entries.length, resolve, reject }
      entries.forEach(({ lsn, start, length }, index) => {
        this.queued.push({ lsn, start, length, request, index, duplicate: undefined })
      })
    })
  }

  private flush(): void {
    const { queued } = this
    this.queued = []
    const distinct: Wanted[] = []
    for (const wanted of queued.sort(byLocation)) {
      const last = distinct.at(-1)
      if (last !== undefined && byLocation(last, wanted) === 0) wanted.duplicate = distinct.pop()
      distinct.push(wanted)
    }
    for (const chunk of chunksOf(distinct, this.log.chain))
      readBatches(this.log, chunk).then(
        found => forEachWanted(chunk, (wanted, i) => deliver(wanted, found[i] as FoundBatch)),
        error => this.fail(chunk, error),
      )
  }

  /** The error may concern only some of the chunk's requests, so each of several is retried on its own. */
  private fail(chunk: readonly Wanted[], error: unknown): void {
    const requests = new Set<Request>()
    forEachWanted(chunk, ({ request }) => requests.add(request))
    for (const request of requests) {
      if (request.missing < 0) continue
      request.missing = -1
      if (requests.size === 1) request.reject(error)
      else request.resolve(readBatches(this.log, request.entries))
    }
  }
}

function forEachWanted(chunk: readonly Wanted[], visit: (wanted: Wanted, i: number) => void): void {
  for (let i = 0; i < chunk.length; i++)
    for (let wanted = chunk[i]; wanted !== undefined; wanted = wanted.duplicate) visit(wanted, i)
}

function deliver({ index, request }: Wanted, batch: FoundBatch): void {
  request.found[index] = batch
  if (--request.missing === 0) request.resolve(request.found as FoundBatch[])
}
