// A cluster's metastore (architecture.md 4.3): a MetaStore that also records the cluster's membership. It is replicated
// by the cluster's own nodes (paxos/) or stored in a storage backend (backend-metastore.ts).
//
//   instance   0     1     2     3 …     increases with every write
//   version    0     1     1     2 …     of the value; unchanged by a membership change

import { majority } from '../majority.ts'
import type { MetaStore, WriteResult } from './metastore.ts'
import type { History } from './paxos/lineage.ts'

/** A cluster member: `node`, or `node@store` once its data directory is known. */
export type MetaStoreMember = string

export function nodeOf(member: MetaStoreMember): string {
  return member.split('@')[0] as string
}

/**
 * The members whose votes count: all of an odd number, and all but the last of an even number, the non-voting member.
 * A fourth vote would raise the quorum to three without tolerating another failure. A majority of all members includes
 * a majority of these, so releases that count all of them choose overlapping quorums.
 */
export function countedMembers(members: readonly MetaStoreMember[]): readonly MetaStoreMember[] {
  return members.length % 2 === 0 ? members.slice(0, -1) : members
}

/** Whether the members for which `has` holds are a quorum. */
export function isMemberQuorum(
  members: readonly MetaStoreMember[],
  has: (member: MetaStoreMember) => boolean,
): boolean {
  const counted = countedMembers(members)
  return counted.filter(has).length >= majority(counted.length)
}

export interface ClusterMetaStore extends MetaStore {
  /** Whether the members are voters, so that every read and write needs a quorum of them. */
  readonly isVoted: boolean
  /**
   * A random id, chosen at the first write, that identifies the metastore and thus the cluster independently of names.
   * Undefined before the first write, and until the disk has been read.
   */
  readonly birth: string | undefined
  /** As far as this node knows; empty until the disk has been read. */
  readonly members: readonly MetaStoreMember[]
  /** The latest decision that this node knows. Undefined without voters, and until the disk has been read. */
  readonly history?: History | undefined
  /** Why the metastore is unavailable; undefined while it is available, or if that is reported elsewhere. */
  readonly trouble: string | undefined
  /** The latest state that this node has seen, from its own disk. */
  known(): Promise<KnownMetaStoreState>
  /** Polls for changes, where they are not pushed. Never rejects: see `trouble`. */
  refresh(): Promise<void>
  /** Exchanges the latest decided records with a node, which need not be a member. Only with voters. */
  learnFrom?(node: string): Promise<void>
  /** `version` overrides the new version, for a value imported from a metastore in which it had a higher one. */
  write(value: Uint8Array, expectedVersion: number, version?: number): Promise<WriteResult>
  /**
   * Replaces the members if they still equal `expected`, and with voters, if the value still has `expectedVersion`.
   * The value is unchanged.
   * @returns the current members
   * @throws {MetaStoreUnavailableError} when the outcome is unknown
   */
  changeMembers(
    expected: readonly MetaStoreMember[],
    members: readonly MetaStoreMember[],
    expectedVersion?: number,
  ): Promise<readonly MetaStoreMember[]>
  /** Before a shutdown: writes what this node knows only in memory to its disk, now and from now on. */
  flush?(): Promise<void>
  close(): void
}

export interface KnownMetaStoreState {
  readonly instance: number
  readonly version: number
  readonly members: readonly MetaStoreMember[]
  /** Absent unless this node stores it. */
  readonly value?: Uint8Array | undefined
}

/** What a data directory knows about a metastore before it is opened; version 0 if it has never seen a value. */
export interface StoredMetaStoreState {
  readonly birth: string | undefined
  readonly version: number
  /** Absent unless the directory stores it. */
  readonly value?: Uint8Array | undefined
  readonly history?: History | undefined
}

/** A node, or its data directory, belongs to a different cluster with the same name. */
export class ForeignMetaStoreError extends Error {
  override readonly name = 'ForeignMetaStoreError'
  readonly code = 'PEER_CLUSTER'
}
