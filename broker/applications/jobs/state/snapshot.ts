// Each topic's rows as pages of a snapshot archive. A restore rebuilds the expiry index and the counters.
//
//   page:  { topicId, items: [[key, value]…] }      see rows.ts

import { keyAfter } from '../../../../wire/bytes/key-range.ts'
import { LogloomError } from '../../../../wire/errors.ts'
import { latin1Bytes, latin1Of } from '../../../core/batches/latin1.ts'
import type { ApplicationSnapshot } from '../../../core/state/application.ts'
import { SortedMap } from '../../../core/state/sorted-map.ts'
import type { JobStore, RowListener, StoredRow } from './job-store.ts'
import { sectionKey, sections } from './rows.ts'

/** A page becomes one command, which apply runs without yielding. */
export const pageRowsMax = 500
const pageBytes = 256 << 10
/** Keeps a scan of the largest rows at a few MiB. */
const scanRows = 32

/** The rows as they are now. Apply may continue during the scan: a row that changes first is preserved as it was. */
export function snapshotOf(store: JobStore): ApplicationSnapshot {
  /** For the topics that are not scanned yet. Null stands for a row that did not exist. */
  const preserved = new Map(
    [...store.topicIds()].sort((a, b) => a - b).map(id => [id, new SortedMap<Uint8Array | null>()]),
  )
  let hasLostRows = false
  const preserve: RowListener = (topicId, key, old) => {
    const rows = preserved.get(topicId)
    if (rows === undefined) return
    if (key === undefined) hasLostRows = true
    else if (rows.get(key) === undefined) rows.set(key, old ?? null)
  }
  store.listeners.add(preserve)

  function* rowsOf(topicId: number, changed: SortedMap<Uint8Array | null>): Generator<StoredRow> {
    const end = sectionKey(sections.expiry)
    for (let from: Uint8Array = new Uint8Array(0); from !== end; ) {
      if (hasLostRows) throw topicDeleted()
      const stored = store.scan(topicId, { from, to: end }, scanRows)
      const last = stored.at(-1)
      const to = last === undefined ? end : keyAfter(last[0])
      const rows = new Map<string, Uint8Array | null>(
        stored.map(([key, row]) => [latin1Of(key), row]),
      )
      for (const [key, old] of changed.scan(latin1Of(from), latin1Of(to))) rows.set(key, old)
      for (const [key, value] of rows) if (value !== null) yield [latin1Bytes(key), value]
      from = to
    }
  }

  function* pages(): ApplicationSnapshot['pages'] {
    for (const [topicId, changed] of preserved) {
      let [bytes, items] = [0, [] as StoredRow[]]
      for (const row of rowsOf(topicId, changed)) {
        bytes += row[0].length + row[1].length
        if (items.push(row) < pageRowsMax && bytes < pageBytes) continue
        yield { topicId, items }
        ;[bytes, items] = [0, []]
      }
      preserved.delete(topicId)
      if (items.length > 0) yield { topicId, items }
    }
  }

  return { pages: pages(), close: () => void store.listeners.delete(preserve) }
}

function topicDeleted(): LogloomError {
  return new LogloomError(
    'UNKNOWN_TOPIC',
    'a topic with jobs was deleted while the snapshot was starting',
    { topic: '', autoCreate: false },
    { retriable: true, hint: 'take the snapshot again' },
  )
}
