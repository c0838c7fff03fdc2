// Follows each switch of the log until its verdict is in the replicated state (state/switch-records.ts).
//
//   seen in the chain ──► stored without a result ──► measured ──► stored with the leader's result
//
// Every broker measures, so that the next leader can take over, but only the stored result is reported. A broker
// reports its own only while nothing can be stored: during a rolling upgrade, or if it is read-only.

import { isDeepStrictEqual } from 'node:util'
import type { Chain, Segment } from '../../../../loglets/chain.ts'
import { type SwitchComparison, windowSecondsDefault } from '../../../../wire/load-history.ts'
import { type ClusterSecond, type Comparison, compare, unmeasured } from './compare.ts'
import type { SwitchChange } from './judge.ts'
import {
  isSameSwitch,
  type SwitchRecord,
  type SwitchResult,
  switchesKept,
} from './switch-record.ts'

export interface SwitchStore {
  /** Oldest first. */
  records(): readonly SwitchRecord[]
  isWritable(): boolean
  isLeader(): boolean
  /** Resolves once the record is applied, or the attempt has failed. Never rejects. */
  write(record: SwitchRecord): Promise<void>
}

/** A switch whose stored record has no result yet. */
interface OpenSwitch {
  record: SwitchRecord
  /** Indexes of the previous and the next switch. */
  readonly previous: number
  next: number
  readonly changed: SwitchChange
  /** How often its windows were complete but for a broker's seconds. */
  waits: number
}

/** A broker that was unreachable for a moment sends its seconds late. */
const waitsMax = 3

export class SwitchTracker {
  private readonly store: SwitchStore
  private open: readonly OpenSwitch[]
  private lastIndex = 0
  private writing: Promise<void> | undefined

  constructor(store: SwitchStore, chain: Chain) {
    this.store = store
    this.open = findEarlierSwitches(store.records(), chain).map(record => ({
      record: { ...record, result: unmeasured() },
      previous: 0,
      next: 0,
      changed: 'nothing',
      waits: 0,
    }))
  }

  /** Seals, failovers and tiering keep the spec, and are not switches. */
  onSegment(sealed: Segment, opened: Segment, now: number): void {
    const { index, spec: to, createdAt: at = now } = opened
    if (to === sealed.spec && opened.reason !== 'operator') return
    const last = this.open.at(-1)
    if (last?.record.index === this.lastIndex) last.next = index
    const added = {
      record: { index, at, from: sealed.spec, to },
      previous: this.lastIndex,
      next: Number.POSITIVE_INFINITY,
      changed: findChange(sealed, opened),
      waits: 0,
    }
    this.open = [...this.open, added].slice(-switchesKept)
    this.lastIndex = index
  }

  /** Call this on the broker that has made a switch, which tells the others the length of its windows. */
  onRequested(index: number, windowSeconds: number): void {
    const found = this.open.find(({ record }) => record.index === index)
    if (found === undefined) return
    found.record = { ...found.record, windowSeconds }
    this.writeRecords()
  }

  /** Call this once per second, with the cluster's seconds. */
  update(seconds: readonly ClusterSecond[]): void {
    this.open = this.open.filter(each => this.findStored(each)?.result === undefined)
    for (const each of this.open) {
      if (each.record.result !== undefined) continue
      const { complete, ...result } = this.compare(each, seconds)
      if (complete && (result.missing.length === 0 || ++each.waits > waitsMax))
        each.record = { ...each.record, result }
    }
    this.writeRecords()
  }

  /** The last switches, oldest first. */
  list(seconds: readonly ClusterSecond[]): readonly SwitchComparison[] {
    const unstored = this.open.filter(each => this.findStored(each) === undefined)
    const records = [
      ...this.store.records(),
      ...unstored.map(({ record }) => withoutResult(record)),
    ]
    return records.slice(-switchesKept).map(record => {
      const { index, at, from, to } = record
      const own = this.open.find(each => isSameSwitch(each.record, record))
      const result = record.result ?? (this.store.isWritable() ? undefined : own?.record.result)
      if (result !== undefined) return { index, at, from, to, ...result, complete: true }
      const { before, after, missing, notes } = this.figuresSoFar(own, seconds)
      return { index, at, from, to, before, after, missing, notes, complete: false }
    })
  }

  private figuresSoFar(
    own: OpenSwitch | undefined,
    seconds: readonly ClusterSecond[],
  ): SwitchResult {
    return own === undefined ? unmeasured() : (own.record.result ?? this.compare(own, seconds))
  }

  private compare(each: OpenSwitch, seconds: readonly ClusterSecond[]): Comparison {
    const { record, previous, next, changed } = each
    const windowSeconds =
      record.windowSeconds ?? this.findStored(each)?.windowSeconds ?? windowSecondsDefault
    return compare(seconds, { previous, index: record.index, next, windowSeconds, changed })
  }

  private findStored({ record }: OpenSwitch): SwitchRecord | undefined {
    return this.store.records().find(stored => isSameSwitch(stored, record))
  }

  /** Proposes what the stored records lack, in the order of the switches. The next update repeats a failed attempt. */
  private writeRecords(): void {
    const { store } = this
    if (this.writing !== undefined || !store.isWritable()) return
    const isLeader = store.isLeader()
    const records = this.open.flatMap(each => {
      const [{ record }, stored] = [each, this.findStored(each)]
      if (stored?.result !== undefined) return []
      if (isLeader && record.result !== undefined) return [record]
      const isLacking =
        record.windowSeconds === undefined
          ? isLeader && stored === undefined
          : stored?.windowSeconds === undefined
      return isLacking ? [withoutResult(record)] : []
    })
    if (records.length === 0) return
    this.writing = Promise.all(records.map(record => store.write(record))).then(() => {
      this.writing = undefined
    })
  }
}

/** The switches before this process started that have no result, including those that were never stored. */
function findEarlierSwitches(
  stored: readonly SwitchRecord[],
  { segments }: Chain,
): readonly SwitchRecord[] {
  const lastStored = segments.findLastIndex(({ index, createdAt }) =>
    stored.some(record => record.index === index && record.at === createdAt),
  )
  const unstored = segments.flatMap(({ index, spec: to, reason, createdAt: at }, i) => {
    const from = segments[i - 1]?.spec
    const isSwitch = reason === 'operator' && at !== undefined && from !== undefined
    return isSwitch && i > lastStored ? [{ index, at, from, to }] : []
  })
  return [...stored.filter(({ result }) => result === undefined), ...unstored].slice(-switchesKept)
}

function findChange(sealed: Segment, opened: Segment): SwitchChange {
  if (opened.spec !== sealed.spec) return 'spec'
  return isDeepStrictEqual(opened.placement, sealed.placement) ? 'nothing' : 'placement'
}

function withoutResult({ index, at, from, to, windowSeconds }: SwitchRecord): SwitchRecord {
  return { index, at, from, to, ...(windowSeconds !== undefined && { windowSeconds }) }
}
