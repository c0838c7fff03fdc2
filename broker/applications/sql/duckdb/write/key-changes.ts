// Links the changes that move rows to other keys, so that a bulk write that stops early neither loses nor duplicates a
// row. A move is a put at the new key, and a delete or another row's put at the old one. Moves form chains and cycles.

import type { Change } from '../../session/messages.ts'

export interface KeyChange {
  readonly change: Change
  /** The row's old key, if it has moved. */
  readonly from?: string | undefined
}

/** Empties `byKey`, which has each change under the key that it writes. */
export function* linkKeyChanges(byKey: Map<string | undefined, KeyChange>): Generator<Change> {
  const vacated = new Set(Array.from(byKey.values(), ({ from }) => from))
  for (const isCycle of [false, true])
    for (let key of byKey.keys()) {
      if (!isCycle && vacated.has(key)) continue
      for (let next; (next = byKey.get(key)); key = next.from) {
        byKey.delete(key)
        yield { ...next.change, isLinked: byKey.has(next.from) }
      }
    }
}
