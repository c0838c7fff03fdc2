// The Loglet contract, the interface between the log and its storage (architecture.md 4.1; "Virtual Consensus in
// Delos", OSDI 2020, figure 2).
//
// A loglet is one ordered store with a fixed configuration. This file states everything that a provider must guarantee,
// and `loglets/conformance` tests it. Implementations do not repeat it.
//
//   position   0        trim point            tail
//              |--trimmed--|----readable-------|----unwritten--->
//
// Positions are dense from 0. `tail` is the first unwritten position. Ranges are half-open `[from, to)`.

import type { Allocate } from './ports/ports.ts'
/** A position inside one loglet: a non-negative safe integer. */
export type Position = number & { readonly __brand: 'Position' }

/**
 * Log sequence number: a position in the VirtualLog, dense from 0. Only `virtual-log/segment.ts` converts between `Lsn`
 * and `Position`.
 */
export type Lsn = number & { readonly __brand: 'Lsn' }

export const position = (n: number): Position => n as Position
export const lsn = (n: number): Lsn => n as Lsn

/**
 * An entry to append: the concatenation of the buffers, which are not copied. The loglet owns the buffers until the
 * append has settled, and the caller MUST NOT change them before that. An empty entry (0 bytes in total) is reserved as
 * filler and MUST be refused by `append`.
 */
export type Entry = readonly Uint8Array[]

/** What `appendBelow` stores in the positions that it skips. A striped loglet reads it as a filler. */
export const padding: Entry = [Uint8Array.of(0)]

export interface TailState {
  /** First unwritten position. Every position below it meets the loglet's durability guarantee. */
  readonly tail: Position
  /** Never becomes false again. */
  readonly sealed: boolean
  /**
   * Set only for a sealed loglet that lost its last entries, for example when a power failure destroyed entries that
   * were acked but not synced. The tail is past every position that was ever acked. Everything from here to the tail
   * counts as `lost`, even if some of it can still be read.
   */
  readonly lostFrom?: Position
}

/** Gets a committed tail. It MUST NOT throw. */
export type TailListener = (tail: Position) => void

/**
 * Why a range cannot be read. `filler`: padding without content; `trimmed`: removed on request; `lost`: written, but no
 * longer readable.
 */
export type GapKind = 'trimmed' | 'filler' | 'lost'

export interface EntryItem {
  readonly kind: 'entry'
  readonly position: Position
  /** The whole entry in one buffer, which the reader owns. */
  readonly bytes: Uint8Array
}

export interface GapItem {
  readonly kind: 'gap'
  readonly gap: GapKind
  /** `[from, to)`, never empty. */
  readonly from: Position
  readonly to: Position
}

export type LogItem = EntryItem | GapItem

/** A piece of one entry: `length` bytes from byte `start` of the entry at `position`. */
export interface Slice {
  readonly position: Position
  readonly start: number
  readonly length: number
}

/** The bytes of a slice, or the reason why they cannot be read. */
export type SliceResult = Uint8Array | { readonly gap: GapKind; readonly detail?: string }

/** Slices with the keys of their pieces (pieces.ts). Each takes four numbers: key, position, start and length. */
export type SliceTable = Float64Array

/** The result of `readRuns`. */
export interface Runs {
  /** It may have other bytes between the slices. The caller owns it. */
  readonly bytes: Uint8Array
  /** Where each slice starts in `bytes`; -1 if it was not found. */
  readonly offsets: Int32Array
}

/** The reads of a loglet that stores the pieces with the same key together, as runs. */
export interface RunReads {
  /**
   * The runs are in blocks, which cost little more to fetch whole than in parts. A reader SHOULD then proceed in log
   * order, with one call for all its keys in a block, whose end is the result of `sortedEnd`.
   */
  readonly isByBlock: boolean

  /**
   * A position up to which those from `at` on are believed to be in runs, preferably the end of their file; `at` if
   * that one is not. It is only a hint, and does no I/O.
   */
  sortedEnd(at: Position): Position

