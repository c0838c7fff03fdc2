// The production state store: one LMDB environment. A commit is a write transaction that LMDB syncs on its own thread,
// so it does not block the event loop. The store can always be deleted and rebuilt from the log and the checkpoints.
//
// Passing an operation to that thread costs half a microsecond of event loop time, and one command may produce a
// hundred thousand operations. Such a commit is split into several transactions:
//
//   1        put the journal (commit-journal.ts), delete the `metaKey` row
//   2 …      a group of operations each
//   n        put `metaKey`, delete the journal
//
// Readers can see a partial commit, so they must not depend on the rows that it changes. After a crash, the next start
// finishes the commit. An older release without journal support finds no `metaKey`, and rebuilds the store as after an
// interrupted restore.

import { open as openFile, stat, truncate } from 'node:fs/promises'
import { join } from 'node:path'
import { open, type RootDatabase, type RootDatabaseOptionsWithPath } from 'lmdb'
import { nextSlice, yieldIfNeeded } from '../../../wire/async/time-slice.ts'
import { keyAfter } from '../../../wire/bytes/key-range.ts'
import { journalOf, readJournal } from './commit-journal.ts'
import {
  FilePreallocator,
  pagesNeeded,
  pagesNeededToClear,
  type TreePages,
} from './file-preallocator.ts'
import { metaKey, prefixRange } from './keys.ts'
import type { StateStore, StoreOp, StorePair, StoreRange } from './store.ts'

/** Gets each pending write, to detect a hung disk. */
type TrackIo = (work: Promise<unknown>) => Promise<unknown>

/** lmdb 3.5 ends the process with SIGSEGV if it cannot read the header, so an I/O error must surface here. */
async function checkHeaderReadable(path: string): Promise<void> {
  try {
    const file = await openFile(join(path, 'data.mdb'))
    try {
      await file.read({ position: 0 })
    } finally {
      await file.close()
    }
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException
    if (code !== 'ENOENT') throw Object.assign(error as Error, { message: `${path}: ${message}` })
  }
}

async function openEnvironment(path: string): Promise<RootDatabase<Uint8Array, Uint8Array>> {
  await checkHeaderReadable(path)
  const options: RootDatabaseOptionsWithPath & { readonly safeRestore: boolean } = {
    path,
    encoding: 'binary',
    keyEncoding: 'binary',
    // The broker already groups writes into large transactions; LMDB's event-turn batching would only add latency.
    eventTurnBatching: false,
    noMemInit: true,
    // Discard commits that were not synced when the process exited, because a failed sync may have been the cause.
    safeRestore: true,
  }
  return open<Uint8Array, Uint8Array>(options)
}

/** Frees the preallocated end of an existing store's file. The store must not be open. */
export async function shrinkLmdbStore(path: string): Promise<void> {
  const db = await openEnvironment(path)
  const { lastPageNumber, pageSize } = db.getStats() as TreePages & { lastPageNumber: number }
  await db.close()
  const [file, used] = [join(path, 'data.mdb'), (lastPageNumber + 1) * pageSize]
  if ((await stat(file)).size > used) await truncate(file, used)
}

/** Opens or creates the environment in the directory `path`, and finishes an interrupted commit. */
export async function openLmdbStore(
  path: string,
  track: TrackIo = work => work,
): Promise<StateStore> {
  const db = await openEnvironment(path)
  const store = new LmdbStore(db, new FilePreallocator(join(path, 'data.mdb')), track)
  try {
    await store.finish()
    return store
  } catch (error) {
    // Close the store, so that the caller can retry, for example after a full disk.
    await store.close()
    throw error
  }
}

/** Keys per read when a range is deleted. */
const keysPerPage = 250
/** Operations in one transaction: about 4 ms of event loop time. A commit for 1,000 busy partitions has up to 5,000. */
export const opsPerTransactionMax = 8000

/** Operations on a single key. */
type KeyedOp = Exclude<StoreOp, { readonly type: 'deleteRange' }>

class LmdbStore implements StateStore {
  private readonly db: RootDatabase<Uint8Array, Uint8Array>

  private readonly preallocator: FilePreallocator
  private readonly track: TrackIo
  /** Operations that delete the current journal, if there is one. */
  private journal: readonly KeyedOp[] = []

  constructor(
    db: RootDatabase<Uint8Array, Uint8Array>,
    preallocator: FilePreallocator,
    track: TrackIo,
  ) {
    this.track = track
    this.db = db
    this.preallocator = preallocator
  }

  get(key: Uint8Array): Uint8Array | undefined {
    return this.db.get(key)
  }

  range(range: StoreRange): readonly StorePair[] {
    const { low, high, reverse = false, limit, bytesMax = Infinity } = range
    const pairs: StorePair[] = []
    let bytes = 0
    const start = reverse ? high : low
    const stop = reverse ? low : high
    for (const { key, value } of this.db.getRange({
      start,
      reverse,
      ...(limit === undefined ? {} : { limit }),
    })) {
      const order = Buffer.compare(key, stop)
      if (reverse ? order < 0 : order > 0) break
      pairs.push([key, value])
      bytes += key.length + value.length
      if (bytes >= bytesMax) break
    }
    return pairs
  }

