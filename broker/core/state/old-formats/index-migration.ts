// Packs the rows of single batches (single-rows.ts) into blocks and windows. It runs in the background, a few thousand
// rows per commit. Readers understand both kinds of row, and each commit is atomic and records the progress, so the
// broker serves clients throughout and resumes after a crash.

import { keyAfter } from '../../../../wire/bytes/key-range.ts'
import { entriesOf } from '../index/batch-index.ts'
import { encodeBlocks, isBlock } from '../index/index-block.ts'
import { replaceRows } from '../index/index-commit.ts'
import { isWindow, LocationWindow } from '../index/location-window.ts'
import type { Steps } from '../steps.ts'
import { baseOfKey, migrationKey, partitionOfKey, prefixRange } from '../store/keys.ts'
import type { StateStore, StoreOp, StorePair } from '../store/store.ts'

/** Fits in one store transaction. */
const rowsPerCommit = 3500
const rowsPerRead = 250

const indexRows = prefixRange(4)
const locationRows = prefixRange(10)
/** The value of `migrationKey` is the next key to convert, or this. */
const finished = Uint8Array.of(0xff)

export function isIndexMigrated(store: StateStore): boolean {
  return store.get(migrationKey)?.[0] === finished[0]
}

/** The operations of the next commit. The store must not change until they are committed. */
export function* migrateIndex(store: StateStore): Steps<StoreOp[]> {
  const ops: StoreOp[] = []
  let next: Uint8Array = Uint8Array.from(store.get(migrationKey) ?? indexRows.low)
  let budget = rowsPerCommit
  for (const [range, convert, after] of [
    [indexRows, packBlocks, locationRows.low],
    [locationRows, packWindows, finished],
  ] as const) {
    if (next[0] !== range.low[0]) continue
    const rows: StorePair[] = []
    while (budget > 0 && next !== after) {
      const page = store.range({ low: next, high: range.high, limit: rowsPerRead })
      rows.push(...page)
      budget -= page.length
      const last = page[rowsPerRead - 1]
      next = last === undefined ? after : keyAfter(last[0])
      yield
    }
    yield* convert(rows, ops)
  }
  ops.push({ type: 'put', key: migrationKey, value: next })
  return ops
}

function* packBlocks(rows: readonly StorePair[], ops: StoreOp[]): Steps {
  const isSamePartition = ([a]: StorePair, [b]: StorePair): boolean => {
    const [first, second] = [partitionOfKey(a), partitionOfKey(b)]
    return first.topicId === second.topicId && first.partition === second.partition
  }
  for (const run of runsOfSingles(rows, isBlock, isSamePartition)) {
    const bases = run.map(([key]) => baseOfKey(key))
    const partition = partitionOfKey((run[0] as StorePair)[0])
    yield* replaceRows(partition, bases, encodeBlocks(entriesOf(run).entries()), ops)
  }
}

function* packWindows(rows: readonly StorePair[], ops: StoreOp[]): Steps {
  for (const run of runsOfSingles(rows, isWindow, () => true)) {
    // The window takes the last row's key. Deleting the others in descending order extends it without leaving a gap.
    ops.push(LocationWindow.decode(run).toRow())
    for (const [key] of run.slice(0, -1).reverse()) ops.push({ type: 'delete', key })
    yield
  }
}

/** Groups adjacent rows in the old format. */
function runsOfSingles(
  rows: readonly StorePair[],
  isPacked: (value: Uint8Array) => boolean,
  belongTogether: (a: StorePair, b: StorePair) => boolean,
): StorePair[][] {
  const runs: StorePair[][] = []
  rows.forEach((row, i) => {
    if (isPacked(row[1])) return
    const previous = rows[i - 1]
    if (previous === undefined || isPacked(previous[1]) || !belongTogether(previous, row))
      runs.push([])
    runs.at(-1)?.push(row)
  })
  return runs
}
