// The records of the Paxos metastore: a sequence of single-decree instances, as in Lamport's replicated state machine.
// Each instance decides the next record and the voters of the following instance. A member `node@store` counts only
// with that data directory, so a node that lost its disk cannot vote with empty state.

import type { MessageValue } from '../../ports/net.ts'
import { ForeignMetaStoreError, type MetaStoreMember } from '../cluster-metastore.ts'
import { type History, haveDiverged, type Lineage, type Run } from './lineage.ts'

export interface PaxosRecord extends History {
  readonly instance: number
  readonly version: number
  readonly value: Uint8Array | undefined
  /** The voters of the next instance. */
  readonly members: readonly MetaStoreMember[]
  /** Unique id of the proposal: identifies it even if another node completed it. */
  readonly id: string
  /**
   * The `id` of the very first record. It identifies the metastore, and thus the cluster, independently of node names.
   * Undefined before the first record, and in metastores created before this field existed.
   */
  readonly birth: string | undefined
}

/** A map inside a message. */
export type MessageMap = { readonly [key: string]: MessageValue }

/** Totally ordered; a node never uses one twice. */
export interface Ballot {
  readonly round: number
  /** `node/incarnation`. */
  readonly by: string
}

export const noBallot: Ballot = { round: 0, by: '' }

export function isBelow(a: Ballot, b: Ballot): boolean {
  return a.round < b.round || (a.round === b.round && a.by < b.by)
}

/** @throws {ForeignMetaStoreError} if the decided records are from different metastores, or from diverged histories */
export function requireSameHistory(own: PaxosRecord, other: PaxosRecord): void {
  if (own.birth !== undefined && other.birth !== undefined && own.birth !== other.birth) {
    throw new ForeignMetaStoreError(
      `the record belongs to another cluster: its metastore has id ${other.birth}, this one has ${own.birth}`,
    )
  }
  if (haveDiverged(own, other)) {
    throw new ForeignMetaStoreError(
      `the histories have diverged: record ${other.instance} (${other.id}) contradicts ${own.instance} (${own.id})`,
    )
  }
}

/** A malformed message: it comes from a peer with another version, or from something that is not a peer. */
export class PaxosMessageError extends Error {
  override readonly name = 'PaxosMessageError'
  readonly code = 'INVALID_REQUEST'
}

export function recordMessage(record: PaxosRecord): MessageMap {
  const { instance, version, value, members, id, birth, lineage } = record
  return {
    instance,
    version,
    value: value ?? null,
    members: [...members],
    id,
    birth: birth ?? null,
    lineage: lineage === undefined ? null : { ...lineage },
  }
}

/** @throws {PaxosMessageError} */
export function parseRecord(value: MessageValue | undefined): PaxosRecord {
  const { instance, version, value: content, members, id, birth, lineage } = parseMap(value)
  if (
    !isCount(instance) ||
    !isCount(version) ||
    typeof id !== 'string' ||
    !Array.isArray(members) ||
    !members.every(member => typeof member === 'string') ||
    (content !== null && content !== undefined && !(content instanceof Uint8Array)) ||
    (birth !== null && birth !== undefined && typeof birth !== 'string')
  )
    throw new PaxosMessageError('the message has no valid metastore record')
  return {
    instance,
    version,
    value: content instanceof Uint8Array ? content.slice() : undefined,
    members,
    id,
    birth: birth ?? undefined,
    ...(lineage !== null && lineage !== undefined && { lineage: parseLineage(lineage) }),
  }
}

function parseLineage(value: MessageValue): Lineage {
  const { runs, skipped } = parseMap(value)
  const isRange = (each: unknown): each is [number, number] =>
    Array.isArray(each) && isCount(each[0]) && isCount(each[1])
  const isRun = (each: unknown): each is Run => isRange(each) && typeof each.at(2) === 'string'
  if (
    Array.isArray(runs) &&
    runs.every(isRun) &&
    Array.isArray(skipped) &&
    skipped.every(isRange)
  ) {
    return { runs, skipped }
  }
  throw new PaxosMessageError('the metastore record has no valid lineage')
}

export function ballotMessage({ round, by }: Ballot): MessageMap {
  return { round, by }
}

/** @throws {PaxosMessageError} */
export function parseBallot(value: MessageValue | undefined): Ballot {
  const { round, by } = parseMap(value)
  if (!isCount(round) || typeof by !== 'string')
    throw new PaxosMessageError('the message has no valid ballot')
  return { round, by }
}

function parseMap(value: MessageValue | undefined): MessageMap {
  if (typeof value === 'object' && value !== null && !Array.isArray(value))
    return value as MessageMap
  throw new PaxosMessageError('a field of the message must be a map')
}

function isCount(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0
}
