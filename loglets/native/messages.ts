// The messages between log servers, sequencers and their clients: one verb per step of the Delos paper's NativeLoglet
// protocol.
//
//   verb           request, besides { id, knownTail }                reply
//   log.create     store, options, placement                         state
//   log.store      store, incarnation, at, entries, repair?          status and state
//   log.seal       store                                             state
//   log.tail       store                                             state
//   log.wait       store, known | local (a position), timeoutMs      state, once the tail is past it or on timeout
//                  headOffset?                                       and the cached heads from `known` on
//   log.read       store, from, to, maxBytes, headOffset?            items; with `headOffset`, cut after their heads
//   log.slices     store, slices                                     slices, and the ranges that are `sorted`
//   log.runs       store, slices                                     see run-reads.ts
//   log.sync       store, upTo                                       state, once everything below is synced
//   log.trim       store, before                                     state
//   log.remove     store                                             {}
//   log.sequence   placement                                         {}             to the sequencer's node
//   log.append     incarnation, client, request, settled, entry      position       to the sequencer's node
//                  limit?                                            next, if the positions below `limit` are taken
//   log.committed                                                    knownTail      to the sequencer's node
//
// `log.store` and `log.append` also open streams, whose messages are in stream-messages.ts.
//
// Every message carries `knownTail`, a lower bound on the global tail; receivers keep the maximum. `store` must be the
// id of the server's data directory, or it responds with UNKNOWN_LOGLET, which does not count toward any quorum.

import type { Entry, GapKind, LogItem, Slice, SliceResult } from '../contract.ts'
import { position } from '../contract.ts'
import { type Message, type MessageValue, RemoteError } from '../ports/net.ts'

export const verbs = {
  create: 'log.create',
  store: 'log.store',
  seal: 'log.seal',
  tail: 'log.tail',
  wait: 'log.wait',
  read: 'log.read',
  slices: 'log.slices',
  runs: 'log.runs',
  sync: 'log.sync',
  trim: 'log.trim',
  remove: 'log.remove',
  sequence: 'log.sequence',
  append: 'log.append',
  committed: 'log.committed',
} as const

/** Codes of remote errors. */
export const nativeErrors = {
  /** This server has no such loglet, or a different data directory. */
  unknownLoglet: 'UNKNOWN_LOGLET',
  /** The server is shutting down; it may still have the loglet. */
  closing: 'LOG_SERVER_CLOSING',
  /** The node does not run this sequencer, or no longer does. Nothing was appended. */
  noSequencer: 'NO_SEQUENCER',
  /** The replica was restored from a backup, and counts in no quorum. */
  restored: 'REPLICA_RESTORED',
  sealed: 'LOGLET_SEALED',
  refused: 'LOGLET_REFUSED',
  /** A slice extends past its entry. */
  outOfRange: 'OUT_OF_RANGE',
  /** The log server's process no longer has the entry that a store refers to. */
  unknownReference: 'UNKNOWN_REFERENCE',
} as const

/** An error with a code that reaches the caller of a verb. */
export class NativeError extends Error {
  override readonly name = 'NativeError'
  readonly code: string
  constructor(code: string, message: string) {
    super(message)
    this.code = code
  }
}

/** The server has no replica at all: it was never created there, is lost, or was removed with its segment. */
export function isUnknownLoglet(error: unknown): boolean {
  return error instanceof RemoteError && error.code === nativeErrors.unknownLoglet
}

/** Whether the server is up, but will not count in the loglet's quorums. */
export function isExcluded(error: unknown): boolean {
  return (
    isUnknownLoglet(error) || (error instanceof RemoteError && error.code === nativeErrors.restored)
  )
}

/** The state of one log server's replica. */
export interface ReplicaState {
  /**
   * First position that is not durable here. It implies neither that lower positions are committed nor that this
   * replica has all of them.
   */
  readonly tail: number
  readonly sealed: boolean
  /** Everything below is globally committed. */
  readonly knownTail: number
  readonly trimmed: number
  /** A power failure may have destroyed entries past this replica's tail. Such a replica is sealed. */
  readonly cut: boolean
  /** The replica is sealed, and nothing indicates that its data directory was copied or restored. */
  readonly original?: boolean
  /** The replica is sealed, and has had its `knownTail` from the sequencer since it was opened. */
  readonly following?: boolean
  /**
   * Where the chain has ended the loglet, if a backfill has told this replica. It is sealed then, and its `tail` does
   * not include the backfilled entries.
   */
  readonly end?: number | undefined
}

