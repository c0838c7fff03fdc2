// The chain of segments, the single value in the MetaStore (architecture.md 3, 4.2, invariant 5). Pure and immutable.
//
//   lsn   0           s1           s2
//         |--segment--|--segment---|--last segment, open ...
//
// Segments are contiguous, indexes increase by one, ids are unique, and only the last segment is open. The three
// transitions come from the Delos paper: extend, truncate, modify. Each increments the version, which is also the
// metastore's version.

import { partitionPoint } from '../wire/binary-search.ts'
import {
  type CheckpointRecord,
  isCheckpointRecord,
  keptCheckpoints,
  trimLimitOf,
} from './checkpoint-record.ts'
import { type Lsn, lsn } from './contract.ts'
import { type Notice, parseNotice } from './metastore/notice.ts'
import {
  isMirrorConfig,
  type MirrorConfig,
  type MirrorNotice,
  type Promotion,
} from './mirror-record.ts'

export interface Segment {
  /** Increases by one per reconfiguration; never reused. */
  readonly index: number
  /** Id of the loglet; unique per attempt, never reused. */
  readonly id: string
  readonly start: Lsn
  /** Absent while the segment is open. */
  readonly end?: Lsn
  readonly spec: string
  /** The nodes of each leaf of the loglet; opaque here. Absent for kinds without placement. */
  readonly placement?: readonly string[]
  /** Wall clock, ms since 1970; informational only. */
  readonly createdAt?: number
  /** Why this segment was opened; informational only. */
  readonly reason?: string
  /**
   * Positions that read as gaps even if the loglet has something there: placeholders in a copied segment (see
   * virtual-log/modify.ts), and the end of a segment that was lost in a power failure.
   */
  readonly holes?: readonly Hole[]
  /** In a copied segment, entries with exactly these bytes, in hex, read as fillers (virtual-log/filler-marker.ts). */
  readonly fillerMarker?: string
  /**
   * The whole segment is trimmed although an earlier one is not. All its positions read as trimmed. Its loglet is
   * trimmed too, for the sake of versions that do not know this flag.
   */
  readonly isTrimmed?: true
  /** Earlier positions read as trimmed, whatever the loglet returns: a copied segment has placeholders there. */
  readonly trimmedTo?: Lsn
  /** The segment was rewritten into full blocks. Later copies have full blocks too, so they keep this flag. */
  readonly isMerged?: true
  /** An accepted loss of entries that had taken effect. They read as lost, and a replay must start after them. */
  readonly missing?: readonly LsnRange[]
  /** An accepted loss of the log's end, which reads as one gap. Each segment that it overlaps has the whole range. */
  readonly discarded?: DiscardedRange
}

/** `[from, to)` */
export interface LsnRange {
  readonly from: Lsn
  readonly to: Lsn
}

export interface DiscardedRange extends LsnRange {
  /** The gap is no damage: it comes from a promotion, or from a start with `--assume-loss`. */
  readonly isPromotion?: true
}

/** `[from, to)`: read as a gap. */
export interface Hole {
  readonly gap: 'filler' | 'lost'
  readonly from: Lsn
  readonly to: Lsn
}

