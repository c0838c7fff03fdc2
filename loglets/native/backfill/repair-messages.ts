// The messages with which brokers inspect and repair replicas.
//
//   verb            request, besides { store }         reply
//   log.inventory   InventoryRequest                   InventoryPage
//   log.backfill    BackfillRequest                    ReplicaStatus, after at most a few seconds of copying
//   log.verify      id, from                           VerifyPage, after at most a second of reading
//   log.collect     id, version                        {}; removes a replica which that chain version does not use

import type { Message } from '../../ports/net.ts'
import { isRanges, type Ranges } from '../../ranges.ts'
import { countField, NativeError, stringField } from '../messages.ts'

export const repairVerbs = {
  inventory: 'log.inventory',
  backfill: 'log.backfill',
  verify: 'log.verify',
  collect: 'log.collect',
} as const

const conditions = ['ready', 'checking', 'failed', 'lost', 'absent'] as const

export type ReplicaStatus = {
  readonly id: string
  /**
   * `checking`: it may have more than `held`. `failed`: it cannot be opened now. `lost`: its files are missing or
   * unusable. `absent`: it was never created here, or was removed.
   */
  readonly condition: (typeof conditions)[number]
  /** The untrimmed positions that are known to be intact. */
  readonly held: Ranges
  readonly tail: number
  /** See `ReplicaState.knownTail`. */
  readonly knownTail: number
  /** The size of the replica set that it was created in. */
  readonly servers: number
  /** See `Replica.missed`. */
  readonly missed: number
  readonly sealed: boolean
  readonly trimmed: number
  /** An estimate of its size. */
  readonly bytes: number
  /** See `ReplicaMetadata.version`; 0 if it has none. */
  readonly version: number
  /** The id of its log directory. */
  readonly dir: string
  /** The remedy for a recent failure to open or backfill it, and the cause; empty if there was none. */
  readonly problem: string
}

export type InventoryRequest = {
  /** These two come from the previous page. */
  readonly incarnation: string
  readonly revision: number
  /** The version of the caller's chain. */
  readonly version: number
  /** Clients are writing, so background work should leave more time to them. */
  readonly isBusy: boolean
  /** The lowest segment index in that chain. */
  readonly firstIndex?: number
}

export type InventoryPage = {
  readonly incarnation: string
  /** The replicas that have changed since the requested revision. */
  readonly replicas: readonly ReplicaStatus[]
  readonly revision: number
  /** The caller must forget earlier pages. */
  readonly isFirst: boolean
  readonly isLast: boolean
  /** The newest chain version that a caller had. */
  readonly version: number
  readonly stats: RepairStats
}

/** Totals since the log server started. */
export type RepairStats = {
  backfilledBytes: number
  scrubbedBytes: number
  scrubPasses: number
  /** How often an intact replica was found to be corrupt. */
  corruptions: number
}

export type BackfillRequest = {
  readonly id: string
  /** The loglet's placement, with the servers to fetch from. */
  readonly placement: string
  readonly trimmed: number
  /** The positions that the replica should have. */
  readonly wanted: Ranges
  /** The estimated size of a complete replica. */
  readonly bytes: number
  /** Where the chain has ended the loglet. Only then can the replica be created, sealed or moved. */
  readonly end?: number | undefined
  /** The version of that chain. */
  readonly version: number
  /** The id of a log directory that the replica must leave. */
  readonly leave?: string | undefined
}

export type VerifyPage = {
  /** The positions that were found to be corrupt or missing. */
  readonly gaps: Ranges
  readonly next: number
  /** Where the replica's files end. */
  readonly end: number
}

export function absentStatus(id: string): ReplicaStatus {
  const empty = { held: [], tail: 0, missed: 0, sealed: false, trimmed: 0, bytes: 0, version: 0 }
  return { id, condition: 'absent', ...empty, knownTail: 0, servers: 0, dir: '', problem: '' }
}

/** @throws {NativeError} */
export function parseStatus(message: Message): ReplicaStatus {
  return {
    id: stringField(message, 'id'),
    condition: conditions.find(known => known === message.condition) ?? 'failed',
    held: rangesField(message, 'held'),
    tail: countField(message, 'tail'),
    knownTail: message.knownTail === undefined ? 0 : countField(message, 'knownTail'),
    servers: message.servers === undefined ? 0 : countField(message, 'servers'),
    missed: countField(message, 'missed'),
    sealed: message.sealed === true,
    trimmed: countField(message, 'trimmed'),
    bytes: countField(message, 'bytes'),
    version: countField(message, 'version'),
    dir: stringField(message, 'dir'),
    problem: stringField(message, 'problem'),
  }
}

/** @throws {NativeError} */
export function parseBackfillRequest(message: Message): BackfillRequest {
  return {
    id: stringField(message, 'id'),
    placement: stringField(message, 'placement'),
    trimmed: countField(message, 'trimmed'),
    wanted: rangesField(message, 'wanted'),
    bytes: countField(message, 'bytes'),
    end: message.end === undefined ? undefined : countField(message, 'end'),
    version: countField(message, 'version'),
    leave: message.leave === undefined ? undefined : stringField(message, 'leave'),
  }
}

/** @throws {NativeError} */
export function rangesField(message: Message, key: string): Ranges {
  const value = message[key]
  if (isRanges(value)) return value
  throw new NativeError('INVALID_REQUEST', `${key} is not a sorted list of ranges`)
}
