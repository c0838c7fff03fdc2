// Checks that the object stores of a log have everything that its chain refers to, and that the chain is the latest
// (docs/internals/design/log.md). It writes nothing, and reads listings and block headers, but no entries.
//
// Other processes may change the log meanwhile. They delete a loglet only after it has left the chain, and append to
// one only after it has joined. So a finding counts once a second pass, with a chain that was read later, repeats it.

import { setMaxListeners } from 'node:events'
import { sleepUnless } from '../../wire/async/abortable.ts'
import { forEachConcurrentDrained } from '../../wire/async/map-concurrent.ts'
import {
  type Chain,
  type LogletSource,
  lastSegment,
  missingEndOf,
  resumePosition,
  type Segment,
  startOf,
} from '../chain.ts'
import type { CheckpointRecord } from '../checkpoint-record.ts'
import { type Inspection, LogletUnavailableError, type MissingObjects } from '../contract.ts'
import { leafSpecOf } from '../durability.ts'
import type { Clock } from '../ports/ports.ts'
import { type LogletRegistry, segmentIdOf } from '../registry.ts'
import { locationOf } from '../s3/s3-address.ts'
import { extentEnd } from './checkpoint-loglet.ts'
import { hasEntries, segmentIdPattern } from './occupied.ts'

export interface CompletenessOptions {
  readonly readChain: () => Promise<Chain>
  readonly registry: LogletRegistry
  readonly clock: Clock
  /** The position of this process's state, which proves that the log was that long. */
  readonly applied: number
  /** See `VirtualLogOptions.isAlone`. */
  readonly isAlone: boolean
  /** Whether the log has moved to its bucket, so that a segment may have been lost before. Default: it has not. */
  readonly hasMoved?: ((chain: Chain) => boolean) | undefined
  /** Unless something is missing, sealed segments that no replay needs are skipped after this time. */
  readonly timeoutMs?: number | undefined
}

/** In LSNs. `to` is infinite if the end of the open segment is unknown. */
export interface MissingRange extends MissingObjects {
  readonly segment: Segment
}

export interface Completeness {
  readonly chain: Chain
  /** In log order, without the losses that the chain records. */
  readonly missing: readonly MissingRange[]
  /** Segments without objects that may have been lost before the log moved here. They do not prevent a start. */
  readonly absent: readonly MissingRange[]
  /** The end of the last missing range below `Chain.historyEnd`, which counts as trimmed; 0 if there is none. */
  readonly lostHistoryEnd: number
  /** Ids of the loglets that continue the log, but are not in the chain. */
  readonly successors: readonly string[]
  /** The log before this position is trimmed, so only a state can replace it. */
  readonly trimmedTo: number
  /** The position of this process's state or of the newest complete checkpoint, if a replay from 0 is impossible. */
  readonly stateAt: number
  /** Why newer checkpoints are unusable. */
  readonly checkpointProblems: readonly string[]
  readonly unchecked: readonly { readonly segment: Segment; readonly error: Error }[]
}

const concurrentSegmentsMax = 16
const passesMax = 10
/** A store may briefly deny an object that it has. */
export const confirmAfterMs = 200

/** @throws {LogletUnavailableError} if the store of the open segment or the checkpoints fails */
export async function checkCompleteness(options: CompletenessOptions): Promise<Completeness> {
  let previous = ''
  for (let pass = 0; pass < passesMax; pass++) {
    const chain = await options.readChain()
    options.registry.requireProviders(chain)
    const result = await new Pass(options, chain).run()
    const { missing, absent, checkpointProblems } = result
    const findings = [...[...missing, ...absent].map(({ detail }) => detail), ...checkpointProblems]
    if (lacksState(result)) findings.push(`${result.stateAt}`)
    if (findings.length === 0 || findings.join() === previous) return result
    previous = findings.join()
    await options.clock.sleep(confirmAfterMs)
  }
  throw new LogletUnavailableError(
    `the missing objects changed in each of ${passesMax} checks: wait until the copy or restore has finished`,
  )
}

