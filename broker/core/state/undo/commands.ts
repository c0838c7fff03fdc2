// The commands of the history window (docs/internals/design/history.md).

import type { HistoryEventKind } from '../../../../wire/responses/history.ts'

/** Makes apply record the command as an event, unless it is rejected or changes nothing. */
export interface EventNote {
  readonly kind: HistoryEventKind
  readonly principal?: string
  /** Default: the command's `topicId`. */
  readonly topicIds?: readonly number[]
  readonly count?: number
}

export type PositionRange = readonly [from: number, to: number]

/** A checkpoint that is stored in the log itself. */
export interface RestorePoint {
  /** Random. Its parts carry it too. */
  readonly id: string
  /** The state covers the log below this position. */
  readonly position: number
  /** Its parts are in these entries, among others. */
  readonly stored: PositionRange
  readonly parts: number
  readonly bytes: number
  /** The state refers to no batch below this position. */
  readonly floor: number
  /** Nor does it refer to one in these ranges, which are whole segments. */
  readonly unused: readonly PositionRange[]
  readonly measures?: PointMeasures
}

/** What the log forgets when it is trimmed past a restore point that its mirror keeps. */
export interface PointMeasures {
  /** The bytes of all entries that were ever written below `floor`. */
  readonly floorBytes: number
  /** The same, below the end of `stored`. */
  readonly endBytes: number
  /** When the segment that contains `floor` was created, ms since the epoch. */
  readonly floorCreatedAt: number
}

export type UndoCommand =
  /** With `isDefault`, the value is a broker's setting, which never replaces one that an operator has set. */
  | {
      readonly type: 'setWindow'
      readonly windowMs?: number
      readonly mirrorWindowMs?: number
      readonly isDefault?: true
    }
  /** A piece of a checkpoint's data file. Apply ignores it. */
  | {
      readonly type: 'restorePointPart'
      readonly id: string
      readonly index: number
      readonly endsFile: boolean
      readonly bytes: Uint8Array
    }
  /** Also drops the restore points below the position `expiredBelow`. */
  | {
      readonly type: 'addRestorePoint'
      readonly point: RestorePoint
      readonly expiredBelow: number
    }
  /** Gives up the history that needs the log below `before`, on the mirror too. */
  | { readonly type: 'cutHistory'; readonly before: number }
  /** Carries the event of an operation that takes several commands. */
  | { readonly type: 'recordEvent' }