/** The stored value may have more fields, which each transition keeps: see chain-annotation.ts. */
export interface Chain {
  /** Metastore version of this value. */
  readonly version: number
  /** Never empty. */
  readonly segments: readonly Segment[]
  /** Number of the last takeover (virtual-log/ownership.ts); absent if there was none. */
  readonly epoch?: number
  /** The checkpoints on a storage backend, oldest first. Absent if the brokers keep them. */
  readonly checkpoints?: readonly CheckpointRecord[]
  /** See virtual-log/chain-notes.ts. Once it is present, even if empty, every process maintains it. */
  readonly notes?: readonly ChainNote[]
  /** The location of the bucket that stores this chain (relocate-chain.ts); absent for other metastores. */
  readonly location?: string
  /** Random, and present if the bucket began as a copy of another, whose history may differ from then on. */
  readonly copyId?: string
  /** Present once a loss was accepted: the loglets that had continued the log, but are not in the chain. */
  readonly abandoned?: readonly string[]
  /** Nodes that get no new replicas: those being decommissioned, and the last ones that were removed. */
  readonly draining?: readonly string[]
  /** The last restore from a backup that each node has recovered from, or has detected. */
  readonly recoveries?: readonly NodeRecovery[]
  /** Present while this log has a mirror. */
  readonly mirror?: MirrorConfig
  readonly mirrorNotices?: readonly MirrorNotice[]
  /** Present while this log is a mirror (mirror/mirror-chain.ts). */
  readonly mirrorOf?: MirrorSource
  /**
   * A mirror with a history window would be trimmed here without it, so neither a promotion nor a read of the present
   * needs an earlier position. It stays after a promotion.
   */
  readonly historyEnd?: Lsn
  readonly promotion?: Promotion
}

export interface NodeRecovery {
  readonly node: string
  /** Random for each restore. */
  readonly id: string
  /** The open segment at that time. The node's replicas up to this index may lack entries that they have acked. */
  readonly index: number
  /** Too few intact nodes were up, so those replicas count anyway. */
  readonly isForced?: true
  /** The position from which acked entries may be lost. */
  readonly lostFrom?: number
  /** The node was not restored. It has entries that the log lost when the disk of another node was rolled back. */
  readonly isWitness?: true
}

export interface MirrorSource {
  /** Equals `Chain.mirror.id` in the primary. */
  readonly id: string
  /** The primary applies only what the mirror has, unless an operator has forced it on (mirror/primary-chain.ts). */
  readonly isSynchronous?: true
  /** Present while the mirror is incomplete: it needs a checkpoint at or after this position. */
  readonly seedingFrom?: Lsn
  /** With `seedingFrom`: the last complete copy, if there was one. Its last segment is empty. */
  readonly previous?: Required<Pick<Chain, 'segments' | 'checkpoints'>>
  /** Its log has begun a timeline, so a promotion can choose how far offsets jump. */
  readonly hasTimelines?: true
  /** Present if the primary runs on copied data directories: the copies that may write to this mirror. */
  readonly directoryCopyIds?: readonly string[]
  /** A promotion has begun. */
  readonly isFenced?: true
  /** Set by a promotion that falls back to `previous`: the primary's log was at least this long. */
  readonly reached?: Lsn
}

/** The fields that identify a loglet's store. */
export interface LogletSource {
  readonly id: string
  readonly spec: string
  readonly placement?: readonly string[]
}

/** A loglet on a storage backend that the chain does not refer to. It is garbage unless it is reserved. */
export interface ChainNote extends LogletSource {
  /** Reserved by this process for a copy or a checkpoint, until the reservation is revoked. */
  readonly owner?: number
  /** Reserved for the successor of this segment, until that segment has one. */
  readonly expectedIndex?: number
}

/** The fields that the caller chooses for a new segment. */
export interface SegmentPlan {
  readonly id: string
  readonly spec: string
  readonly placement?: readonly string[]
  readonly createdAt?: number
  readonly reason?: string
}

/** The stored chain is unusable: it is corrupt, has a newer format, or violates an invariant. */
export class ChainInvalidError extends Error {
  override readonly name: string = 'ChainInvalidError'
  readonly code: string = 'CHAIN_INVALID'
}

/** The metastore holds no chain: the log has moved to another metastore, or has not been imported yet. */
export class LogElsewhereError extends ChainInvalidError {
  override readonly name = 'LogElsewhereError'
  override readonly code = 'LOG_ELSEWHERE'
  readonly notice: Notice

  constructor(notice: Notice) {
    super(
      notice.notice === 'left'
        ? `the log has moved to the metastore ${notice.to}: this one accepts no more writes`
        : `this cluster is waiting for node ${notice.node} to import its log`,
    )
    this.notice = notice
  }
}