/** Whether a bucket that should hold the whole log has no checkpoint from which it can be replayed. */
export function lacksState({ chain, stateAt, trimmedTo }: Completeness): boolean {
  return chain.location !== undefined && stateAt < Math.max(trimmedTo, missingEndOf(chain))
}

class Pass {
  private readonly options: CompletenessOptions
  private readonly chain: Chain
  /** The newest position that a state has reached. */
  private readonly applied: number
  private readonly missing: MissingRange[] = []
  private readonly absent: MissingRange[] = []
  private readonly checkpointProblems: string[] = []
  private readonly unchecked: Completeness['unchecked'][number][] = []
  private trimmedTo: number
  private lostHistoryEnd = 0

  constructor(options: CompletenessOptions, chain: Chain) {
    this.options = options
    this.chain = chain
    this.applied = Math.max(options.applied, chain.checkpoints?.at(-1)?.applied ?? 0)
    this.trimmedTo = chain.segments.reduce<number>(
      (max, { isTrimmed, end, trimmedTo }) => Math.max(max, (isTrimmed ? end : trimmedTo) ?? 0),
      startOf(chain),
    )
  }

  async run(): Promise<Completeness> {
    const { chain, missing, absent, checkpointProblems, unchecked } = this
    const open = await this.inspect(lastSegment(chain))
    const successors = open === undefined ? [] : await this.findSuccessors(open)
    await this.inspectSealed()
    const stateAt = await this.findState()
    for (const ranges of [missing, absent]) ranges.sort((a, b) => a.from - b.from)
    const { lostHistoryEnd, trimmedTo } = this
    const state = { trimmedTo, stateAt, checkpointProblems }
    return { chain, missing, absent, lostHistoryEnd, successors, ...state, unchecked }
  }

  private async inspect(segment: Segment, signal?: AbortSignal): Promise<Inspection | undefined> {
    const { start, discarded, trimmedTo = start, missing: accepted = [] } = segment
    const end = Math.min(segment.end ?? Infinity, discarded?.from ?? Infinity)
    if (segment.isTrimmed === true || end <= trimmedTo) return undefined
    const written = Math.max(0, (end === Infinity ? this.applied : end) - start)
    const found = await this.options.registry.inspect(segment, written, signal)
    if (found === undefined) return undefined
    if (found.absence === 'unknown' && end <= this.applied && this.predatesMove(segment)) {
      const detail = `segment ${segment.index} (loglet ${segment.id}) has no objects`
      this.absent.push({ segment, from: trimmedTo, to: end, detail })
      this.trimmedTo = Math.max(this.trimmedTo, end)
      return undefined
    }
    if (found.trimPoint > 0) this.trimmedTo = Math.max(this.trimmedTo, start + found.trimPoint)
    for (const { detail, ...local } of found.missing) {
      const [from, to] = [Math.max(trimmedTo, start + local.from), Math.min(end, start + local.to)]
      if (from >= to || accepted.some(range => range.from <= from && to <= range.to)) continue
      if (to > (this.chain.historyEnd ?? 0)) this.missing.push({ segment, from, to, detail })
      else this.lostHistoryEnd = Math.max(this.lostHistoryEnd, to)
      this.trimmedTo = Math.max(this.trimmedTo, this.lostHistoryEnd)
    }
    return found
  }

  /**
   * Whether a standalone broker had the segment before its log moved to this bucket. If it was already lost, the move
   * gave it the bucket's spec but no objects, and it reads as lost.
   */
  private predatesMove(segment: Segment): boolean {
    return (
      this.options.hasMoved?.(this.chain) === true &&
      segment.placement === undefined &&
      locationOf(segment.spec) === this.chain.location
    )
  }