  rowCount(): number {
    return (this.db.getStats() as { readonly entryCount: number }).entryCount
  }

  async commit(ops: readonly StoreOp[]): Promise<void> {
    const keyed: KeyedOp[] = []
    for await (const group of this.keyedOps(ops)) {
      for (const op of group) keyed.push(op)
      if (keyed.length > opsPerTransactionMax) {
        await this.commitInParts(ops)
        return
      }
    }
    // A journal may be left from an attempt of this commit that failed on a full disk.
    await this.transact([...keyed, ...this.journal])
    this.journal = []
  }

  /** Finishes the journaled commit, if there is one. */
  async finish(): Promise<void> {
    const rows = this.range(prefixRange(22))
    if (rows.length === 0) return
    this.journal = rows.map(([key]) => ({ type: 'delete', key }))
    const ops = readJournal(rows)
    // Without `metaKey` the store is incomplete, so it will be rebuilt.
    if (ops !== undefined) await this.applyJournaled(ops)
  }

  async clear(): Promise<void> {
    await this.preallocate(pagesNeededToClear)
    await this.write(this.db.clearAsync())
    this.journal = []
  }

  async close(): Promise<void> {
    await this.db.close()
    await this.preallocator.close()
  }

  private async preallocate(pages: (tree: TreePages) => number): Promise<void> {
    const tree = this.db.getStats() as TreePages & { readonly lastPageNumber: number }
    const bytes = (tree.lastPageNumber + 1 + pages(tree)) * tree.pageSize
    await this.track(this.preallocator.extendTo(bytes))
  }

  private async write(work: Promise<unknown>): Promise<void> {
    try {
      await this.track(work.then(() => this.db.flushed))
    } catch (error) {
      // The error of a failed commit has its cause in a separate promise, whose unhandled rejection would end the
      // process.
      const { commitError } = error as { commitError?: Promise<never> }
      await commitError
      throw error
    }
  }

  private async commitInParts(ops: readonly StoreOp[]): Promise<void> {
    const meta = this.get(metaKey)
    const all: StoreOp[] = meta === undefined ? [] : [{ type: 'put', key: metaKey, value: meta }]
    for (const op of ops) all.push(op)
    const rows = await journalOf(all)
    await this.transact([...this.journal, ...rows, { type: 'delete', key: metaKey }])
    this.journal = rows.map(({ key }) => ({ type: 'delete', key }))
    await this.applyJournaled(all)
  }

  /** Applies the journaled operations, then deletes the journal. */
  private async applyJournaled(ops: readonly StoreOp[]): Promise<void> {
    const last: KeyedOp[] = []
    let group: KeyedOp[] = []
    for await (const page of this.keyedOps(ops))
      for (const op of page) {
        if (isMeta(op)) last.push(op)
        else if (group.push(op) === opsPerTransactionMax) {
          await nextSlice()
          await this.transact(group)
          group = []
        }
      }
    await nextSlice()
    await this.transact([...group, ...last, ...this.journal])
    this.journal = []
  }

  private async transact(ops: readonly KeyedOp[]): Promise<void> {
    const size = { keys: ops.length, keyBytes: 0, valueBytes: 0 }
    for (const op of ops) {
      if (op.type !== 'put') continue
      size.keyBytes += op.key.length
      size.valueBytes += op.value.length
    }
    await this.preallocate(tree => pagesNeeded(size, tree))
    await this.write(
      // Use `batch`, not `transaction`, whose callback makes the store's thread wait for the event loop. A process that
      // exits at that moment hangs, because it joins the thread first.
      this.db.batch(() => {
        for (const op of ops)
          if (op.type === 'put') void this.db.put(op.key, op.value)
          else void this.db.remove(op.key)
      }),
    )
  }

  /** Yields the operations in commit order: first the keys of all ranges, in pages, and then the others. */
  private async *keyedOps(ops: readonly StoreOp[]): AsyncGenerator<readonly KeyedOp[]> {
    const others: KeyedOp[] = []
    for (const op of ops)
      if (op.type === 'deleteRange') yield* this.deletions(op)
      else others.push(op)
    yield others
  }

  private async *deletions({ low, high }: StoreRange): AsyncGenerator<readonly KeyedOp[]> {
    for (let from = low; ; ) {
      const wait = yieldIfNeeded()
      if (wait !== undefined) await wait
      const page = [...this.db.getKeys({ start: from, end: keyAfter(high), limit: keysPerPage })]
      if (page.length > 0) yield page.map(key => ({ type: 'delete', key }))
      const last = page.at(-1)
      if (last === undefined || page.length < keysPerPage) return
      from = keyAfter(last)
    }
  }
}

const isMeta = ({ key }: KeyedOp): boolean => key.length === 1 && key[0] === metaKey[0]
