// Joins concurrent atomic writes, which are called units, into one request: a `publish`, or a `commit` or `commitJobs`
// if they write to tables or change jobs. The request is still atomic for each of them.
//
// Units take effect in order, and none fails because of another. If a merged request is rejected, its units are resent
// in ever smaller groups, and nothing later is sent in the meantime. If an earlier attempt of that request may have
// taken effect, the outcome of all its units is unknown. A `MergePolicy` can exempt units that need no order.

import { abortable } from '../../wire/async/abortable.ts'
import { Joiner } from '../../wire/async/joiner.ts'
import { classifyFailure } from '../../wire/failure-kind.ts'
import { type Frame, type LogloomError, wireLimits } from '../../wire/index.ts'
import { jobActionsMax } from '../../wire/jobs.ts'
import { tableLimits } from '../../wire/tables.ts'
import { asLogloomError, notSentError } from '../base/failures.ts'
import { isCauseOf, isConditional, jobBytes, writtenBytes } from '../commit/commit-request.ts'
import type { Connection } from '../connection/connection.ts'
import type { CommandLane, CommandOptions } from './command-lane.ts'
import {
  ackRows,
  hasDeadLetter,
  MergedRequest,
  operationOf,
  type UnitFields,
  type UnitResult,
} from './merged-request.ts'

/** Sends an atomic write exactly once. */
export type Publisher = Pick<PublishMerger, 'run'>

export type UnitOptions = Omit<CommandOptions, 'renew'>

export type QueuedUnit = { readonly fields: UnitFields }

/** The most units for the next request. With `isBlocked`, only those that may overtake the `requests` in flight. */
export type MergePolicy = (
  waiting: readonly QueuedUnit[],
  requests: ReadonlySet<readonly QueuedUnit[]>,
  isBlocked: boolean,
) => number

interface Unit {
  readonly fields: UnitFields
  readonly options: UnitOptions
  readonly deadlineMs: number
  /**
   * A unit merges only with units of the same part. It has its own part if it has preconditions, and shares one with
   * its neighbors after a merged request was rejected.
   */
  part: object | undefined
  readonly resolve: (result: UnitResult) => void
  readonly reject: (error: unknown) => void
}

/** Limits on a merged request's records, acknowledgments and writes, and on its size. Both fit in a frame. */
const mergedRowsMax = 1000
const mergedBytesMax = 512 << 10
/** A rejected request is split into this many parts. */
const partsPerSplit = 8

const keepOrder: MergePolicy = (_waiting, _requests, isBlocked) => (isBlocked ? 0 : Infinity)

