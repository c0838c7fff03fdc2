// What the chains of a primary and of a promoted log record about a mirror (docs/internals/design/mirror.md).

import type { Lsn } from './contract.ts'

/** The mirror's configuration, which is stored in the primary's chain. */
export interface MirrorConfig {
  /** Equals `Chain.mirrorOf.id` in the mirror. */
  readonly id: string
  /** The mirror's bucket. */
  readonly spec: string
  /** Which sides must have an entry before it is applied, as requested by the operator. */
  readonly acks: 'primary' | 'both'
  readonly isPaused?: true
  /**
   * Present while apply waits for the mirror: the index of the segment that was open when that began. A broker cannot
   * apply a later segment without knowing this.
   */
  readonly enforcedAfter?: number
  /** From a takeover until the mirror has proved to be a prefix of the log. */
  readonly isRestored?: true
  /** Why nothing is shipped until the mirror is removed. */
  readonly failure?: 'promoted' | 'diverged'
  readonly damage?: MirrorDamage
}

/** The last loss of the mirror's objects. It stays after the repair, until an operator dismisses it. */
export interface MirrorDamage {
  /** Names the first missing object. */
  readonly detail: string
  /** Wall clock, ms since 1970. */
  readonly foundAt: number
  /** The number of losses, including this one. */
  readonly count: number
  /** The mirror had reached this position. */
  readonly tail: number
  readonly isRepaired?: true
}

/** In the primary's chain, until the mirror has recorded that acks no longer wait for it (mirror/primary-chain.ts). */
export interface MirrorNotice extends Pick<MirrorConfig, 'id' | 'spec'> {
  /** The chain's version before the notice was added, which identifies the notice. */
  readonly version: number
}

/** In the chain of a log that was a mirror. */
export interface Promotion {
  readonly mirrorId: string
  /** The mirror's tail. The primary's later entries are lost. */
  readonly position: Lsn
  /** Whether it had all acknowledged writes. Then no gap follows `position`, unless release 0.15.0 promoted it. */
  readonly wasSynchronous: boolean
}

/** Whether the mirror lacks objects, so that a promotion may fail. */
export function isDamaged(
  config: MirrorConfig,
): config is MirrorConfig & { readonly damage: MirrorDamage } {
  return config.damage !== undefined && config.damage.isRepaired !== true
}

export function isMirrorConfig(value: Partial<MirrorConfig> | null): boolean {
  const { id, spec, acks } = value ?? {}
  return (
    typeof id === 'string' && typeof spec === 'string' && (acks === 'primary' || acks === 'both')
  )
}
