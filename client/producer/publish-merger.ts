// Coalesces a producer's queued atomic publishes into one request.
//
// A lane allows five requests in flight, which on a slow link would limit it to a few transactions per second. Queued
// units (one per atomic batch) are therefore merged into one `publish`, which is still atomic for each of them. Units
// that write to tables or change jobs are merged into one `commit` or `commitJobs` in the same way.
//
// Units take effect in order, and none fails because of another. If a merged request is rejected, its units are resent
// in ever smaller groups, and nothing later is sent in the meantime. If an earlier attempt of that request may have
// taken effect, the outcome of all its units is unknown. A `MergePolicy` can exempt units that need no order.

import { classifyFailure } from '../../wire/failure-kind.ts'
import { type Frame, type LogloomError, onAbort, wireLimits } from '../../wire/index.ts'
import { jobActionsMax } from '../../wire/jobs.ts'
import { tableLimits } from '../../wire/tables.ts'
import { asLogloomError, notSentError } from '../base/failures.ts'
import {
  type CommitRequest,
  commitOp,
  isCauseOf,
  isConditional,
  jobBytes,
  mergeWrites,
  responseSplitter,
  writtenBytes,
} from '../commit/commit-request.ts'
import type { Connection } from '../connection/connection.ts'
import { rowsOf } from '../connection/validate-response.ts'
import type { CommandLane, CommandOptions } from './command-lane.ts'

/** The fields of a `publish` with batches (protocol.md 3), or with `tables` those of a `commit` (protocol.md 14). */
export type PublishFields = Partial<CommitRequest> & {
  readonly batches?: readonly { readonly topic: string; readonly batch: Uint8Array }[]
  readonly ack?: Frame
}

/** Sends a `publish` or a `commit` exactly once. */
export type Publisher = Pick<PublishMerger, 'run'>

export type QueuedUnit = { readonly fields: PublishFields }

export interface MergePolicy {
  /** Calls `send` now or later, for a unit that has been queued. */
  schedule(fields: PublishFields, send: () => void): void
  /** The most units for the next request. With `isBlocked`, only those that may overtake the `requests` in flight. */
  unitsMax(
    waiting: readonly QueuedUnit[],
    requests: ReadonlySet<readonly QueuedUnit[]>,
    isBlocked: boolean,
  ): number
}

interface Unit {
  fields: PublishFields
  readonly options: CommandOptions
  readonly deadlineMs: number
  /**
   * A unit merges only with units of the same part. It has its own part if it has preconditions, and shares one with
   * its neighbors after a merged request was rejected.
   */
  part: object | undefined
  readonly resolve: (response: Frame) => void
  readonly reject: (error: unknown) => void
}

/** Limits on a merged request's batches, acknowledgments and writes, and on its size. Both fit in a frame. */
const mergedRowsMax = 1000
const mergedBytesMax = 512 << 10
/** A rejected request is split into this many parts. */
const partsPerSplit = 8

export class PublishMerger {
  readonly #lane: CommandLane
  readonly #connection: Connection
  #waiting: Unit[] = []
  readonly #policy: MergePolicy | undefined
  /** The units of each request in flight. */
  readonly #requests = new Set<readonly Unit[]>()

  constructor(lane: CommandLane, connection: Connection, policy?: MergePolicy) {
    this.#policy = policy
    this.#lane = lane
    this.#connection = connection
  }

