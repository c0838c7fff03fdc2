// What the broker reports about the shared log and the cluster (protocol.md 7).

import type { HistoryWindow } from './history.ts'
import type { DiskCondition, LinkStatus, NodeCondition } from './links.ts'
import type { Lsn } from './positions.ts'

export interface LogSegment {
  readonly index: number
  readonly id: string
  readonly start: Lsn
  readonly end: Lsn | null
  readonly spec: string
  readonly state: 'open' | 'sealed' | 'lost'
  /** True if its records are lost when the broker process exits. */
  readonly volatile: boolean
  /** Present if the segment is in tiered storage (the broker's `tierTo`). */
  readonly tiered?: true
  /** Approximate size of its untrimmed entries. */
  readonly bytes: number
  /** Each leaf's placement: `sequencer@incarnation;server@store,…` for `native`, a log directory's id for `file`. */
  readonly placement?: readonly string[]
  /** Why the segment was opened: `operator` for a switch. */
  readonly reason?: string
  /**
   * The number of leaf loglets; for `striped:auto`, the number that this segment got. Absent for `kafka://` without
   * `partitions`.
   */
  readonly stripes?: number
  /** For `file`: the paths of the log directories that hold it, or the id of one that the broker does not have. */
  readonly directories?: readonly string[]
  /** For `native`: the nodes that were assigned a replica. */
  readonly nodes?: readonly string[]
}

/** A directory in which a node stores the log. */
export type LogDirStatus = {
  readonly id: string
  readonly path: string
  /** Only an `online` directory gets new segments. A `full` or `cordoned` one is still read. */
  readonly state: 'online' | 'full' | 'cordoned' | 'offline'
  /** Why it is offline, with the remedy. */
  readonly problem?: string
  /** Size of its file system, and the free space on it. Absent while it is offline. */
  readonly totalBytes?: number
  readonly freeBytes?: number
  /** The part of the free space that the state needs for its next commit and checkpoint. Data directory only. */
  readonly reservedBytes?: number
  /** Size of the log's files in it. Deletions show with a delay. Absent while it is offline. */
  readonly usedBytes?: number
  /** Bytes that were appended and synced since the node started. */
  readonly writtenBytes: number
  /** A hung or failing I/O call, with the remedy. */
  readonly ioProblem?: string
  /** The age of the oldest pending I/O call, if that is at least a second. */
  readonly ioPendingMs?: number
  /** Failed I/O calls since the node started, if there were any. */
  readonly ioErrors?: number
  /** About how many bytes of log files are yet to be sorted by partition, if any. */
  readonly sortBacklogBytes?: number
}

export interface LogDescription {
  readonly version: number
  readonly tail: Lsn
  readonly applied: Lsn
  readonly trim: Lsn
  readonly segments: readonly LogSegment[]
  /** The checkpoints on a storage backend, oldest first. Absent if only the brokers have checkpoints. */
  readonly checkpoints?: readonly {
    /** The state covers the log below this position. */
    readonly applied: Lsn
    readonly bytes: number
    /** In ms since the epoch. */
    readonly createdAt: number
    readonly spec: string
    /** Ids of the loglets that hold its files. */
    readonly loglets: readonly string[]
  }[]
  /** Absent if the log has no mirror. */
  readonly mirror?: MirrorStatus
  /**
   * The addresses of synchronous mirrors that were unreachable when acks stopped waiting for them. While a mirror is
   * listed, it must be promoted with `--assume-loss`.
   */
  readonly unnotifiedMirrors?: readonly string[]
  /** Set, with the reason, if the broker cannot reach the other nodes and is reporting its last known state. */
  readonly stale?: string
}

/** The copy of the log in a bucket. */
export interface MirrorStatus {
  readonly id: string
  readonly spec: string
  /** Which sides must have a write before it is acknowledged, as requested. `state` says whether that holds. */
  readonly acks: 'primary' | 'both'
  /**
   * `connecting`: not reached since the broker started. `seeding`: the live records and a checkpoint are being copied.
   * `synchronous`: it has all acknowledged writes. `diverged`: it has entries that the log lacks, and is not written.
   */
  readonly state: 'connecting' | 'seeding' | 'asynchronous' | 'synchronous' | 'paused' | 'diverged'
  /** The age of the oldest write that is not copied yet; 0 if there is none. */
  readonly lagMs: number
  /** The approximate size of the entries that are not copied yet. */
  readonly lagBytes: number
  /** A promotion would keep the log below this position. Absent unless the mirror is known to be promotable. */
  readonly tail?: Lsn
  /** The broker that ships the log. */
  readonly node?: string
  /** Why it cannot be written. */
  readonly problem?: string
  /** Present while the mirror has a history window. */
  readonly history?: HistoryWindow
  /** The last loss of its objects, until it is dismissed. The state is `seeding` during the repair. */
  readonly damage?: {
    readonly detail: string
    /** Ms since 1970. */
    readonly foundAt: number
    /** The number of losses, including this one. */
    readonly count: number
    readonly isRepaired: boolean
  }
}