  /**
   * Reads slices that each end where a piece with their key ends, which costs little if those of a key are adjacent
   * and ascending. The bytes are verified. It MAY omit any slice, such as an unsorted, corrupt or trimmed one: the
   * caller then uses `readSlices`, which finds the reason. The result MAY be in memory from `allocate`, which the
   * loglet MUST NOT use once the call has settled.
   */
  readRuns(slices: SliceTable, signal?: AbortSignal, allocate?: Allocate): Promise<Runs>
}

/** The result of a conditional append that had no effect. */
export interface Conflict {
  /** The first position that is not taken. Those below it will commit, unless the loglet fails or is sealed first. */
  readonly next: Position
}

/** Which processes can reach the store. A spec that some log members cannot reach is rejected before any seal. */
export type Scope = 'process' | 'node' | 'cluster'

export interface Loglet {
  /** The name used in specs and as a metric label, e.g. `file`. */
  readonly kind: string
  /**
   * Bytes that must be in flight to saturate the loglet. A bulk copy keeps at least this many in flight, and a broker
   * may exceed its limit on concurrent appends up to this many.
   */
  readonly copyBytes?: number
  /** Entries that are appended in the same tick are stored together, in blocks of up to this size. Default 0. */
  readonly blockBytes?: number
  /** Number of stores that take appends in rotation; a writer must keep all of them busy. Default 1. */
  readonly stripeCount?: number
  /** With `appendBelow`: the number of consecutive positions that `striped` puts here. Never changes. Default 1. */
  readonly stripeUnit?: number
  /** With `appendBelow`: the positions below are taken. Defined only while this process sees each append early. */
  readonly assignedTail?: number | undefined
  /** With `appendBelow`: this process orders the appends, so that its own need no request. Default false. */
  readonly isSequencer?: boolean
  /** Absent if the loglet stores no runs. */
  readonly runs?: RunReads | undefined

  /**
   * Orders and stores one entry. Resolves with its position once the entry **and every earlier position** meet the
   * loglet's durability guarantee. Pipelined calls on one handle are acked in position order. They get increasing
   * positions, unless another handle appends meanwhile.
   *
   * An append has three outcomes: committed (resolves), refused, unknown. A rejection is a {@link LogletError} whose
   * `outcome` says which: `refused` had no effect and never takes effect later; anything else is `unknown`. A seal that
   * overtakes an append in flight makes it unknown. MUST refuse an empty entry and one above `entryBytesMax` with
   * LOGLET_REFUSED.
   */
  append(entry: Entry): Promise<Position>

  /**
   * A conditional `append`, for loglets with several writers: if all positions below `limit` are taken, it SHOULD have
   * no effect and resolve with a {@link Conflict}, without waiting for those positions to commit. It MAY append anyway.
   *
   * `endsUnit` is only passed with a `stripeUnit` above 1, and `limit` may then be infinite. The entry MUST get the
   * last position of the first unit that has one free, and the free positions before it MUST get {@link padding}.
   */
  appendBelow?(entry: Entry, limit: Position, endsUnit?: boolean): Promise<Position | Conflict>

  /** Like `append`, but it MUST be refused as `out-of-order` unless the entry gets position `at`. */
  appendOnlyAt?(entry: Entry, at: Position): Promise<Position>

  /** Linearizable with appends: the tail is past every position acked before the call. Never decreases or unseals. */
  checkTail(signal?: AbortSignal): Promise<TailState>

  /**
   * Reads `[from, to)` in order, up to about `maxBytes`, but always at least one item when `from < to`. `to` MUST NOT
   * exceed a committed tail that the caller has observed. Items are contiguous, and the first starts at `from`.
   */
  readNext(
    from: Position,
    to: Position,
    maxBytes: number,
    signal?: AbortSignal,
  ): Promise<readonly LogItem[]>

  /**
   * Like `readNext`, but an entry with a head (`entry-head.ts`) at byte `offset` MAY be cut at the end of that head.
   * Other entries are returned whole. Optional: it saves bandwidth if the entries are on other machines.
   */
  readHeads?(
    from: Position,
    to: Position,
    maxBytes: number,
    offset: number,
    signal?: AbortSignal,
  ): Promise<readonly LogItem[]>

  /**
   * The entry at a committed position, whole or cut as by `readHeads`, if it is in memory; `filler` for such a gap.
   * Optional: it lets a reader at the tail avoid a promise for each entry.
   */
  peekHead?(at: Position, offset: number): Uint8Array | 'filler' | undefined