  /** Like {@link CommandLane.run}. The response contains only this unit's offsets. */
  run(fields: PublishFields, options: CommandOptions): Promise<Frame> {
    const { signal, timeoutMs } = options
    return new Promise((resolve, reject) => {
      // An aborted unit that is still queued is never sent.
      const abort = (): void => reject(signal?.reason as Error)
      const settling =
        <T>(settle: (result: T) => void) =>
        (result: T): void => {
          signal?.removeEventListener('abort', abort)
          settle(result)
        }
      onAbort(signal, abort)
      this.#waiting.push({
        fields,
        options,
        deadlineMs: this.#connection.clock.nowMs() + timeoutMs,
        part:
          (fields['expect'] ?? fields['commit']) !== undefined || isConditional(fields)
            ? {}
            : undefined,
        resolve: settling(resolve),
        reject: settling(reject),
      })
      if (this.#policy) this.#policy.schedule(fields, () => this.#pump())
      else this.#pump()
    })
  }

  #pump(): void {
    const { clock, lastError, link } = this.#connection
    while ((this.#waiting[0]?.deadlineMs ?? Number.POSITIVE_INFINITY) <= clock.nowMs()) {
      const { fields, reject } = this.#waiting.shift() as Unit
      const message = `${opOf(fields)}: not written before the delivery timeout`
      reject(notSentError(message, lastError, link !== undefined))
    }
    while (this.#requests.size < wireLimits.producerInFlightMax) {
      const isBlocked = [...this.#requests].some(blocksLater)
      const max =
        this.#policy?.unitsMax(this.#waiting, this.#requests, isBlocked) ??
        (isBlocked ? 0 : Infinity)
      const count = max && mergeableCount(this.#waiting, max)
      if (count === 0) return
      void this.#send(this.#waiting.splice(0, count))
    }
  }

  async #send(units: readonly Unit[]): Promise<void> {
    const first = units[0] as Unit
    const isMerged = units.length > 1
    const timeoutMs = Math.max(1, first.deadlineMs - this.#connection.clock.nowMs())
    this.#requests.add(units)
    try {
      if (isMerged) await this.#sendMerged(units, timeoutMs)
      else first.resolve(await this.#sendSingle(first, timeoutMs))
    } catch (error) {
      const failure = asLogloomError(error)
      if (isMerged && hadNoEffect(failure)) this.#requeue(units, failure)
      else for (const unit of units) unit.reject(error)
    }
    this.#requests.delete(units)
    this.#pump()
  }

  /** Handles a rejected merged request. It is split only if the error does not tell which units caused it. */
  #requeue(units: readonly Unit[], error: LogloomError): void {
    const rest: Unit[] = []
    for (const unit of units)
      if (isCauseOf(error, unit.fields.tables)) unit.reject(error)
      else rest.push(unit)
    this.#waiting = [...rest, ...this.#waiting]
    const isRenewed = classifyFailure(error) === 'outdated' && this.#renewWaiting(error)
    if (!isRenewed && rest.length === units.length) splitIntoParts(units)
  }

  async #sendMerged(units: readonly Unit[], timeoutMs: number): Promise<void> {
    const request = merged(units)
    const since = units[0]?.options.since
    split(request, await this.#lane.run(opOf(request), request, { timeoutMs, since }), units)
  }

  #sendSingle({ fields, options }: Unit, timeoutMs: number): Promise<Frame> {
    const renew = (error: LogloomError): Frame => {
      this.#renewWaiting(error)
      if (options.renew === undefined) throw error
      return options.renew(error)
    }
    return this.#lane.run(opOf(fields), fields, { ...options, timeoutMs, renew })
  }

  /**
   * Rebuilds the queued units for a topic whose partition count has increased. Otherwise each would be rejected
   * separately and retried after a backoff.
   * @returns true if there were such units and all were rebuilt
   */
  #renewWaiting(error: LogloomError): boolean {
    const outdated = this.#waiting.filter(({ fields }) =>
      fields.batches?.some(({ topic }) => topic === error.details['topic']),
    )
    const failed = outdated.filter(unit => !renewUnit(unit, error))
    return outdated.length > 0 && failed.length === 0
  }
}

const opOf = (fields: PublishFields): string =>
  fields.tables === undefined ? 'publish' : commitOp(fields)
const ackRows = ({ ack }: PublishFields): readonly Frame[] => (ack?.['records'] ?? []) as Frame[]

