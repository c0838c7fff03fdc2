// The command with which a broker starts a timeline (docs/internals/design/recovery.md).

/** What happened to the log before a timeline. A `promotion` has lost nothing; a `copy` may have. */
export type RecoveryCause = 'loss' | 'copy' | 'promotion'

export interface BeginTimeline {
  readonly type: 'beginTimeline'
  /** 48 random bits. */
  readonly seed: number
  /** Topic ids continue here at the earliest, also in a replay that cannot read the entries that created topics. */
  readonly nextTopicId: number
  /** How far offsets jump for each loss. */
  readonly offsetJump: number
  /** The copies that this broker runs on: its data directory, and the bucket. */
  readonly copies: readonly (readonly [store: string, copyId: string])[]
  readonly recovery?: Recovery
}

export interface Recovery {
  readonly cause: RecoveryCause
  /** The broker's applied position. If another broker has recovered the log since, there is nothing left to do. */
  readonly position: number
  /** The operator has said that the copy lacks acknowledged writes. */
  readonly assumesLoss?: true
  /** The last segment that is gone. The state may have applied it, and then knows of records that no longer exist. */
  readonly lostSegment?: readonly [from: number, to: number]
}