  /**
   * Reads parts of entries; results are in the order of `slices`, and may be views of one buffer. A slice outside its
   * entry is a RangeError. A call may have tens of thousands of small slices, in any order, so a loglet SHOULD coalesce
   * neighbors and read each stored value once.
   */
  readSlices(slices: readonly Slice[], signal?: AbortSignal): Promise<readonly SliceResult[]>

  /**
   * Resolves when the known tail is greater than `beyond`, or when the loglet is known to be sealed. This is a hint for
   * readers and may lag: it never exceeds the committed tail, and its `sealed` is provisional, because only the chain
   * decides where a segment ends. Rejects with the signal's reason when aborted.
   */
  waitTail(beyond: Position, signal?: AbortSignal): Promise<TailState>

  /**
   * Like repeated calls of `waitTail`, without a promise for each: calls `listener` with the known tail, now and
   * whenever it advances, but never with that of a sealed loglet. Resolves when the loglet is known to be sealed.
   */
  followTail?(listener: TailListener, signal: AbortSignal): Promise<TailState>

  /** Drops `[0, before)`, clamped to the tail. Idempotent and monotonic. Returns the current trim point. */
  prefixTrim(before: Position): Promise<Position>

  /**
   * Irreversible and idempotent. Once resolved, no append that starts later can succeed; the seal is as durable as the
   * entries. Appends in flight are drained: each is settled before `checkTail` reports the seal, and none is acked at
   * or past the tail of the first `{ tail, sealed: true }` result.
   */
  seal(): Promise<void>

  /** The number of untrimmed blocks, each of which takes a request to read. Absent or 0 without `blockBytes`. */
  countBlocks?(): Promise<number>

  /** Makes everything that was acked before the call durable. Absent if every acked entry is durable already. */
  sync?(): Promise<void>

  /** Releases everything; idempotent. Appends in flight settle; later calls reject with LOGLET_CLOSED. */
  close(): Promise<void>
}

/** A loglet's configuration as the chain stores it: one leaf of a `SPEC` (architecture.md 4.4). */
export interface LogletParams {
  readonly kind: string
  /** `key=value` pairs of the spec; `validate` MUST reject unknown keys. */
  readonly options: Readonly<Record<string, string>>
  /** What follows `KIND://` in the spec, for providers that are {@link LogletProvider.addressed}. */
  readonly address?: string
  /** The result of {@link LogletProvider.place}, stored in the chain. Absent for kinds without placement. */
  readonly placement?: string
  /** For `open`: reads MUST come from the store, because the caller verifies it. */
  readonly isUncached?: boolean
}

/**
 * Which leaf of a spec to place, out of how many. `servers` is the option of that name on `striped`, or `rotating` for
 * `striped:auto`, where leaf `i` starts at the provider's `i`-th disk or server.
 */
export interface PlaceRequest {
  readonly leaf: number
  readonly leaves: number
  readonly servers: 'shared' | 'disjoint' | 'rotating'
  /** The preferred node for the first sequencer. Default: this one. */
  readonly sequencer?: string | undefined
  /**
   * The index of the segment that the loglet opens, if the leaves are its stripes. They MAY then have a `stripeUnit`.
   * A copy needs a position for each entry, and no padding.
   */
  readonly stripeOf?: number | undefined
}

/** Positions `[from, to)` that were written, but whose objects are not in the store. */
export interface MissingObjects {
  readonly from: number
  /** Infinite if nothing after `from` can be read. */
  readonly to: number
  /** Names the objects. */
  readonly detail: string
}

/** The entries of one object, from the position `first` on. */
export interface StoredBlock {
  readonly first: number
  readonly entries: readonly Uint8Array[]
}

/** What a store holds of a loglet. */
export interface Inspection {
  readonly trimPoint: number
  /** The tail that a reader would find. */
  readonly tail: number
  readonly sealed: boolean
  readonly missing: readonly MissingObjects[]
  /** `deleted`: it was removed on purpose. `unknown`: the store has nothing of it. */
  readonly absence?: 'deleted' | 'unknown' | undefined
  /** Some stripes are absent and the others are empty, as during the loglet's creation. */
  readonly mayBeUnfinished?: boolean
}

