// The headers of dead letters, and the operations that list and replay them (protocol.md 10.7).

import type { WireError } from './errors.ts'

/** The last header of a record in a replay topic. It holds the record's original offset. */
export const replayOffsetHeader = '__replay.offset'

/** A dead letter that has not been replayed. */
export interface DeadLetter {
  /** The dead letter's position in the dead-letter topic. */
  readonly partition: number
  readonly offset: number
  /** When it was written, as Unix time in ms. */
  readonly timestamp: number
  readonly key: Uint8Array | null
  /** The group or queue that failed. Null if the headers do not name it, which rules out a replay. */
  readonly group: string | null
  /** The record that failed. Null if the headers do not name it, which rules out a replay. */
  readonly origin: {
    readonly topic: string
    readonly partition: number
    readonly offset: number
  } | null
  /** The message of its latest error. */
  readonly error: string | null
}

/** The response to `listDeadLetters`. */
export interface DeadLetterPage {
  readonly letters: readonly DeadLetter[]
  /** The `from` of the next request, if offsets are left. */
  readonly next?: number
}

/** The response to `replayDeadLetters`. */
export interface ReplayPage {
  readonly replayed: number
  /** The selected dead letters that cannot be replayed, by cause. They stay pending. */
  readonly skipped: readonly { readonly count: number; readonly error: WireError }[]
  /** Why replayed records may have to wait. */
  readonly warnings: readonly string[]
  readonly next?: number
}
