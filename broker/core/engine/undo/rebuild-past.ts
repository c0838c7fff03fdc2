// Rebuilds the state that the brokers had at a past moment, in a store of its own (docs/internals/design/history.md).
// It loads the newest base before that moment, and replays the entries in between. It skips an unreadable entry only
// for a caller that can verify the result.

import { CachePool } from '../../../../loglets/cache/cache-pool.ts'
import { isPromotionGap, resumePosition } from '../../../../loglets/chain.ts'
import { LogletLostError } from '../../../../loglets/contract.ts'
import { runSliced } from '../../../../wire/async/time-slice.ts'
import { hasCode, type LogloomError } from '../../../../wire/errors.ts'
import { formatIsoSeconds } from '../../../../wire/text/iso-time.ts'
import type { StateApplication } from '../../state/application.ts'
import type { ParsedCommand, ParsedEntry } from '../../state/commands.ts'
import { type Rows, StoredRows } from '../../state/rows/rows.ts'
import { StateHash } from '../../state/state-hash.ts'
import { StateMachine } from '../../state/state-machine.ts'
import type { StateStore } from '../../state/store/store.ts'
import type { PastTarget } from '../../state/undo/commands.ts'
import { entryTime, type Moment } from '../../state/undo/undo-machine.ts'
import type { PastBase } from './past-bases.ts'
import { type PastItem, type PastLog, readPast, unavailable } from './past-log.ts'

export type { PastTarget }

/** Watches what happens after the target. It must not change the state. */
export interface Follower {
  /** Called at the target. `rows` are the follower's own, in the scratch store. */
  begin(machine: StateMachine, rows: Rows): void
  /** Called for the target's command, and for each later one. */
  beforeCommand?(command: ParsedCommand): void
  /** Whether the replay may end before the tail. */
  isDone(): boolean
}

export interface RebuildOptions {
  readonly log: PastLog
  /** The log is readable below this position. */
  readonly tail: number
  /** Newest first. */
  readonly bases: readonly PastBase[]
  /** Its content is replaced. */
  readonly store: StateStore
  readonly applications: readonly StateApplication[] | undefined
  /** Corrects a time that was taken at a position, with what is known about the clocks today. */
  readonly correctTime: (time: number, position: number) => number
  /** Called between entries. It may throw. */
  readonly onProgress?: (machine: StateMachine) => void
  /** With a follower, the replay continues after the target, and its machine has that later state. */
  /** Called after each entry, and may pause the replay. */
  readonly pace?: () => Promise<void> | undefined
  readonly follower?: Follower | undefined
  /** If it is given, the replay skips unreadable entries, and its state may be wrong. */
  readonly onUnreadable?: ((position: number) => void) | undefined
  readonly signal: AbortSignal
}

export interface PastState {
  /** All its changes are in the store. If the moment is inside an entry, it has applied the rest without an effect. */
  readonly machine: StateMachine
  readonly moment: Readonly<Moment>
}

/** The last loss that a replay has passed, and the first entry after it. */
interface SkippedLoss {
  readonly from: number
  resumed?: { readonly position: number; readonly time: number }
}

/** The changes of this much log are committed together. */
const commitBytes = 16 << 20
const commitEntries = 2000
/** No application has this prefix. */
const followerPrefix = 127

/** @throws HISTORY_UNAVAILABLE, and like a read of the log */
export async function rebuildPast(options: RebuildOptions, target: PastTarget): Promise<PastState> {
  const { log, bases, store, applications, signal } = options
  let failure: LogloomError | undefined
  for (const base of bases) {
    if (isAfter(target, { position: base.position, index: -1, time: base.time ?? 0 })) continue
    await store.clear()
    try {
      await base.load(store, signal)
    } catch (error) {
      if (error instanceof LogletLostError) failure ??= unavailable(error.message)
      else if (hasCode(error, ['HISTORY_UNAVAILABLE'])) failure ??= error
      else throw error
      continue
    }
    // It serves no reads of an application's rows, so it needs no caches.
    const machine = new StateMachine(store, applications, new CachePool(0))
    const time = options.correctTime(latestTime(machine), machine.applied - 1)
    // A state that has applied discarded entries belongs to another history.
    const isDiscarded = resumePosition(log.chain, machine.applied) > machine.applied
    const moment = { position: machine.applied, index: 0, time }
    if (isDiscarded || isAfter(target, { ...moment, index: -1 })) continue
    return replay(options, target, { machine, moment })
  }
  throw failure ?? unavailable(`the log no longer has the state of ${describeTarget(target)}`)
}

export function describeTarget(target: PastTarget): string {
  return 'time' in target ? formatIsoSeconds(target.time) : `position ${target.position}`
}

/** Whether the command at `moment` is excluded. */
function isAfter(target: PastTarget, moment: Moment): boolean {
  if ('time' in target) return moment.time > target.time
  const { position, index } = moment
  return position > target.position || (position === target.position && index >= target.index)
}

function latestTime({ sessions, logTime }: StateMachine): number {
  const times = [...sessions.live.values()].map(({ stamp }) => entryTime(stamp, logTime))
  return Math.max(logTime, ...times)
}

