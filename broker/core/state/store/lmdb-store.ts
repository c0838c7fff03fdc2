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
//
// A transaction needs new pages for all that it changes, also to delete. On a nearly full disk, commits are therefore
// split into smaller groups, which reuse each other's pages.

import { truncate } from 'node:fs/promises'
import { nextSlice, yieldIfNeeded } from '../../../../wire/async/time-slice.ts'
import { keyAfter } from '../../../../wire/bytes/key-range.ts'
import { journalOf, readJournal } from './commit-journal.ts'
import { metaKey, prefixRange } from './keys.ts'
import { type KeyedOp, type LmdbEnvironment, type TrackIo } from './lmdb-environment.ts'
import { LmdbFile } from './lmdb-file.ts'
import { encodedSizeOf } from './op-codec.ts'
import type { StateStore, StoreOp, StorePair, StoreRange } from './store.ts'

/** Frees an unfinished copy, and the preallocated end of an existing store's file. The store must not be open. */
export async function shrinkLmdbStore(path: string): Promise<void> {
  const { environment } = await LmdbFile.open(path, work => work)
  const { fileBytes, spareBytes } = environment.size
  await environment.close()
  if (spareBytes > 0) await truncate(environment.preallocator.path, fileBytes - spareBytes)
}

/** Opens or creates the environment in the directory `path`, and finishes an interrupted commit. */
export async function openLmdbStore(
  path: string,
  track: TrackIo = work => work,
): Promise<StateStore> {
  const store = new LmdbStore(await LmdbFile.open(path, track))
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
/** A smaller transaction would save little space. */
const opsPerTransactionMin = 16
/** LMDB reuses the pages that a transaction has freed only a few transactions later. */
const transactionsUntilReuse = 4

class LmdbStore implements StateStore {
  readonly file: LmdbFile
  /** Operations that delete the current journal, if there is one. */
  private journal: readonly KeyedOp[] = []

  constructor(file: LmdbFile) {
    this.file = file
  }

  get(key: Uint8Array): Uint8Array | undefined {
    return this.db.get(key)
  }

  range(range: StoreRange): readonly StorePair[] {
    const { low, high, reverse = false, limit = Infinity, bytesMax = Infinity } = range
    const pairs: StorePair[] = []
    let bytes = 0
    const [start, end] = reverse ? [high, low] : [low, high]
    for (const { key, value } of this.db.getRange({
      start,
      end,
      inclusiveEnd: true,
      reverse,
      limit,
    })) {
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
    const keyed = await this.asOneTransaction(ops)
    if (keyed === undefined) await this.commitInParts(ops)
    // A journal may be left from an attempt of this commit that failed on a full disk.
    else await this.file.transact([...keyed, ...this.journal])
    this.journal = []
    await this.file.exclusive(environment => environment.releaseSpare())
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
    await this.file.exclusive(environment => environment.clear())
    this.journal = []
  }

  close(): Promise<void> {
    return this.file.environment.close()
  }

  private get db(): LmdbEnvironment['db'] {
    return this.file.environment.db
  }

  /** Undefined if there are too many operations, or if space is short and a journaled commit needs less. */
  private async asOneTransaction(ops: readonly StoreOp[]): Promise<readonly KeyedOp[] | undefined> {
    const keyed: KeyedOp[] = []
    for await (const group of this.keyedOps(ops)) {
      for (const op of group) keyed.push(op)
      if (keyed.length > opsPerTransactionMax) return undefined
    }
    if (keyed.length <= opsPerTransactionMin) return keyed
    const { environment } = this.file
    const bytes = environment.bytesNeeded(keyed)
    if (await environment.hasSpaceFor(2 * bytes)) return keyed
    return this.journaledBytes(await encodedBytesOf(ops)) < bytes ? undefined : keyed
  }

  /** An estimate for the journal, its rows in half-full pages, and the smallest transactions. */
  private journaledBytes(encodedBytes: number): number {
    return 3 * encodedBytes + 3 * this.file.environment.bytesNeeded([])
  }

  private async commitInParts(ops: readonly StoreOp[]): Promise<void> {
    const bytes = await encodedBytesOf(ops)
    // A start must finish a journaled commit, so none begins without the space for that.
    await this.file.exclusive(environment => environment.preallocate(this.journaledBytes(bytes)))
    const meta = this.get(metaKey)
    const all: StoreOp[] = meta === undefined ? [] : [{ type: 'put', key: metaKey, value: meta }]
    for (const op of ops) all.push(op)
    const rows = await journalOf(all)
    await this.file.transact([...this.journal, ...rows, { type: 'delete', key: metaKey }])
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
          await this.transactGroup(group)
          group = []
        }
      }
    await nextSlice()
    await this.transactGroup(group, [...last, ...this.journal])
    this.journal = []
  }

  /** Splits the group while space is short. `last` stays in one transaction, at the end. */
  private async transactGroup(
    group: readonly KeyedOp[],
    last: readonly KeyedOp[] = [],
  ): Promise<void> {
    const { environment } = this.file
    const bytes = transactionsUntilReuse * environment.bytesNeeded(group)
    if (group.length <= opsPerTransactionMin || (await environment.hasSpaceFor(bytes))) {
      return this.file.transact([...group, ...last])
    }
    await this.transactGroup(group.slice(0, group.length >> 1))
    await this.transactGroup(group.slice(group.length >> 1), last)
  }

  /** Yields the operations in pages, in commit order: first the keys of all ranges, and then the others. */
  private async *keyedOps(ops: readonly StoreOp[]): AsyncGenerator<readonly KeyedOp[]> {
    for (const range of ops.filter(op => op.type === 'deleteRange')) yield* this.deletions(range)
    for (let at = 0; at < ops.length; at += keysPerPage)
      yield ops.slice(at, at + keysPerPage).filter(op => op.type !== 'deleteRange')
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

async function encodedBytesOf(ops: readonly StoreOp[]): Promise<number> {
  let bytes = 0
  for (let at = 0; at < ops.length; at += keysPerPage) {
    await yieldIfNeeded()
    for (const op of ops.slice(at, at + keysPerPage)) bytes += encodedSizeOf(op)
  }
  return bytes
}

const isMeta = ({ key }: KeyedOp): boolean => key.length === 1 && key[0] === metaKey[0]
