// Snapshot and restore commands (docs/internals/adr/0007-snapshots.md). An archive's topics are identified by their
// `index` in it, because they get new ids in this cluster and may get new names.

import type { AclBinding } from '../../security/acl.ts'
import type { ApiKey } from '../../security/api-key.ts'
import type { ClientQuotaEntry } from '../../security/client-quota.ts'
import type { Quota } from '../../security/quota.ts'
import type { ScramCredential } from '../../security/scram-credential.ts'
import type { Revocation } from '../../security/subject.ts'
import type { SummarizedBatch, WholeBatch } from '../entry/batch-summary.ts'
import type { Assignor } from '../groups/group.ts'
import type { SubscriptionHistory } from '../groups/subscription-history.ts'
import type { ShareCounters } from '../share/commands.ts'
import type { HiddenTopic, Origin } from '../topics/topics.ts'

/** A batch length that marks offsets as removed, as opposed to lost. */
export const removedLength = 0x8000_0000

/** A batch with its original offsets and append time. */
export interface RestoredBatch<B extends SummarizedBatch = WholeBatch> {
  readonly offset: number
  /** The offset after its last record. */
  readonly next: number
  /** Log append time, ms. */
  readonly timestamp: number
  /** Empty for a range of lost or `removed` offsets. */
  readonly batch: B['batch']
  /** The records were removed on purpose, by compaction or because their transaction was aborted. */
  readonly removed?: true
  /** For a short jump: its mark (lost-ranges.ts), which is encoded as the length. */
  readonly jumpMark?: number
  /** Absent when the batch is empty. */
  readonly header?: B['header']
}

export interface RestoredGroup {
  readonly group: string
  readonly assignor: Assignor
  /** Only in a group's first row. Requires `safeDefaultsLevel`. */
  readonly history?: SubscriptionHistory
  readonly offsets: readonly (readonly [
    index: number,
    partition: number,
    offset: number,
    metadata: string,
    committedAt: number,
    leaderEpoch?: number,
  ])[]
}

export interface RestoredShareGroup {
  readonly group: string
  readonly deliveryCountLimit: number
  readonly keepsDead: boolean
  /** Only in a group's first row. Requires `safeDefaultsLevel`. */
  readonly subscribed?: readonly string[]
  readonly topics: readonly number[]
  readonly partitions: readonly RestoredSharePartition[]
}

export type RestoredSharePartition = readonly [
  index: number,
  partition: number,
  /** First offset that was never delivered. */
  end: number,
  counters: ShareCounters,
  /** Unfinished records. Their locks are not restored. */
  records: readonly (readonly [offset: number, count: number])[],
  /** The suspects among them, if there are any. */
  suspects?: readonly (readonly [offset: number, expiredLocks: number])[],
]

export type RestoredGroupConfig = readonly [group: string, config: Readonly<Record<string, string>>]

/** A producer with a transactional id. */
export interface RestoredProducer {
  readonly id: number
  readonly epoch: number
  readonly transactionalId: string
}

/** An API key (only its hash), a SCRAM credential, a revocation, an ACL binding or a quota. */
export type RestoredSecurityEntry =
  | { readonly kind: 'key'; readonly key: ApiKey }
  | { readonly kind: 'acl'; readonly binding: AclBinding }
  | { readonly kind: 'quota'; readonly principal: string; readonly quota: Quota }
  | ({ readonly kind: 'clientQuota' } & ClientQuotaEntry)
  | { readonly kind: 'scram'; readonly credential: ScramCredential }
  | { readonly kind: 'revocation'; readonly revocation: Revocation }

export type SnapshotCommand<B extends SummarizedBatch = WholeBatch> =
  /** Suspends retention and compaction for `ms` from now, but at most until `maxMs` after the hold began. */
  | {
      readonly type: 'holdSnapshot'
      readonly hold: string
      readonly ms: number
      readonly maxMs: number
      /** Creates the hold; if false, the hold must exist. */
      readonly begins: boolean
    }
  | { readonly type: 'releaseSnapshot'; readonly hold: string }
  /** Creates a hidden topic. With `source`, it updates one that exists (hidden-topics.ts). */
  | (HiddenTopic & {
      readonly type: 'restoreTopic'
      readonly createdAt: number
      /**
       * The running restore that it belongs to (undo/operations.ts). Visible topics then count only at `revealTopics`.
       * Requires `undoInPlaceLevel`.
       */
      readonly operation?: number
      /** Only with `operation`. */
      readonly origins?: readonly Origin[]
    })
  /** Adds batches to a hidden topic's partition, which must already have all offsets below `after`. */
  | {
      readonly type: 'restoreBatches'
      readonly topicId: number
      readonly partition: number
      readonly after: number
      readonly items: readonly RestoredBatch<B>[]
      /** For an import: of the Kafka leader that the batches were read from. */
      readonly leaderEpoch?: number
      /** As in a produce. */
      readonly inline?: true
    }
  | {
      readonly type: 'restoreState'
      readonly restore: string
      readonly groups?: readonly RestoredGroup[]
      readonly shares?: readonly RestoredShareGroup[]
      readonly groupConfigs?: readonly RestoredGroupConfig[]
      readonly producers?: readonly RestoredProducer[]
      readonly rights?: readonly RestoredSecurityEntry[]
      /** Producer ids below this are never issued again. */
      readonly nextProducerId?: number
    }
  /** Makes the restore's hidden topics visible. `topics` is their expected number. */
  | {
      readonly type: 'finishRestore'
      readonly restore: string
      readonly topics: number
      /** Ends each open partition with a jump of this size. */
      readonly offsetJump?: number
      /** How often the jump is made. Default: once. Requires `safeDefaultsLevel`. */
      readonly jumps?: number
      /** The jump does not affect the topics that are created later. Requires `safeDefaultsLevel`. */
      readonly isPartial?: true
      /** Restarts retention, and postpones the expiry of rows by the time since then. */
      readonly asOfTime?: number
    }
  | {
      readonly type: 'dropRestore'
      readonly restore: string
      /** Drops it only if its client has been idle for this long. Requires `undoInPlaceLevel`. */
      readonly idleMs?: number
    }