async function replay(
  options: RebuildOptions,
  target: PastTarget,
  { machine, moment: start }: PastState,
): Promise<PastState> {
  const { log, tail, store, correctTime, onProgress, follower, pace, signal } = options
  const isBounded = 'position' in target && follower === undefined
  const end = isBounded ? Math.min(tail, target.position + Math.sign(target.index)) : tail
  const rows = new StoredRows(store, followerPrefix, new StateHash())
  const gaps = new UnreadableGaps(machine, options.onUnreadable)
  let { time } = start
  let stop: Moment | undefined
  machine.isExcluded = (at, command) => {
    if (stop === undefined) {
      const moment = { ...at, time: correctTime(at.time, at.position) }
      if (!isAfter(target, moment)) {
        time = moment.time
        return false
      }
      stop = moment
      follower?.begin(machine, rows)
    }
    follower?.beforeCommand?.(command)
    return follower === undefined
  }
  let loss: SkippedLoss | undefined = findLoss(machine)
  let committed = { bytes: machine.meter.total, entries: machine.entryCount }
  for await (const item of readPast(log, machine.applied, end, signal)) {
    const isBeforeTarget = stop === undefined
    applyItem(log, machine, item, gaps)
    if (isBeforeTarget) loss = findLoss(machine) ?? loss
    if (loss !== undefined && item.kind === 'entry')
      loss.resumed ??= { position: item.lsn, time: correctTime(latestTime(machine), item.lsn) }
    // Only the state at the tail can be verified.
    if (stop !== undefined && (follower === undefined || (!gaps.hasSkipped && follower.isDone())))
      break
    onProgress?.(machine)
    await pace?.()
    const [bytes, entries] = [machine.meter.total, machine.entryCount]
    if (bytes - committed.bytes < commitBytes && entries - committed.entries < commitEntries)
      continue
    await commit(machine, rows, store)
    committed = { bytes, entries }
  }
  if (loss !== undefined) checkOutsideLoss(target, loss, machine)
  if (stop === undefined) follower?.begin(machine, rows)
  await commit(machine, rows, store)
  const { position = machine.applied, index = 0 } = stop ?? {}
  return { machine, moment: { position, index, time: 'time' in target ? target.time : time } }
}

/** Skips unreadable entries. Each session then continues with its next readable one. */
class UnreadableGaps {
  hasSkipped = false
  private readonly machine: StateMachine
  private readonly onUnreadable: RebuildOptions['onUnreadable']
  private readonly interrupted = new Set<number>()

  constructor(machine: StateMachine, onUnreadable: RebuildOptions['onUnreadable']) {
    this.machine = machine
    this.onUnreadable = onUnreadable
  }

  /** @returns false if the caller does not accept gaps */
  skip(from: number, to: number): boolean {
    if (this.onUnreadable === undefined) return false
    this.onUnreadable(from)
    this.hasSkipped = true
    this.machine.skip(from, to)
    for (const id of this.machine.sessions.live.keys()) this.interrupted.add(id)
    return true
  }

  beforeEntry({ header }: ParsedEntry): void {
    if (!this.interrupted.delete(header.session)) return
    const session = this.machine.sessions.live.get(header.session)
    if (session !== undefined) session.next = Math.max(session.next, header.sequence)
  }
}

function findLoss({ history }: StateMachine): SkippedLoss | undefined {
  const [first] = history.pendingLosses
  return first && { from: first.from }
}

/** The state after a loss lacks what the lost entries had written by the target. */
function checkOutsideLoss(
  target: PastTarget,
  { from, resumed }: SkippedLoss,
  machine: StateMachine,
): void {
  const { position = machine.applied, time = Infinity } = resumed ?? {}
  if ('time' in target ? target.time >= time : target.position >= position) return
  throw unavailable(
    `the log has lost the entries of ${describeTarget(target)}, from position ${from} on`,
    `choose a later moment, or position ${from}, which is the last one before the loss`,
  )
}

/** Only the losses that each broker has applied as such can be replayed. Any other entry may have had an effect. */
function applyItem(
  log: PastLog,
  machine: StateMachine,
  item: PastItem,
  gaps: UnreadableGaps,
): void {
  if (item.kind === 'entry') {
    gaps.beforeEntry(item.entry)
    machine.apply(item.lsn, item.entry)
  } else if (item.gap === 'filler') machine.skip(item.from, item.to)
  else if (item.gap === 'lost' && item.accepted === 'discarded')
    machine.discard(item.from, item.to, isPromotionGap(log.chain, item.from))
  else if (item.gap === 'lost' && item.isAgreed === true) machine.lose(item.from, item.to, true)
  else if (item.gap !== 'lost' || !gaps.skip(item.from, item.to))
    throw unavailable(`the log positions from ${item.from} to ${item.to} are ${item.gap}`)
}

async function commit(machine: StateMachine, rows: StoredRows, store: StateStore): Promise<void> {
  const encoding = await runSliced(machine.gatherChanges(), 'background')
  const changes = await runSliced(encoding, 'background')
  const [ops, own] = [[...changes.ops], rows.takeChanges()]
  await runSliced(own.encode(ops), 'background')
  await store.commit(ops)
  changes.done()
  own.done()
}