export class PublishMerger {
  readonly #lane: CommandLane
  readonly #connection: Connection
  readonly #policy: MergePolicy
  readonly #joiner = new Joiner<Unit>(
    units => {
      for (const unit of units) this.#waiting.push(unit)
      this.#pump()
    },
    () => this.#requests.size > 0,
  )
  /** The units that wait for an earlier request. */
  #waiting: Unit[] = []
  /** The units of each request in flight. */
  readonly #requests = new Set<readonly Unit[]>()

  constructor(lane: CommandLane, connection: Connection, policy = keepOrder) {
    this.#policy = policy
    this.#lane = lane
    this.#connection = connection
  }

  /** Like {@link CommandLane.run}. A unit that is aborted while it waits is never sent. */
  run(fields: UnitFields, options: UnitOptions): Promise<UnitResult> {
    const { promise, resolve, reject } = Promise.withResolvers<UnitResult>()
    const deadlineMs = this.#connection.clock.nowMs() + options.timeoutMs
    const isAlone = (fields.expect ?? fields.commit) !== undefined || isConditional(fields)
    this.#joiner.add({
      fields,
      options,
      deadlineMs,
      part: isAlone ? {} : undefined,
      resolve,
      reject,
    })
    return abortable(promise, options.signal)
  }

  #pump(): void {
    const { clock, lastError, link } = this.#connection
    while (this.#waiting.length > 0 && (this.#waiting[0] as Unit).deadlineMs <= clock.nowMs()) {
      const { fields, reject } = this.#waiting.shift() as Unit
      const message = `${operationOf(fields)}: not written before the delivery timeout`
      reject(notSentError(message, lastError, link !== undefined))
    }
    while (this.#waiting.length > 0 && this.#requests.size < wireLimits.producerInFlightMax) {
      const max = this.#policy(this.#waiting, this.#requests, [...this.#requests].some(blocksLater))
      if (max === 0) return
      void this.#send(this.#waiting.splice(0, mergeableCount(this.#waiting, max)))
    }
  }

  async #send(units: readonly Unit[]): Promise<void> {
    const { fields, options, deadlineMs } = units[0] as Unit
    const all = units.map(unit => unit.fields)
    let request: MergedRequest | undefined
    const renew = (error: LogloomError): Frame => {
      const { records } = all.find(each => each.records !== undefined) ?? {}
      records?.context.metadata.updateFromError(String(error.details['topic']), error)
      // The expected offset may not hold for another partition, so the caller must decide.
      if (records === undefined || records.hasExpect) throw error
      request = new MergedRequest(all)
      return request.frame
    }
    this.#requests.add(units)
    try {
      request = new MergedRequest(all)
      const response = await this.#lane.run(operationOf(fields), request.frame, {
        signal: units.length === 1 ? options.signal : undefined,
        timeoutMs: Math.max(1, deadlineMs - this.#connection.clock.nowMs()),
        since: options.since,
        renew,
      })
      request.split(response).forEach((result, i) => units[i]?.resolve(result))
    } catch (error) {
      // Without this, a run of units that cannot be encoded would recurse through `#pump`.
      if (request === undefined) await Promise.resolve()
      this.#onRejected(units, request, error)
    }
    this.#requests.delete(units)
    this.#pump()
  }

  /** Resends the units that may succeed. They are split only if the error does not tell which of them caused it. */
  #onRejected(units: readonly Unit[], request: MergedRequest | undefined, cause: unknown): void {
    const error = asLogloomError(cause)
    const isUnwritten = request === undefined || hadNoEffect(error)
    const canShrink = isUnwritten && request?.batches?.lowerSizeLimits(error) === true
    const canResend = canShrink || (isUnwritten && units.length > 1)
    const rest: Unit[] = []
    for (const unit of units)
      if (canResend && !isCauseOf(error, unit.fields.tables)) rest.push(unit)
      else unit.reject(cause)
    this.#waiting = [...rest, ...this.#waiting]
    if (!canShrink && rest.length === units.length) splitIntoParts(units)
  }
}

/** After a rejected dead letter, the next ones would be out of sequence, and still take a full log's headroom. */
const blocksLater = (units: readonly Unit[]): boolean =>
  units.length > 1 || hasDeadLetter((units[0] as Unit).fields)

/** How many units from the front of the queue go into the next request: at least one. */
function mergeableCount(units: readonly Unit[], max: number): number {
  const first = units[0] as Unit
  const operation = operationOf(first.fields)
  let [count, rows, bytes, jobActions] = [0, 0, 0, 0]
  let memberId: unknown
  const tableNames = new Set<string>()
  for (const { fields, part, options } of units) {
    const { records, tables = [], jobs = [], ack } = fields
    rows += (records?.entries.length ?? 0) + ackRows(fields).length + jobs.length
    bytes += (records?.bytes ?? 0) + jobBytes(jobs)
    jobActions += jobs.length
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
    const isSameKind =
      part === first.part &&
      operationOf(fields) === operation &&
      options.since?.divergence === first.options.since?.divergence
    const isSameMember = ack === undefined || ack['memberId'] === memberId
    if (!isSameKind || !fits || !isSameMember || options.signal?.aborted === true) break
    if (++count >= max) break
  }
  return Math.max(1, count)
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