/** What a provider declares about a loglet. The broker decides by these, never by the kind. */
export interface LogletProperties {
  /** The durability guarantee for operators: a sentence without the final period. */
  readonly durability?: string
  /** How long an acked entry may stay unsynced; `Infinity` without a bound. Default 0: acks wait for the sync. */
  readonly unsyncedMs?: number | undefined
  /** The replication factor. Default 1, or unknown for an addressed kind. */
  readonly replicas?: number | undefined
  /** The store's own stripes; `auto` if it chooses them, and then has one inside `striped`. Default 1. */
  readonly stripes?: number | 'auto'
  /** Requests are billed, so brokers avoid heartbeats and merge small blocks. Default false. */
  readonly metered?: boolean
  /** The storage backend holds too little for checkpoints. Default false. */
  readonly lowCapacity?: boolean
  /** Equal for all addresses of this kind that share their loglet ids. Default: the address. */
  readonly location?: string
  /** The feature level that the cluster must have reached before it uses the spec. */
  readonly featureLevel?: number
}

/**
 * The additional methods of a provider whose store can lose single objects, such as a bucket. They detect such a loss,
 * and let the log continue after it. Other providers omit them all, and the rest have no use without `inspect`.
 */
export interface InspectableProvider {
  /**
   * Looks for missing objects, given that the positions below `written` were committed. MUST NOT write, use a cache, or
   * report what crashes and concurrent calls can leave.
   */
  inspect(
    id: string,
    params: LogletParams,
    written: number,
    signal?: AbortSignal,
  ): Promise<Inspection>
  /** Records next to a sealed loglet that the chain continues with a loglet in another store. */
  markSuccessor(id: string, params: LogletParams, successor: string): Promise<void>
  /** The id that `markSuccessor` has recorded, if any. MUST NOT write. */
  readSuccessor(id: string, params: LogletParams): Promise<string | undefined>
  /** The last intact, ungrouped block with entries, even if it was not committed. MUST NOT write. */
  readLastBlock(id: string, params: LogletParams): Promise<StoredBlock | undefined>
  /** Stops the writers of a loglet that cannot be sealed because objects are missing. */
  fence(id: string, params: LogletParams): Promise<void>
}

/** Creates and opens the loglets of one kind. Constructors do no I/O. */
export interface LogletProvider extends Partial<InspectableProvider> {
  readonly kind: string
  readonly scope: Scope
  /** True when a restart of the process loses the content. */
  readonly volatile: boolean
  /** True for an external storage backend, whose spec includes an address: `KIND://ADDRESS`. Default false. */
  readonly addressed?: boolean
  /** Called before anything is created or sealed. @throws {LogletSpecError} on unknown or invalid options */
  validate(params: LogletParams): void
  /** Does no I/O. `params` may lack the placement. @throws {LogletSpecError} as `validate` does */
  properties?(params: LogletParams): LogletProperties
  /**
   * Checks that this process can use the storage backend: it is reachable, accepts this process's credentials, and
   * supports the operations that a loglet needs. Called on every member before anything is created or sealed. Absent
   * for kinds without a backend.
   * @throws {LogletUnavailableError} with the remedy
   */
  prove?(params: LogletParams): Promise<void>
  /**
   * Ids of the loglets at the address, so that a new log can reject an address that another log uses. The list may be
   * incomplete if there are thousands, and may include unrelated names. Absent for kinds without an address.
   */
  list?(params: LogletParams): Promise<readonly string[]>
  /**
   * Chooses the nodes for a new loglet among those that are up. The chain stores the result as an opaque string, which
   * is later passed to `create`, `open` and `remove`; if it is empty for all leaves, nothing is stored. Absent for
   * kinds without placement.
   * @throws {LogletError} when too few nodes are available
   */
  place?(params: LogletParams, request: PlaceRequest): string
  /**
   * How many disks or servers are usable now, which is the stripe count of a new `striped:auto` loglet. Needs `place`.
   * Absent for kinds that do not support `striped:auto`.
   */
  width?(params: LogletParams): number
  /** Durably creates the store of a new loglet and opens it. Fails with LOGLET_EXISTS if the id already exists. */
  create(id: string, params: LogletParams): Promise<Loglet>
  /** Opens an existing loglet. **Missing storage never opens as empty**: @throws {LogletLostError} */
  open(id: string, params: LogletParams): Promise<Loglet>
  /** Deletes the store of a loglet that is no longer in a chain. Idempotent. */
  remove(id: string, params: LogletParams): Promise<void>
}