/** The chain changed before the transition was applied: reload it and decide again. */
export class ChainConflictError extends Error {
  override readonly name = 'ChainConflictError'
  readonly code = 'CHAIN_CONFLICT'
}

const baseFormat = 1
/** A chain with an accepted loss, which older versions must not open. Format 2 is a notice. */
const lossFormat = 3
/** A chain with a `Segment.fillerMarker`, whose fillers older versions would read as entries. */
const markerFormat = 4
/** A mirror, which older versions would start without fencing its primary. */
const mirrorFormat = 5

/** Positions reserved for an open segment whose content was lost, so that none of its LSNs is reused. */
export const lostSpan = 2 ** 32

/** Only recoveries add more segments (virtual-log/chain-capacity.ts). It bounds the number of open handles. */
export const segmentsMax = 10_000
export const holesMax = 1000

export function firstChain(plan: SegmentPlan): Chain {
  return validate({ version: 1, segments: [{ index: 0, start: lsn(0), ...plan }] })
}

export function lastSegment(chain: Chain): Segment {
  return chain.segments.at(-1) as Segment
}

/** The first position that the chain still has. */
export function startOf(chain: Chain): Lsn {
  return (chain.segments[0] as Segment).start
}

/** Every loglet that the chain refers to, once each. */
export function logletsOf(chain: Chain): readonly LogletSource[] {
  const sources = [chain, chain.mirrorOf?.previous].flatMap(part => [
    ...(part?.segments ?? []),
    ...(part?.checkpoints ?? []).flatMap(({ spec, loglets }) =>
      loglets.map(loglet => ({ ...loglet, spec })),
    ),
  ])
  return [...new Map(sources.map(source => [source.id, source])).values()]
}

/** Whether the position is in the range that a promotion has skipped, which is no damage. */
export function isPromotionGap(chain: Chain, at: number): boolean {
  const { discarded } = segmentAt(chain, lsn(at)) ?? {}
  return discarded?.isPromotion === true && at >= discarded.from
}

/** Clamps a trim to what the chain's checkpoints allow. Without any, the caller is responsible for the state. */
export function clampTrim({ checkpoints }: Chain, before: Lsn): Lsn {
  return checkpoints === undefined ? before : lsn(Math.min(before, trimLimitOf(checkpoints)))
}

/** The hole at the end of a segment where a power failure destroyed acked entries. Every reader sees it as lost. */
export function lostEndOf({ end, holes }: Segment): Hole | undefined {
  const last = holes?.at(-1)
  return last?.gap === 'lost' && last.to === end ? last : undefined
}

/** The end of the last `Segment.missing`; 0 if there is none. */
export function missingEndOf({ segments }: Chain): number {
  return segments.flatMap(({ missing = [] }) => missing).at(-1)?.to ?? 0
}

/** The end of the last accepted loss; 0 if there is none. Other brokers may need a checkpoint after it. */
export function acceptedLossEndOf(chain: Chain): number {
  const discarded = chain.segments.findLast(segment => segment.discarded)
  return Math.max(discarded?.end ?? 0, missingEndOf(chain))
}

/** The position that a state must have, given the accepted losses. A state with discarded entries is unusable. */
export function resumePosition(chain: Chain, applied: number): number {
  const { discarded } = segmentAt(chain, lsn(applied)) ?? {}
  const isDiscarded = discarded !== undefined && applied > discarded.from
  return Math.max(isDiscarded ? discarded.to : applied, missingEndOf(chain))
}

/** Whether the range lies within a hole that is recorded as lost. */
export function isRecordedAsLost(holes: readonly Hole[], { from, to }: Omit<Hole, 'gap'>): boolean {
  return holes.some(hole => hole.gap === 'lost' && hole.from <= from && to <= hole.to)
}

/** The segment that contains `at`; undefined below the chain's start. The last segment is unbounded. */
export function segmentAt(chain: Chain, at: Lsn): Segment | undefined {
  const { segments } = chain
  return segments[partitionPoint(segments, segment => segment.start <= at) - 1]
}

