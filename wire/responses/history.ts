// The response of `describeHistory` (protocol.md 13.5): what can be restored, and the destructive changes.

export const historyEventKinds = [
  'deleteTopic',
  'alterTopic',
  'trimTopic',
  'rewriteRows',
  'clearQueue',
  'deleteGroup',
  'resetGroup',
  'alterGroup',
  'trimLog',
  'setWindow',
] as const
export type HistoryEventKind = (typeof historyEventKinds)[number]

export type TopicKind = 'topic' | 'table' | 'queue' | 'stream'

/** A value of null means that the setting is not set. */
export type SettingChange = readonly [name: string, before: string | null, after: string | null]

export interface HistoryEvent {
  /** It increases with each event of the log. */
  readonly id: number
  readonly kind: HistoryEventKind
  /** Ms since the epoch. */
  readonly time: number
  readonly position: number
  /** Absent without authentication. */
  readonly principal?: string
  readonly topics?: readonly { readonly name: string; readonly kind: TopicKind }[]
  readonly group?: string
  /** Absent if the values are too long to be recorded. */
  readonly changes?: readonly SettingChange[]
  /** The deleted offsets of a trim, the changed rows, or the position of a log trim. */
  readonly count?: number
}

export interface ListedEvent extends HistoryEvent {
  /** What happened, as a phrase. */
  readonly summary: string
  /** The commands that undo it, in order. Empty if nothing can. */
  readonly undo: readonly string[]
  /** Present if `startRestore` can undo it: the fields of that request, besides `asOf`. */
  readonly restore?: RestoreSelection
  /** Why the undo fails, may fail, or is only a copy. */
  readonly obstacle?: string
  /** Whether a restore has undone it. */
  readonly isUndone?: true
  /** The id of the restore that is undoing it. */
  readonly restoring?: number
}

/** Without topics and groups, a restore selects those of its event. */
export interface RestoreSelection {
  /** Topics, tables and queues, and streams as `/NAME`. */
  readonly topics?: readonly string[] | undefined
  readonly groups?: readonly string[] | undefined
  /** The new names of the topics and groups that are restored as copies. */
  readonly rename?: Readonly<Record<string, string>> | undefined
  /** Lets a group lose the offsets that it has now. */
  readonly replaceOffsets?: boolean | undefined
}

/** The history on one log: the broker's own, or its mirror. */
export interface HistoryWindow {
  /** 0 if it is off. */
  readonly windowMs: number
  /** From here on, everything can be restored. Absent if there is no such moment. */
  readonly oldest?: { readonly time: number; readonly position: number }
  /** The bytes of the log that only the window keeps. */
  readonly bytes: number
  /** Present if nobody has chosen the window. It then drops its oldest part to stay within `bytesMax`. */
  readonly isDefault?: true
  /** The default window's limit for `bytes`; 0 if there is no space for it. */
  readonly bytesMax?: number
}

export interface HistoryDescription extends HistoryWindow {
  /** Absent without a mirror. */
  readonly mirror?: HistoryWindow
  /** Newest first. */
  readonly events: readonly ListedEvent[]
}