  /** Newest first. A log must be able to start while its tiered storage is down. */
  private async inspectSealed(): Promise<void> {
    const { clock, timeoutMs, registry } = this.options
    const sealed = this.chain.segments.slice(0, -1).filter(({ spec }) => registry.canInspect(spec))
    if (sealed.length === 0) return
    const [timeout, done] = [new AbortController(), new AbortController()]
    // One listener per stripe.
    setMaxListeners(0, timeout.signal)
    if (timeoutMs !== undefined)
      void sleepUnless(clock, timeoutMs, done.signal).then(() => {
        if (this.missing.length === 0)
          timeout.abort(new LogletUnavailableError(`the check took more than ${timeoutMs} ms`))
      })
    const failures = new Map<string, Error>()
    await forEachConcurrentDrained(sealed.reverse(), concurrentSegmentsMax, async segment => {
      const { location } = registry.properties(segment.spec)
      const isReplayed = (segment.end ?? 0) > this.applied
      try {
        if (failures.has(location)) throw failures.get(location)
        await this.inspect(segment, isReplayed ? undefined : timeout.signal)
      } catch (error) {
        if (!(error instanceof LogletUnavailableError)) throw error
        if (isReplayed && this.isPrimary(segment)) throw error
        failures.set(location, error)
        this.unchecked.push({ segment, error })
      }
    }).finally(() => done.abort())
  }

  /** A loglet with a later index and entries was once in the chain, so the metastore has been rolled back. */
  private async findSuccessors(open: Inspection): Promise<readonly string[]> {
    const { registry, isAlone } = this.options
    // A standalone broker recognizes another process's seal (foreign-seal.ts).
    if (isAlone) return []
    // While the segment is open, unknown loglets at its address can only belong to another log.
    const isEnded = open.sealed || this.missing.some(({ to }) => to === Infinity)
    const { notes = [], abandoned = [] } = this.chain
    const segment = lastSegment(this.chain)
    const spec = leafSpecOf(segment.spec)
    const candidates: readonly LogletSource[] = [
      ...notes.filter(note => note.expectedIndex === segment.index && this.isPrimary(note)),
      ...(isEnded ? await registry.list(spec) : []).map(id => ({ id, spec })),
    ]
    const marked = isEnded ? await registry.readSuccessor(segment) : undefined
    const successors = new Set(marked === undefined ? [] : [marked])
    for (const source of candidates) {
      const id = segmentIdOf(source.id)
      const isLater = segmentIdPattern.test(id) && Number.parseInt(id, 10) > segment.index
      if (!isLater || abandoned.includes(id)) continue
      const found = await registry.inspect(source, 0)
      if (found !== undefined && hasEntries(found)) successors.add(id)
    }
    const [first] = successors
    if (first === undefined) return []
    const detail = `the metastore is outdated: it does not list loglet ${first}, which continues the log`
    this.missing.push({ segment, from: segment.start + open.tail, to: Infinity, detail })
    return [...successors]
  }

  /** Whether the loglet is in the store of the open segment. */
  private isPrimary({ spec }: LogletSource): boolean {
    const locate = (text: string): string => this.options.registry.properties(text).location
    return locate(spec) === locate(lastSegment(this.chain).spec)
  }

  private async findState(): Promise<number> {
    const { chain, options } = this
    const own = resumePosition(chain, options.applied) > options.applied ? 0 : options.applied
    const isReplayable = own >= Math.max(this.trimmedTo, missingEndOf(chain))
    if (this.missing.length === 0 && (isReplayable || chain.location === undefined)) return own
    for (const record of (chain.checkpoints ?? []).toReversed()) {
      if (record.applied <= own) break
      const problem = await inspectCheckpoint(options.registry, record)
      if (problem === undefined) return record.applied
      this.checkpointProblems.push(problem)
    }
    return own
  }
}

/** Names the first object that the checkpoint lacks; undefined if it is complete. */
export async function inspectCheckpoint(
  registry: LogletRegistry,
  { loglets, spec, index }: CheckpointRecord,
  signal?: AbortSignal,
): Promise<string | undefined> {
  for (const loglet of loglets) {
    const written = loglet === loglets.at(-1) ? extentEnd(index) : 1
    const found = await registry.inspect({ ...loglet, spec }, written, signal)
    const [missing] = found?.missing ?? []
    if (missing !== undefined) return missing.detail
  }
  return undefined
}
