// The logs in test/fixtures/apply-flags, and what a replay of one yields. Written by write-flag-logs.ts.

import { hash } from 'node:crypto'
import type { parseEntry } from '../../../broker/core/state/entry/entry.ts'
import type { StateMachine } from '../../../broker/core/state/state-machine.ts'

export const lostPosition = 'lost'
/** The index and the producers (store/keys.ts). At low levels, 0.24.0 wrote them in the formats of old-formats/. */
const reencodedPrefixes = new Set([4, 5, 10])

export interface Replay {
  /** `ok` or the error code, for each command. */
  readonly decisions: string
  readonly hash: string
  /** SHA-256 of the state's rows, because the state hash does not cover all of them. */
  readonly rows: string
}

export interface FlagLog {
  readonly level: number
  /** For each position: its entry in base64, or {@link lostPosition}. */
  readonly positions: readonly string[]
  readonly replay: Replay
}

/** The same commands at the level below the flag's, and at the flag's own. */
export type FlagLogs = Readonly<Record<'unset' | 'set', FlagLog>>

export function replay(
  positions: readonly string[],
  machine: StateMachine,
  parse: typeof parseEntry,
): Replay {
  const decisions = positions.flatMap((position, lsn) => {
    if (position === lostPosition) {
      machine.lose(lsn, lsn + 1)
      return []
    }
    const { applied } = machine.apply(lsn, parse(Buffer.from(position, 'base64')))
    return applied.flatMap(entry => entry.decisions).map(each => (each.ok ? 'ok' : each.code))
  })
  return { decisions: decisions.join(' '), hash: machine.digest(), rows: digestRows(machine) }
}

function digestRows(machine: StateMachine): string {
  const { byId, index } = machine.topics
  const batches = [...byId.values()]
    .flatMap(topic => topic.partitions)
    .flatMap(partition => [...index.entriesFrom(partition, partition.start)])
    .map(({ base, span, length, start }) => `${base} ${span} ${length} ${start}`)
  const rows = machine
    .takeChanges()
    .ops.filter(op => op.type === 'put')
    .filter(({ key }) => !reencodedPrefixes.has(key[0] as number))
    .map(({ key, value }) => `${key.toHex()} ${value.toHex()}`)
  return hash('sha256', [...batches, ...rows.sort()].join('\n'))
}
