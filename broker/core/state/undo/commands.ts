// The commands of the history window (docs/internals/design/history.md).

import type { WireError } from '../../../../wire/errors.ts'
import type { HistoryEventKind } from '../../../../wire/responses/history.ts'
import type {
  RestoreOutcome,
  RestoreProgress,
  RestoreReport,
} from '../../../../wire/responses/restores.ts'
import type { IndexRow } from '../index/index-block.ts'

/** Makes apply record the command as an event, unless it is rejected or changes nothing. */
export interface EventNote {
  readonly kind: HistoryEventKind
  readonly principal?: string
  /** Default: the command's `topicId`. */
  readonly topicIds?: readonly number[]
  readonly count?: number
  /** The commands with the same id are one event, such as the commits of a statement. Requires `undoInPlaceLevel`. */
  readonly request?: string
  /** It only continues the event of its request, if there is one. */
  readonly isMinor?: true
}

/** The log's own history, or its mirror's. */
export type Place = 'log' | 'mirror'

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
  /** With the default window: about how much the earlier points take above `floor`. */
  readonly earlierPointsBytes?: number
}

export interface WindowChange {
  readonly windowMs?: number
  readonly mirrorWindowMs?: number
  /** `windowMs` is a broker's setting, which never replaces a window that an operator has set. */
  readonly isDefault?: true
  /** `windowMs` is the default window, which has a budget of space. */
  readonly isCapped?: true
  /** The points that were added before these positions had expired under the earlier windows. */
  readonly expectedFrom?: Readonly<Record<Place, number>>
}

export type UndoCommand =
  | ({ readonly type: 'setWindow' } & WindowChange)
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
      /** `RestoreOperations.epoch` from before the floor was measured. Requires `undoInPlaceLevel`. */
      readonly epoch?: number
    }
  /** Gives up the history that needs the log below `before`, on the mirror too. */
  | { readonly type: 'cutHistory'; readonly before: number }
  /** Carries the event of an operation that takes several commands. */
  | { readonly type: 'recordEvent' }

/** The state after all commands up to a time, or before a command. An `index` of 0 is a position's first command. */
export type PastTarget =
  { readonly time: number } | { readonly position: number; readonly index: number }

export interface RestoreRequest {
  /** It identifies the moment and the topics with their new names. The restore ids of those topics start with it. */
  readonly key: string
  readonly target: PastTarget
  /** The event whose moment the target is. */
  readonly event?: number
  readonly topics: readonly string[]
  readonly groups: readonly string[]
  readonly rename: readonly (readonly [from: string, to: string])[]
  readonly replaceOffsets: boolean
  readonly isDryRun: boolean
  readonly principal?: string
}

/** The part of the log whose batches a restore indexes again. */
export interface RevivedRange {
  readonly floor: number
  /** The segments above it that have been deleted. */
  readonly unused: readonly PositionRange[]
}

/**
 * The entries of the offsets `[from, to)`. They continue a hidden topic's partition that ends at `from`, or precede a
 * visible one's that starts at `to`.
 */
export type IndexedRange = readonly [
  topicId: number,
  partition: number,
  from: number,
  to: number,
  rows: readonly IndexRow[],
]

/** A topic that took a deleted one's name, and whose records a restore has appended to the restored one. */
export interface ReplacedTopic {
  readonly topicId: number
  /** The hidden topic that takes its name. */
  readonly successorId: number
  /** It must still end at these offsets. */
  readonly ends: readonly number[]
  /** Where groups continue in the successor. */
  readonly offsets: readonly (readonly [group: string, partition: number, offset: number])[]
}

/** The commands of a restore that the maintenance leader runs. They require `undoInPlaceLevel`. */
export type OperationCommand =
  /** Pins the log from `floor` on. If an equal request is running, the result is its id. */
  | { readonly type: 'startRestore'; readonly request: RestoreRequest; readonly floor: number }
  | {
      readonly type: 'updateRestore'
      readonly id: number
      /** Begins an attempt. The commands of other sessions are rejected from now on. */
      readonly claims?: true
      readonly progress?: RestoreProgress
      readonly report?: RestoreReport
      /** Replaces the topics in which nothing may be deleted, and lifts the fence. */
      readonly locked?: readonly number[]
      readonly revived?: RevivedRange
      /** Lets each partition of a topic grow by at most `margin` offsets from now on. */
      readonly fence?: { readonly topicId: number; readonly margin: number }
      /** Lets only the open transactions of the fenced topic write to it. */
      readonly closesFence?: true
    }
  | { readonly type: 'indexBatches'; readonly id: number; readonly ranges: readonly IndexedRange[] }
  /** Makes the hidden topics visible. They are of the moment `asOfTime`. */
  | {
      readonly type: 'revealTopics'
      readonly id: number
      readonly asOfTime: number
      readonly replaced?: ReplacedTopic
    }
  /** Drops the topics that are still hidden. With `undoes`, it marks its event as undone. */
  | {
      readonly type: 'endRestore'
      readonly id: number
      readonly outcome: Exclude<RestoreOutcome, 'running'>
      readonly report?: RestoreReport
      readonly error?: WireError
      readonly undoes?: true
    }
  /** Drops the records of ended restores. */
  | { readonly type: 'forgetRestores'; readonly ids: readonly number[] }
  /** Precedes the deletion of the positions `[from, to)`. It is rejected unless the epoch is still the same. */
  | {
      readonly type: 'reserveTrim'
      readonly from: number
      readonly to: number
      readonly epoch: number
    }