export function segmentByIndex(chain: Chain, index: number): Segment | undefined {
  return chain.segments[index - (chain.segments[0] as Segment).index]
}

/**
 * Ends the open segment `expectedIndex` at `end` and opens its successor there; every reader sees positions at or past
 * `lostFrom` as lost.
 * @throws {ChainConflictError}
 */
export function extend(
  chain: Chain,
  expectedIndex: number,
  end: Lsn,
  plan: SegmentPlan,
  lostFrom: Lsn = end,
): Chain {
  const last = lastSegment(chain)
  if (last.index !== expectedIndex || last.end !== undefined)
    throw new ChainConflictError(
      `segment ${expectedIndex} is not open: the open segment is ${last.index}`,
    )
  const lost: Hole = { gap: 'lost', from: lostFrom, to: end }
  const closed: Segment = { ...last, end, ...(lostFrom < end ? { holes: [lost] } : {}) }
  const opened: Segment = { index: last.index + 1, start: end, ...plan }
  return validate({
    ...chain,
    version: chain.version + 1,
    segments: [...chain.segments.slice(0, -1), closed, opened],
  })
}

/** Drops the sealed segments entirely below `before` and the trim limit. Returns the same chain if there are none. */
export function truncate(chain: Chain, before: Lsn): Chain {
  const limit = clampTrim(chain, before)
  const kept = chain.segments.filter(s => s.end === undefined || s.end > limit)
  if (kept.length === chain.segments.length) return chain
  return validate({ ...chain, version: chain.version + 1, segments: kept })
}

/**
 * Replaces the loglet of the sealed segment `index`, which must still be `expectedId`. Only the first segment can get
 * a new `start`.
 * @throws {ChainConflictError}
 */
export function modify(
  chain: Chain,
  index: number,
  expectedId: string,
  plan: SegmentPlan &
    Partial<Pick<Segment, 'start' | 'isTrimmed' | 'trimmedTo' | 'isMerged' | 'fillerMarker'>> & {
      readonly holes: readonly Hole[]
    },
): Chain {
  const old = segmentByIndex(chain, index)
  if (old === undefined || old.id !== expectedId)
    throw new ChainConflictError(
      `segment ${index} is ${old === undefined ? 'gone' : `served by ${old.id}`}, not by ${expectedId}`,
    )
  if (old.end === undefined)
    throw new ChainConflictError(`segment ${index} is open: only a sealed one can be replaced`)
  const { holes: _h, placement: _p, isTrimmed: _i, trimmedTo: _t, fillerMarker: _f, ...rest } = old
  const { holes, ...target } = plan
  const replaced: Segment = { ...rest, ...target, ...(holes.length > 0 ? { holes } : {}) }
  return validate({
    ...chain,
    version: chain.version + 1,
    segments: chain.segments.map(s => (s.index === index ? replaced : s)),
  })
}

/** Gives sealed segments new placements, by loglet id. @throws {ChainConflictError} */
export function withPlacements(
  chain: Chain,
  placements: ReadonlyMap<string, readonly string[]>,
): Chain {
  const sealed = new Set(chain.segments.slice(0, -1).map(({ id }) => id))
  for (const id of placements.keys())
    if (!sealed.has(id)) throw new ChainConflictError(`loglet ${id} serves no sealed segment`)
  const segments = chain.segments.map(segment => {
    const placement = placements.get(segment.id)
    return placement === undefined ? segment : { ...segment, placement }
  })
  return validate({ ...chain, version: chain.version + 1, segments })
}

/** Records a checkpoint, and drops the oldest beyond those that are kept. @throws {ChainConflictError} */
export function addCheckpoint(chain: Chain, record: CheckpointRecord): Chain {
  const { checkpoints = [] } = chain
  const newest = checkpoints.at(-1)?.applied ?? 0
  if (record.applied < newest)
    throw new ChainConflictError(`there is a newer checkpoint, at position ${newest}`)
  const present = new Set(logletsOf(chain).map(({ id }) => id))
  const dropped = record.loglets.slice(0, -1).find(({ id }) => !present.has(id))
  if (dropped !== undefined) throw new ChainConflictError(`loglet ${dropped.id} was dropped`)
  const kept = [...checkpoints, record].slice(-keptCheckpoints)
  return validate({ ...chain, version: chain.version + 1, checkpoints: kept })
}

