// The restores that are running or have just ended, and what they protect from other commands
// (docs/internals/design/restore.md). Runs inside apply.

import type { WireError } from '../../../../wire/errors.ts'
import { packFrame } from '../../../../wire/frames/frame.ts'
import type {
  RestoreOutcome,
  RestoreProgress,
  RestoreReport,
} from '../../../../wire/responses/restores.ts'
import { formatList } from '../../../../wire/text/list.ts'
import { type Rejection, rejectedUnstored } from '../decisions.ts'
import { operationKey, operationRange, operationsKey } from '../store/keys.ts'
import type { StateStore, StoreOp } from '../store/store.ts'
import { unpackTrusted } from '../trusted-frame.ts'
import type { RestoreRequest, RevivedRange } from './commands.ts'
import { noReservations, type TrimReservations } from './trim-reservations.ts'

/** Limits the writes to a topic whose records a restore is appending to another one. */
export interface Fence {
  readonly topicId: number
  /** No partition may grow beyond its offset here. */
  readonly limits: readonly number[]
  readonly isClosed: boolean
}

export interface RestoreOperation extends RestoreRequest {
  readonly id: number
  /** Log time, ms. */
  readonly startedAt: number
  readonly endedAt?: number
  readonly outcome: RestoreOutcome
  /** While it is running, the log is kept from this position on. */
  readonly floor: number
  /** The broker session of its latest attempt. */
  readonly session?: number
  /** The topics in which nothing is deleted meanwhile. */
  readonly locked: readonly number[]
  readonly fence?: Fence
  /** The topic that it has replaced. Writes that still name its id are retried. */
  readonly replacedId?: number
  readonly revived?: RevivedRange
  readonly progress?: RestoreProgress
  readonly report?: RestoreReport
  readonly error?: WireError
}

interface Counters {
  readonly nextId: number
  readonly epoch: number
  readonly reservations: TrimReservations
}

/** The restore ids of their topics start with this. */
export const operationKeyPrefix = 'undo-'
export const runningRestoresMax = 8
const endedMax = 32

export class RestoreOperations {
  /** In the order of their ids. */
  readonly byId = new Map<number, RestoreOperation>()
  /** Oldest first. Only the first one makes progress. */
  running: readonly RestoreOperation[] = []
  private counters: Counters = { nextId: 1, epoch: 0, reservations: noReservations }
  private areCountersDirty = false
  private readonly dirty = new Set<number>()

  load(store: StateStore): void {
    const row = store.get(operationsKey)
    if (row !== undefined) this.counters = unpackTrusted(row) as unknown as Counters
    for (const [, value] of store.range(operationRange)) {
      const operation = unpackTrusted(value) as unknown as RestoreOperation
      this.byId.set(operation.id, operation)
    }
    this.findRunning()
  }

  /** Changes whenever a restore starts or ends. A floor that was measured in another epoch may be too high. */
  get epoch(): number {
    return this.counters.epoch
  }

  get reservations(): TrimReservations {
    return this.counters.reservations
  }

  /** The lowest position that a running restore needs; Infinity if there is none. */
  get floor(): number {
    return Math.min(...this.running.map(({ floor }) => floor))
  }

  get fence(): Fence | undefined {
    return this.running[0]?.fence
  }

  isLocked(topicId: number): boolean {
    return this.running.some(({ locked }) => locked.includes(topicId))
  }

  wasReplaced(topicId: number): boolean {
    return this.byId.values().some(({ replacedId }) => replacedId === topicId)
  }

  start(request: RestoreRequest, floor: number, startedAt: number): RestoreOperation {
    const id = this.counters.nextId
    const operation = { ...request, id, startedAt, floor, locked: [], outcome: 'running' } as const
    this.count({ nextId: id + 1, epoch: this.epoch + 1 })
    this.put(operation)
    return operation
  }

  put(operation: RestoreOperation): void {
    this.byId.set(operation.id, operation)
    this.dirty.add(operation.id)
    this.findRunning()
  }

  end(
    { fence: _fence, progress: _progress, revived: _revived, ...operation }: RestoreOperation,
    result: Pick<RestoreOperation, 'outcome' | 'endedAt' | 'report' | 'error'>,
  ): void {
    this.put({ ...operation, locked: [], ...result })
    this.advanceEpoch()
    const ended = [...this.byId.values()].filter(({ outcome }) => outcome !== 'running')
    if (ended.length > endedMax) this.forget(ended[0]?.id ?? 0)
  }

  forget(id: number): void {
    if (this.byId.get(id)?.outcome !== 'running' && this.byId.delete(id)) this.dirty.add(id)
  }

  advanceEpoch(): void {
    this.count({ epoch: this.epoch + 1 })
  }

  reserve(reservations: TrimReservations): void {
    this.count({ reservations })
  }

  takeChanges(ops: StoreOp[]): void {
    if (this.areCountersDirty)
      ops.push({ type: 'put', key: operationsKey, value: packFrame({ ...this.counters }) })
    this.areCountersDirty = false
    for (const id of this.dirty) {
      const [key, operation] = [operationKey(id), this.byId.get(id)]
      ops.push(
        operation
          ? { type: 'put', key, value: packFrame({ ...operation }) }
          : { type: 'delete', key },
      )
    }
    this.dirty.clear()
  }

  private count(changes: Partial<Counters>): void {
    this.counters = { ...this.counters, ...changes }
    this.areCountersDirty = true
  }

  private findRunning(): void {
    this.running = [...this.byId.values()].filter(({ outcome }) => outcome === 'running')
  }
}

export function notRunning(id: number): Rejection {
  return rejectedUnstored('INVALID_REQUEST', `restore ${id} is not running`, { restore: id })
}

/** Such as `orders, group billing`. */
export function describeSubject({ topics, groups }: RestoreRequest): string {
  return formatList([...topics, ...groups.map(name => `group ${name}`)])
}
