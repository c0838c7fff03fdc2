// The response of each service operation that the SDK calls (protocol.md). The broker's handlers return these types,
// and the admin client passes them on, so the compiler rejects a field on which the two disagree.

import type { LogAdvice } from '../bottleneck.ts'
import type { DeadLetterPage, ReplayPage } from '../dead-letters.ts'
import type { Frame } from '../frames/frame.ts'
import type { JobEntry, JobQueueListing } from '../jobs.ts'
import type { LoadDescription } from '../load-history.ts'
import type { DecodedFields } from '../schemas.ts'
import type { SearchPage } from '../search.ts'
import type { StreamDescription } from '../streams.ts'
import type {
  BrokerDescription,
  BrokerHealth,
  ConnectionDescription,
  TransactionDescription,
} from './broker.ts'
import type { GroupFailures } from './group-failures.ts'
import type {
  CommittedOffset,
  Delivered,
  GroupDescription,
  GroupListing,
  OffsetReset,
  RejectedRange,
  ShareGroupDescription,
} from './groups.ts'
import type { HistoryDescription } from './history.ts'
import type {
  ClusterNodeStatus,
  DrainStatus,
  LaggingReplicas,
  LogDescription,
  LogDirDrain,
  LogSwitch,
  LogVerification,
  LostSegmentCopies,
  MirrorStatus,
  SegmentLoss,
  SegmentMove,
  SwitchCheck,
} from './log.ts'
import type { Lsn, Offset, PartitionOffset } from './positions.ts'
import type { RestoreDescription } from './restores.ts'
import type {
  AclBinding,
  ClientQuota,
  ClientQuotaListing,
  Quota,
  QuotaEntity,
  RevokedSubject,
  ScramCredential,
  TokenListing,
} from './security.ts'
import type {
  AlteredTopic,
  CreatedTable,
  CreatedTopic,
  ExpiringRecords,
  TableListing,
  TopicDescription,
  TopicListing,
} from './topics.ts'

export interface Responses {
  produce: Appended & { offset: Offset; duplicate?: true }
  publish: Appended & { offsets: readonly PartitionOffset[] }
  /** A replayed record has a position only if this broker process wrote it. */
  publishIdempotent: {
    results: readonly (Partial<Appended & { partition: number; offset: Offset }> & {
      replayed: boolean
    })[]
  }
  initProducer: { producerId: number; producerEpoch: number }
  fetch: {
    items: readonly Frame[]
    next: Offset
    start: Offset
    end: Offset
    partitions: number
    compacted?: boolean
  }
  decodeRecords: { results: readonly DecodedFields[] }
  searchRecords: SearchPage
  listDeadLetters: DeadLetterPage
  replayDeadLetters: ReplayPage
  snapshot: { position: Lsn }
  findPosition: { position: Lsn }

  createTopic: CreatedTopic
  deleteTopic: { topic: string; topicId: number }
  alterTopic: AlteredTopic & { partitions?: number }
  deleteRecords: { partition: number; startOffset: number }
  listTopics: { topics: readonly TopicListing[] }
  describeTopic: TopicDescription & { expiring?: ExpiringRecords }
  listOffsets: { offsets: readonly { partition: number; offset: Offset; skipped?: number }[] }
  createTable: CreatedTable
  describeJobs: { queues: readonly JobQueueListing[] }
  listJobs: { jobs: readonly JobEntry[]; cursor?: string }
  listStreams: { streams: readonly StreamDescription[]; after?: number }
  listTables: { tables: readonly TableListing[] }

  joinGroup: Frame & { group: string; memberId: string }
  leaveGroup: Empty
  releasePartitions: Empty
  commitOffsets: { lsn: Lsn }
  fetchOffsets: { offsets: readonly CommittedOffset[] }
  openShareGroup: { group: string; deliveryCountLimit: number; keepsDead: boolean }
  shareFetch: Frame & { records: readonly Delivered[]; waitedMs: number }
  shareAcknowledge: { refused: readonly RejectedRange[] }
  leaveShareGroup: { released: number }
  listGroups: { groups: readonly GroupListing[] }
  describeGroup: GroupDescription | ShareGroupDescription
  reportFailures: Empty
  describeFailures: GroupFailures
  resetOffsets: { group: string; offsets: readonly OffsetReset[] }
  deleteGroup: { group: string }
  deleteOffsets: { group: string; offsets: readonly PartitionOffset[] }

  describeLog: LogDescription
  switchLog: LogSwitch
  checkSwitch: SwitchCheck
  describeLoad: LoadDescription
  adviseLog: LogAdvice
  sealLog: LogSwitch
  changeMirror: { mirror?: MirrorStatus }
  confirmTime: { time: number; previous: number }
  drainLogDir: LogDirDrain
  moveSegment: SegmentMove
  trimLog: { trim: Lsn }
  retirePrefix: { deleted: number }
  verifyLog: LogVerification
  describeCluster: {
    nodes: readonly ClusterNodeStatus[]
    lostCopies?: readonly LostSegmentCopies[]
    lagging?: readonly LaggingReplicas[]
  }
  addNode: { node: string; peerUrl: string }
  drainNode: DrainStatus
  describeDrain: DrainStatus
  removeNode: { node: string; losses?: readonly SegmentLoss[] }

  health: BrokerHealth
  ping: Empty
  describeBroker: BrokerDescription
  listConnections: { total: number; connections: readonly ConnectionDescription[] }
  closeConnection: { closed: boolean }
  listTransactions: { total: number; transactions: readonly TransactionDescription[] }
  abortTransaction: { aborted: boolean }
  describeHistory: HistoryDescription
  startRestore: { restore: RestoreDescription }
  listRestores: { restores: readonly RestoreDescription[] }
  cancelRestore: { restore: RestoreDescription }

  createToken: Omit<TokenListing, 'expiresAt'> & { expiresAt?: number }
  listTokens: { tokens: readonly TokenListing[]; more: boolean }
  revokeToken: { tokenId: string; principal: string }
  revokeSubject: RevokedSubject
  /** `tokenVersion` confirms that the broker has applied the request's subject and keys. */
  mintToken: { token: string; expiresAt: number; tokenVersion?: 2 | 3 }
  createAcls: { created: number }
  deleteAcls: { deleted: readonly AclBinding[]; more: boolean }
  listAcls: { bindings: readonly AclBinding[] }
  setQuota: { principal: string; quota: Quota | null }
  listQuotas: { quotas: readonly { principal: string; quota: Quota }[] }
  setClientQuota: { entity: QuotaEntity; quota: ClientQuota | null }
  listClientQuotas: { quotas: readonly ClientQuotaListing[] }
  setScramCredential: Pick<ScramCredential, 'principal' | 'mechanism'>
  listScramCredentials: { credentials: readonly ScramCredential[] }
}

/** A response as the broker builds it. */
export type ServiceResponse<Op extends keyof Responses> = Unbranded<Responses[Op]>

/** `T` with plain numbers for offsets and LSNs. */
export type Unbranded<T> = T extends Offset | Lsn
  ? number
  : T extends Uint8Array
    ? T
    : T extends object
      ? { readonly [Key in keyof T]: Unbranded<T[Key]> }
      : T

type Empty = Record<string, never>

interface Appended {
  lsn: Lsn
  timestamp: number
  sealedAndRetried?: { index: number; pauseMs: number }
}
