// One `publish`, `commit` or `commitJobs` for several atomic writes, which are called its units, and each unit's share
// of the response.

import type { Frame } from '../../wire/index.ts'
import type { Lsn, Offset } from '../base/positions.ts'
import { type Ack, ackOf, type SealMet } from '../base/records.ts'
import type { CommitRequest, TableCommit, Write } from '../commit/commit-request.ts'
import { rowsOf, uintAt, uintOf } from '../connection/validate-response.ts'
import { AtomicBatches, type AtomicRecords, type RequestBatch } from './atomic-batches.ts'

/** The fields of a `publish` (protocol.md 3), or with `tables` those of a `commit` (14.3), but with plain records. */
export interface UnitFields extends Partial<CommitRequest> {
  readonly records?: AtomicRecords | undefined
  readonly acks?: number | undefined
  readonly expect?: readonly object[] | undefined
  readonly commit?: object | undefined
  readonly ack?: Frame | undefined
}

export interface UnitResult {
  /** One for each record. */
  readonly acks: readonly Ack[]
  /** One for each element of `tables`. The revision is that of its first write, and NaN without one. */
  readonly tables: readonly { readonly topicId: number; readonly revision: number }[]
  /** One for each action. */
  readonly jobs: readonly unknown[]
  readonly sealedAndRetried: SealMet | undefined
}

const none: readonly never[] = []

export const ackRows = ({ ack }: UnitFields): readonly Frame[] =>
  (ack?.['records'] ?? none) as Frame[]

export function operationOf({ tables, jobs }: UnitFields): string {
  if (jobs !== undefined) return 'commitJobs'
  return tables === undefined ? 'publish' : 'commit'
}

export class MergedRequest {
  readonly frame: Frame = {}
  readonly batches: AtomicBatches | undefined
  readonly #units: readonly UnitFields[]
  readonly #built: readonly RequestBatch[] = none
  readonly #tables: readonly TableCommit[]

  /** Only a single unit may have conditions. @throws like {@link AtomicBatches} */
  constructor(units: readonly UnitFields[]) {
    const { frame } = this
    const { acks, expect, commit, leases, tables, jobs } = units[0] as UnitFields
    this.#units = units
    this.batches = batchesOf(units)
    this.#built = this.batches?.build() ?? none
    this.#tables = units.length === 1 ? (tables ?? none) : mergeWrites(units)
    if (tables === undefined) frame['acks'] = acks
    else frame['tables'] = this.#tables
    if (tables === undefined || this.#built.length > 0) frame['batches'] = this.#built
    if (jobs !== undefined) frame['jobs'] = concat(units, unit => unit.jobs ?? none)
    if (expect !== undefined) frame['expect'] = expect
    if (commit !== undefined) frame['commit'] = commit
    if (leases !== undefined) frame['leases'] = leases
    const ack = units.find(unit => unit.ack !== undefined)?.ack
    if (ack !== undefined) frame['ack'] = { ...ack, records: concat(units, ackRows) }
  }

  /** @returns a result for each unit @throws BAD_FRAME */
  split(response: Frame): readonly UnitResult[] {
    const sealedAndRetried = response['sealedAndRetried'] as SealMet | undefined
    const acks = this.#acksOf(response, sealedAndRetried)
    const jobs = (response['jobs'] ?? none) as readonly unknown[]
    const isSingle = this.#units.length === 1
    const tables = this.#tables.map(({ table, writes }, i) => ({
      table,
      topicId: uintAt(response, 'topicIds', i),
      revision: writes?.length ? uintAt(response, 'revisions', i) : Number.NaN,
    }))
    const takeRevisions = ({ table, writes = none }: TableCommit) => {
      const next = tables.find(each => each.table === table) as (typeof tables)[number]
      const { topicId, revision } = next
      next.revision += writes.length
      return { topicId, revision }
    }
    let [ackAt, jobAt] = [0, 0]
    return this.#units.map(unit => ({
      acks: unit.records ? acks.slice(ackAt, (ackAt += unit.records.entries.length)) : none,
      tables: isSingle ? tables : (unit.tables?.map(takeRevisions) ?? none),
      jobs: unit.jobs ? jobs.slice(jobAt, (jobAt += unit.jobs.length)) : none,
      sealedAndRetried,
    }))
  }

  #acksOf(response: Frame, sealedAndRetried: SealMet | undefined): readonly Ack[] {
    if (this.batches === undefined) return none
    const offsets = rowsOf(response, 'offsets').map(row => uintOf(row, 'offset'))
    const lsn = uintOf(response, 'lsn') as Lsn
    const timestamp = uintOf(response, 'timestamp')
    const shared = sealedAndRetried ? { lsn, timestamp, sealedAndRetried } : { lsn, timestamp }
    return this.batches.slots.map(({ batch, index }) => {
      const offset = ((offsets[batch] ?? Number.NaN) + index) as Offset
      return ackOf(this.#built[batch] as RequestBatch, offset, shared)
    })
  }
}

function batchesOf(units: readonly UnitFields[]): AtomicBatches | undefined {
  let batches: AtomicBatches | undefined
  for (const unit of units) {
    if (unit.records === undefined) continue
    batches ??= new AtomicBatches(unit.records.context)
    // The broker matches each dead letter with a batch of its own.
    const isDeadLetter = hasDeadLetter(unit)
    if (isDeadLetter) batches.closeBatches()
    batches.add(unit.records)
    if (isDeadLetter) batches.closeBatches()
  }
  return batches
}

export const hasDeadLetter = (unit: UnitFields): boolean =>
  ackRows(unit)[0]?.['type'] === 'deadLettered' || unit.jobs?.[0]?.['type'] === 'fail'

/** Combines unconditional writes into one element per table, keeping their order. */
function mergeWrites(units: readonly UnitFields[]): readonly TableCommit[] {
  const merged: { readonly table: string; readonly writes: Write[] }[] = []
  for (const { tables = none } of units)
    for (const { table, writes = none } of tables) {
      const earlier = merged.find(each => each.table === table)
      if (earlier === undefined) merged.push({ table, writes: [...writes] })
      else for (const write of writes) earlier.writes.push(write)
    }
  return merged
}

/** `flatMap` is several times slower. */
function concat<T>(units: readonly UnitFields[], read: (unit: UnitFields) => readonly T[]): T[] {
  const all: T[] = []
  for (const unit of units) for (const item of read(unit)) all.push(item)
  return all
}