/** Drops all checkpoints. @throws {ChainConflictError} if one is past `covered` */
export function dropCheckpoints({ checkpoints = [], ...chain }: Chain, covered: number): Chain {
  if (checkpoints.some(({ applied }) => applied > covered))
    throw new ChainConflictError(`there is a checkpoint past position ${covered}`)
  return validate({ ...chain, version: chain.version + 1 })
}

/** Replaces the earlier recoveries of the same nodes. The version is unchanged. */
export function withRecoveries(chain: Chain, added: readonly NodeRecovery[]): Chain {
  const kept = chain.recoveries?.filter(({ node }) => added.every(each => each.node !== node)) ?? []
  return added.length === 0 ? chain : { ...chain, recoveries: [...kept, ...added] }
}

/** Records a takeover. */
export function withEpoch(chain: Chain, epoch: number): Chain {
  return validate({ ...chain, version: chain.version + 1, epoch })
}

/** Checks every invariant. @throws {ChainInvalidError} naming the invalid segment */
export function validate(chain: Chain): Chain {
  const { version, segments } = chain
  if (!Number.isSafeInteger(version) || version < 1)
    throw new ChainInvalidError(`the chain's version is ${version}, not a positive integer`)
  if (chain.epoch !== undefined && !isCount(chain.epoch))
    throw new ChainInvalidError(`the chain's epoch is ${chain.epoch}, not an integer`)
  if (chain.historyEnd !== undefined && !isCount(chain.historyEnd))
    throw new ChainInvalidError(
      `the chain's history ends at ${chain.historyEnd}, not at a position`,
    )
  if (!isListOf(chain.checkpoints, isCheckpointRecord))
    throw new ChainInvalidError('the chain has an invalid list of checkpoints')
  if (!isListOf(chain.notes, note => typeof note?.id === 'string' && typeof note.spec === 'string'))
    throw new ChainInvalidError('the chain has an invalid list of notes')
  if (!isListOf(chain.draining, node => typeof node === 'string'))
    throw new ChainInvalidError('the chain has an invalid list of draining nodes')
  if (!isListOf(chain.recoveries, each => typeof each?.id === 'string' && isCount(each.index)))
    throw new ChainInvalidError('the chain has an invalid list of recoveries')
  if (!isListOf(chain.abandoned, id => typeof id === 'string'))
    throw new ChainInvalidError('the chain has an invalid list of abandoned loglets')
  if (chain.mirror !== undefined && !isMirrorConfig(chain.mirror))
    throw new ChainInvalidError('the chain has an invalid mirror')
  if (segments.length === 0) throw new ChainInvalidError('the chain has no segment')
  const ids = new Set<string>()
  segments.forEach((segment, i) => {
    const violation = segmentViolation(segment, segments[i - 1], i === segments.length - 1)
    if (violation !== undefined)
      throw new ChainInvalidError(`segment ${segment.index}: ${violation}`)
    if (ids.has(segment.id))
      throw new ChainInvalidError(
        `segment ${segment.index}: loglet ${segment.id} serves two segments`,
      )
    ids.add(segment.id)
  })
  return chain
}