/** A sealed segment that has permanently lost replicas. */
export interface LostSegmentCopies {
  readonly index: number
  /** Remaining replicas. */
  readonly copies: number
  /** The replication factor. */
  readonly wanted: number
  /** Nodes whose replica is permanently lost. */
  readonly gone: readonly string[]
}

/** A segment with replicas that lack entries, or are not checked yet, although their nodes are up. */
export interface LaggingReplicas {
  readonly index: number
  readonly nodes: readonly string[]
}

/** A cluster node, as seen by one broker. */
export interface ClusterNodeStatus {
  readonly node: string
  /** Whether the broker that served the request can send requests to it. */
  readonly up: boolean
  /** What the links of all nodes say about it, if they are known. */
  readonly condition?: NodeCondition
  /** The condition of its disks. Absent if it is not connected to the broker. */
  readonly disk?: DiskCondition
  /** Its links to the other nodes. Absent if it is not connected to the broker. */
  readonly links?: readonly LinkStatus[]
  /** True for the broker that served the request. */
  readonly self: boolean
  /** True if the node was added with `addNode` but has not started since, so it is not a member yet. */
  readonly joining: boolean
  /** Set from `drainNode` until the node is removed or the drain is cancelled. */
  readonly draining?: true
  /** URL of its peer listener. */
  readonly peerUrl: string
  /** URL of its broker, if it runs one and is up. */
  readonly url?: string
  readonly version?: string
  /** The highest feature level that it supports. Absent if it is down. */
  readonly featureLevel?: number
  readonly logServer?: boolean
  /** Its `--rack` and `--label` settings, also while it is down. Each is absent unless it is set. */
  readonly rack?: string
  readonly labels?: readonly string[]
  /** Absent if the node is down. */
  readonly logDirs?: readonly LogDirStatus[]
}

export interface DrainStatus {
  readonly node: string
  /** A `drained` node has no replica that the log uses. */
  readonly state: 'active' | 'draining' | 'drained'
  /** The number of segments that use the node. */
  readonly segments: number
  /** An estimate of what is left to copy. */
  readonly bytes: number
  /** Why the drain makes no progress, starting with the remedy. */
  readonly problem?: string
}

/** A segment that the removal of a node harms. */
export interface SegmentLoss {
  readonly index: number
  readonly start: number
  /** Absent for the open segment. */
  readonly end?: number
  /** `records` if no other node is known to have some of its entries. */
  readonly loses: 'quorum' | 'records'
}

export interface LogSwitch {
  readonly sealed: { readonly index: number; readonly start: Lsn; readonly end: Lsn }
  /** The longest interval without an ack during the switch, in ms. */
  readonly pauseMs: number
  readonly opened: {
    readonly index: number
    readonly start: Lsn
    readonly spec: string
    /** The durability guarantee of the new loglet, in one sentence. */
    readonly promise: string
  }
}

/** What a switch would change. The texts are sentences without the final period. */
export interface SwitchCheck {
  /** The current and the new loglet spec. */
  readonly from: string
  readonly to: string
  /** The durability guarantee of the new loglet. */
  readonly promise: string
  /** The ways in which the new loglet is less durable than the current one; empty if there are none. */
  readonly weaker: readonly string[]
  /** What happens to the new loglet's records when the log is switched again. */
  readonly afterwards: string
}

export interface SegmentMove {
  readonly index: number
  /** False if the segment was already at the destination. */
  readonly moved: boolean
  /** The source and destination loglet specs. */
  readonly from: string
  readonly to: string
}

export interface LogDirDrain {
  readonly directoryId: string
  readonly path: string
  /** The indexes of the segments that this call moved. */
  readonly moved: readonly number[]
}

export interface LogVerification {
  readonly ok: boolean
  readonly entries: number
  readonly bytes: number
  readonly damaged: readonly {
    readonly from: Lsn
    readonly to: Lsn
    readonly kind: string
    readonly detail: string
  }[]
}