/**
 * `stored`: durable here. `sealed`: will never be stored. `sealing`: a repair arrived before the seal was durable.
 * `foreign`: the request is from another sequencer. `gap`: an earlier position is missing. `full`: the disk is full.
 */
export type StoreStatus = 'stored' | 'sealed' | 'sealing' | 'foreign' | 'gap' | 'full'

export function parseState(message: Message): ReplicaState {
  return {
    tail: countField(message, 'tail'),
    sealed: message.sealed === true,
    knownTail: countField(message, 'knownTail'),
    trimmed: countField(message, 'trimmed'),
    cut: message.cut === true,
    original: message.original === true,
    following: message.following === true,
    end: message.end === undefined ? undefined : countField(message, 'end'),
  }
}

export function stateMessage({
  tail,
  sealed,
  knownTail,
  trimmed,
  cut,
  original,
  following,
  end,
}: ReplicaState): Message {
  return {
    tail,
    sealed,
    knownTail,
    trimmed,
    ...(cut ? { cut } : {}),
    ...(original ? { original } : {}),
    ...(following ? { following } : {}),
    ...(end === undefined ? {} : { end }),
  }
}

/** A non-negative safe integer. @throws {NativeError} */
export function countField(message: Message, key: string): number {
  const value = message[key]
  if (typeof value === 'number' && Number.isSafeInteger(value) && value >= 0) return value
  throw new NativeError(
    'INVALID_REQUEST',
    `${key} is ${JSON.stringify(value)}, not a non-negative integer`,
  )
}

/** @throws {NativeError} */
export function stringField(message: Message, key: string): string {
  const value = message[key]
  if (typeof value === 'string') return value
  throw new NativeError('INVALID_REQUEST', `${key} is not a string`)
}

/** @throws {NativeError} */
export function listField(message: Message, key: string): readonly MessageValue[] {
  const value = message[key]
  if (Array.isArray(value)) return value as readonly MessageValue[]
  throw new NativeError('INVALID_REQUEST', `${key} is not a list`)
}

/** Entries are lists of byte strings. @throws {NativeError} */
export function parseEntry(value: MessageValue | undefined): Entry {
  if (Array.isArray(value) && value.every(part => part instanceof Uint8Array)) return value
  throw new NativeError('INVALID_REQUEST', 'an entry is not a list of byte strings')
}

const gapKinds: readonly GapKind[] = ['trimmed', 'filler', 'lost']

/** `[position, bytes]` or `[from, to, kind]`. */
export function itemsMessage(items: readonly LogItem[]): readonly MessageValue[] {
  return items.map(item =>
    item.kind === 'entry' ? [item.position, item.bytes] : [item.from, item.to, item.gap],
  )
}

/** Validates that the items are contiguous from `from` and stay below `to`. @throws {NativeError} */
export function parseItems(values: readonly MessageValue[], from: number, to: number): LogItem[] {
  let at = from
  return values.map(value => {
    const [first, second, kind] = Array.isArray(value) ? (value as readonly MessageValue[]) : []
    if (first !== at)
      throw new NativeError('INVALID_REPLY', `an item begins at ${JSON.stringify(first)}`)
    if (second instanceof Uint8Array && at < to)
      return { kind: 'entry', position: position(at++), bytes: second }
    const gap = gapKinds.find(k => k === kind)
    if (gap === undefined || typeof second !== 'number' || second <= at || second > to)
      throw new NativeError('INVALID_REPLY', 'an item is neither an entry nor a gap')
    const item = { kind: 'gap', gap, from: position(at), to: position(second) } as const
    at = second
    return item
  })
}

/** Bytes, or the kind of the gap. */
export function slicesMessage(results: readonly SliceResult[]): readonly MessageValue[] {
  return results.map(result => (result instanceof Uint8Array ? result : result.gap))
}

/** Validates that each slice has the requested length. @throws {NativeError} */
export function parseSlices(
  values: readonly MessageValue[],
  requested: readonly Slice[],
): SliceResult[] {
  return values.map((value, i) => {
    if (value instanceof Uint8Array && value.length === requested[i]?.length) return value
    const gap = gapKinds.find(k => k === value)
    if (gap === undefined)
      throw new NativeError('INVALID_REPLY', 'a slice is neither a gap nor of the requested length')
    return { gap }
  })
}