function segmentViolation(
  segment: Segment,
  previous: Segment | undefined,
  last: boolean,
): string | undefined {
  const { index, id, start, end, spec } = segment
  if (!isCount(index)) return 'its index is not a non-negative integer'
  if (typeof id !== 'string' || id.length === 0) return 'it has no id'
  if (typeof spec !== 'string' || spec.length === 0) return 'it has no spec'
  if (!isListOf(segment.placement, text => typeof text === 'string'))
    return 'its placement is not a list of strings'
  if (!isCount(start)) return `its start ${start} is not a position`
  if (last && end !== undefined) return 'it is the last segment but has an end'
  if (!last && end === undefined) return 'it has no end but is not the last segment'
  if (end !== undefined && (!isCount(end) || end < start))
    return `it ends at ${end}, before its start ${start}`
  if (previous !== undefined && index !== previous.index + 1)
    return `it follows segment ${previous.index}`
  if (previous !== undefined && start !== previous.end)
    return `it starts at ${start}, but the previous segment ends at ${previous.end}`
  const { missing, discarded, fillerMarker } = segment
  if (fillerMarker !== undefined && !/^(?:[0-9a-f]{2})+$/.test(fillerMarker)) {
    return 'its filler marker is not hex'
  }
  if (!isListOf(missing, isRange) || (discarded !== undefined && !isRange(discarded)))
    return 'its accepted loss is not a range'
  return holesViolation(segment)
}

function isRange(range: LsnRange | null): boolean {
  return range !== null && isCount(range.from) && isCount(range.to) && range.from < range.to
}

/** An absent list is valid. */
export function isListOf<T>(
  list: readonly T[] | undefined,
  isValid: (item: T | null) => boolean,
): boolean {
  return list === undefined || (Array.isArray(list) && list.every(isValid))
}

function holesViolation({ holes, start, end }: Segment): string | undefined {
  if (holes === undefined) return undefined
  if (!Array.isArray(holes) || holes.length > holesMax) return `it has more than ${holesMax} holes`
  let at: number = start
  for (const hole of holes as readonly Hole[]) {
    if (hole.gap !== 'filler' && hole.gap !== 'lost') return 'a hole has no kind'
    if (!isCount(hole.from) || hole.from < at || !(hole.to > hole.from) || hole.to > (end ?? 0))
      return `its hole from ${hole.from} to ${hole.to} is out of order`
    at = hole.to
  }
  return undefined
}

/** The metastore value: JSON with a format number. Every later version must be able to read it. */
export function encodeChain(chain: Chain): Uint8Array {
  const { version, segments, ...optional } = chain
  const format = lowestFormat(chain)
  return new TextEncoder().encode(JSON.stringify({ format, version, segments, ...optional }))
}

function lowestFormat({ segments, abandoned, mirrorOf }: Chain): number {
  if (mirrorOf !== undefined) return mirrorFormat
  if (segments.some(({ fillerMarker }) => fillerMarker !== undefined)) return markerFormat
  return abandoned === undefined ? baseFormat : lossFormat
}

/** @throws {ChainInvalidError}, {LogElsewhereError} */
export function decodeChain(value: Uint8Array): Chain {
  let parsed: unknown
  try {
    parsed = JSON.parse(new TextDecoder('utf-8', { fatal: true }).decode(value))
  } catch (cause) {
    throw new ChainInvalidError(
      'the chain in the metastore is not JSON: restore it from a backup of the metastore directory',
      { cause },
    )
  }
  const found = parsed as { format?: unknown; segments?: unknown } | null
  if (typeof found !== 'object' || found === null || typeof found.format !== 'number')
    throw new ChainInvalidError('the chain in the metastore has no format number')
  const notice = parseNotice(found)
  if (notice !== undefined) throw new LogElsewhereError(notice)
  if (found.format > mirrorFormat)
    throw new ChainInvalidError(
      `the chain has format ${found.format}, this version reads up to ${mirrorFormat}: upgrade logloom`,
    )
  if (![baseFormat, lossFormat, markerFormat, mirrorFormat].includes(found.format))
    throw new ChainInvalidError(`the chain has the unknown format ${found.format}: upgrade logloom`)
  if (
    !Array.isArray(found.segments) ||
    found.segments.some(s => typeof s !== 'object' || s === null)
  )
    throw new ChainInvalidError('the chain in the metastore has no list of segments')
  const { format: _, ...chain } = found
  return validate(chain as Chain)
}

function isCount(n: unknown): boolean {
  return Number.isSafeInteger(n) && (n as number) >= 0
}
