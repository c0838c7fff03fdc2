// Rebuilds the state that the brokers had at a past moment, in a store of its own (docs/internals/design/history.md).
// It loads the newest base before that moment, and replays the entries in between. It never skips what it cannot read.

import { CachePool } from '../../../../loglets/cache/cache-pool.ts'
import { isPromotionGap, resumePosition } from '../../../../loglets/chain.ts'
import { LogletLostError } from '../../../../loglets/contract.ts'
import { runSliced } from '../../../../wire/async/time-slice.ts'
import { hasCode, type LogloomError } from '../../../../wire/errors.ts'
import { formatIsoSeconds } from '../../../../wire/text/iso-time.ts'
import type { StateApplication } from '../../state/application.ts'
import { StateMachine } from '../../state/state-machine.ts'
import type { StateStore } from '../../state/store/store.ts'
import { entryTime, type Moment } from '../../state/undo/undo-machine.ts'
import type { PastBase } from './past-bases.ts'
import { type PastItem, type PastLog, readPast, unavailable } from './past-log.ts'

/** The state after all commands up to a time, or before a command. An `index` of 0 is a position's first command. */
export type PastTarget = { readonly time: number } | Pick<Moment, 'position' | 'index'>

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
  { log, tail, store, correctTime, onProgress, signal }: RebuildOptions,
  target: PastTarget,
  { machine, moment: start }: PastState,
): Promise<PastState> {
  const end = 'time' in target ? tail : Math.min(tail, target.position + Math.sign(target.index))
  let { time } = start
  let stop: Moment | undefined
  machine.isExcluded = at => {
    const moment = { ...at, time: correctTime(at.time, at.position) }
    if (isAfter(target, moment)) stop ??= moment
    if (stop === undefined) time = moment.time
    return stop !== undefined
  }
  let loss: SkippedLoss | undefined = findLoss(machine)
  let committed = { bytes: machine.meter.total, entries: machine.entryCount }
  for await (const item of readPast(log, machine.applied, end, signal)) {
    applyItem(log, machine, item)
    loss = findLoss(machine) ?? loss
    if (loss !== undefined && item.kind === 'entry')
      loss.resumed ??= { position: item.lsn, time: correctTime(latestTime(machine), item.lsn) }
    if (stop !== undefined) break
    onProgress?.(machine)
    const [bytes, entries] = [machine.meter.total, machine.entryCount]
    if (bytes - committed.bytes < commitBytes && entries - committed.entries < commitEntries)
      continue
    await commit(machine, store)
    committed = { bytes, entries }
  }
  if (loss !== undefined) checkOutsideLoss(target, loss, machine)
  await commit(machine, store)
  const { position = machine.applied, index = 0 } = stop ?? {}
  return { machine, moment: { position, index, time: 'time' in target ? target.time : time } }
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
function applyItem(log: PastLog, machine: StateMachine, item: PastItem): void {
  if (item.kind === 'entry') machine.apply(item.lsn, item.entry)
  else if (item.gap === 'filler') machine.skip(item.from, item.to)
  else if (item.gap === 'lost' && item.accepted === 'discarded')
    machine.discard(item.from, item.to, isPromotionGap(log.chain, item.from))
  else if (item.gap === 'lost' && item.isAgreed === true) machine.lose(item.from, item.to, true)
  else throw unavailable(`the log positions from ${item.from} to ${item.to} are ${item.gap}`)
}

async function commit(machine: StateMachine, store: StateStore): Promise<void> {
  const encoding = await runSliced(machine.gatherChanges(), 'background')
  const changes = await runSliced(encoding, 'background')
  await store.commit(changes.ops)
  changes.done()
}