export type AppendOutcome = 'refused' | 'unknown'

/** Base class of this layer's errors. `outcome` matters for appends: a `refused` append had no effect. */
export abstract class LogletError extends Error {
  abstract readonly code: string
  readonly outcome: AppendOutcome

  constructor(message: string, outcome: AppendOutcome, cause?: unknown) {
    super(message, cause === undefined ? undefined : { cause })
    this.name = new.target.name
    this.outcome = outcome
  }

  /** A provider may import another copy of this package, whose errors are recognized by their code. */
  static override [Symbol.hasInstance](value: unknown): boolean {
    if (!(value instanceof Error && 'outcome' in value && 'code' in value)) return false
    // biome-ignore lint/complexity/noThisInStatic: the subclass after `instanceof`
    const { prototype } = this
    const inherits = (base: object): boolean => Object.prototype.isPrototypeOf.call(base, value)
    if (inherits(LogletError.prototype)) return inherits(prototype)
    const code = String(value.code)
    if (prototype === LogletError.prototype) return code.startsWith('LOGLET_')
    return prototype === errorClasses[code]?.prototype
  }
}

/** The loglet accepts no more appends. `refused` only if this append never started; otherwise `unknown`. */
export class LogletSealedError extends LogletError {
  readonly code = 'LOGLET_SEALED'
}

/** `out-of-order`: a replica or `appendOnlyAt` received a position that is not the next one. */
export type RefusalReason = 'empty' | 'too-large' | 'no-space' | 'backlog' | 'out-of-order'

/** This append was refused (too large, empty, disk full); others may succeed. Always `refused`. */
export class LogletRefusedError extends LogletError {
  readonly code = 'LOGLET_REFUSED'
  readonly reason: RefusalReason
  constructor(reason: RefusalReason, message: string, cause?: unknown) {
    super(message, 'refused', cause)
    this.reason = reason
  }
}

/** Storage failed (for example fsync). The loglet is unusable in this process, which must stop. Outcome `unknown`. */
export class LogletFailedError extends LogletError {
  readonly code = 'LOGLET_FAILED'
}

/** Too few of the loglet's members respond, or its disk cannot be used. A retry or a reconfiguration may help. */
export class LogletUnavailableError extends LogletError {
  readonly code = 'LOGLET_UNAVAILABLE'
  constructor(message: string, cause?: unknown, outcome: AppendOutcome = 'unknown') {
    super(message, outcome, cause)
  }
}

/** The store that the chain refers to does not exist, or its tail is lost. */
export class LogletLostError extends LogletError {
  readonly code = 'LOGLET_LOST'
}

/** Used after `close`. */
export class LogletClosedError extends LogletError {
  readonly code = 'LOGLET_CLOSED'
}

/** `create` was called with an id that exists. */
export class LogletExistsError extends LogletError {
  readonly code = 'LOGLET_EXISTS'
}

/** An invalid spec, option or value. The message names the value and the remedy. Nothing has been changed. */
export class LogletSpecError extends LogletError {
  readonly code = 'LOGLET_SPEC'
  constructor(message: string) {
    super(message, 'refused')
  }
}

const errorClasses: Readonly<Record<string, { readonly prototype: LogletError }>> = {
  LOGLET_SEALED: LogletSealedError,
  LOGLET_REFUSED: LogletRefusedError,
  LOGLET_FAILED: LogletFailedError,
  LOGLET_UNAVAILABLE: LogletUnavailableError,
  LOGLET_LOST: LogletLostError,
  LOGLET_CLOSED: LogletClosedError,
  LOGLET_EXISTS: LogletExistsError,
  LOGLET_SPEC: LogletSpecError,
}

/** Largest entry that a loglet accepts, in bytes. The broker's own entries stay below it. */
export const entryBytesMax = 16 * 1024 * 1024