/** After a rejected dead letter, the next ones would be out of sequence, and still take a full log's headroom. */
const blocksLater = (units: readonly Unit[]): boolean =>
  units.length > 1 || ackRows((units[0] as Unit).fields)[0]?.['type'] === 'deadLettered'

/** How many units from the front of the queue go into the next request. */
function mergeableCount(units: readonly Unit[], max: number): number {
  let [count, rows, bytes, jobActions] = [0, 0, 0, 0]
  let memberId: unknown
  const tableNames = new Set<string>()
  for (const { fields, part, options } of units) {
    const { batches = [], tables = [], jobs = [], ack } = fields
    rows += batches.length + ackRows(fields).length + jobs.length
    bytes += jobBytes(jobs)
    jobActions += jobs.length
    for (const { topic, batch } of batches) bytes += topic.length + batch.byteLength
    for (const { table, writes = [] } of tables) {
      tableNames.add(table)
      rows += writes.length
      bytes += writtenBytes(writes)
    }
    memberId ??= ack?.['memberId']
    const fits =
      rows <= mergedRowsMax &&
      bytes <= mergedBytesMax &&
      jobActions <= jobActionsMax &&
      tableNames.size <= tableLimits.commitTablesMax
    const first = units[0] as Unit
    const isSameKind =
      part === first.part &&
      opOf(fields) === opOf(first.fields) &&
      options.since?.divergence === first.options.since?.divergence
    const isSameMember = ack === undefined || ack['memberId'] === memberId
    if (!isSameKind || !fits || !isSameMember || options.signal?.aborted === true)
      return Math.max(1, count)
    if (++count >= max) break
  }
  return count
}

function merged(units: readonly Unit[]): PublishFields {
  const all = units.map(({ fields }) => fields)
  const ack = all.find(fields => fields.ack !== undefined)?.ack
  // `flatMap` is several times slower.
  const concat = <T>(read: (fields: PublishFields) => readonly T[] | undefined): T[] =>
    ([] as T[]).concat(...all.map(fields => read(fields) ?? []))
  const batches = concat(fields => fields.batches)
  const tables = concat(fields => fields.tables)
  const jobs = concat(fields => fields.jobs)
  return {
    ...all[0],
    ...(jobs.length > 0 && { jobs }),
    ...(batches.length > 0 && { batches }),
    ...(tables.length > 0 && { tables: mergeWrites(tables) }),
    ...(ack && { ack: { ...ack, records: concat(ackRows) } }),
  }
}

/** @throws BAD_FRAME */
function split(request: PublishFields, response: Frame, units: readonly Unit[]): void {
  const offsets = rowsOf(response, 'offsets')
  const revisionsOf = responseSplitter(request.tables ?? [], response)
  let [at, jobAt] = [0, 0]
  for (const { fields, resolve } of units) {
    const { batches = [], tables, jobs } = fields
    const own = offsets.slice(at, at + batches.length)
    const results =
      jobs && (response['jobs'] as readonly unknown[]).slice(jobAt, jobAt + jobs.length)
    const part = { ...response, offsets: own, jobs: results }
    resolve(tables?.length ? { ...part, ...revisionsOf(tables) } : part)
    at += batches.length
    jobAt += jobs?.length ?? 0
  }
}

/** @returns false if the unit cannot be rebuilt, in which case it is rejected again when it is sent by itself */
function renewUnit(unit: Unit, error: LogloomError): boolean {
  const { renew } = unit.options
  try {
    if (renew !== undefined) unit.fields = renew(error)
    return renew !== undefined
  } catch {
    return false
  }
}

function splitIntoParts(units: readonly Unit[]): void {
  const size = Math.ceil(units.length / partsPerSplit)
  let part = {}
  units.forEach((unit, i) => {
    if (i % size === 0) part = {}
    unit.part = part
  })
}

export function hadNoEffect(error: LogloomError): boolean {
  if (error.details['outcome'] === 'not-written') return true
  const kind = classifyFailure(error)
  return kind !== 'doubt' && kind !== 'unknownProducer' && error.code !== 'BAD_FRAME'
}
