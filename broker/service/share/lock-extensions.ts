// Renews the locks that a worker has extended, for as long as it is connected to this broker (protocol.md 11.2).
//
// The log only ever has the worker's own lock duration. So nothing must be undone after a disconnect, or after a crash
// of the broker: the renewals stop, and the lock expires as usual. A worker that reconnects repeats its extensions.

import type { BrokerCore } from '../../core/api.ts'
import {
  logUnexpected,
  type RetryContext,
  unavailableCodes,
} from '../../core/host/background-proposals.ts'
import {
  type AckRun,
  ackTypes,
  type ProposerTime,
  type ShareAck,
} from '../../core/state/share/commands.ts'
import { topicPartitionKey } from '../../core/state/share/share-group.ts'
import { acksPerRequestMax } from '../../core/state/share-limits.ts'
import { memberKey } from '../groups/memberships.ts'
import type { WorkerRef } from './disconnected-workers.ts'
import type { ShareWorkers, WorkerCaller } from './share-workers.ts'

/** A `renew` of records, and how long the broker repeats it. */
export type ExtensionRequest = readonly [renewal: AckRun, extendMs: number]

interface Dependencies extends RetryContext {
  readonly broker: Pick<BrokerCore, 'clock' | 'propose' | 'shareGroup'>
  readonly shareWorkers: Pick<ShareWorkers, 'isConnected' | 'workersOf'>
  readonly proposerTime: () => ProposerTime
}

/** The times are monotonic. */
interface Extension {
  readonly topicId: number
  readonly partition: number
  readonly offset: number
  /** A later delivery to the same worker is not extended. */
  readonly deliveryCount: number
  readonly lockMs: number
  readonly endsAt: number
  renewedAt: number
}

interface ExtendedWorker extends WorkerRef {
  /** Only locked records have one, which bounds their number. */
  readonly extensions: Map<string, Extension>
  isChecked: boolean
  isRenewing: boolean
}

const checkIntervalMsMin = 50
const checkIntervalMsMax = 1000

export class LockExtensions {
  private readonly dependencies: Dependencies
  /** By `memberKey`. */
  private readonly workers = new Map<string, ExtendedWorker>()

  constructor(dependencies: Dependencies) {
    this.dependencies = dependencies
  }

  /** Call this once the renewals have been applied. It ignores the records that the worker does not hold. */
  add({ group, memberId }: WorkerRef, requests: readonly ExtensionRequest[]): void {
    const now = this.dependencies.broker.clock.now()
    const worker = this.workers.getOrInsertComputed(memberKey(group, memberId), () => ({
      group,
      memberId,
      extensions: new Map(),
      isChecked: false,
      isRenewing: false,
    }))
    let lockMsMin = Infinity
    for (const [[topicId, partition, first, count, , lockMs], extendMs] of requests) {
      lockMsMin = Math.min(lockMsMin, lockMs)
      for (let offset = first; offset < first + count; offset++) {
        const deliveryCount = this.deliveryCountOf(worker, { topicId, partition, offset })
        if (deliveryCount === undefined) continue
        const times = { lockMs, endsAt: now + extendMs, renewedAt: now }
        const extension = { topicId, partition, offset, deliveryCount, ...times }
        worker.extensions.set(`${topicPartitionKey(topicId, partition)}/${offset}`, extension)
      }
    }
    if (!worker.isChecked) this.scheduleCheck(worker, lockMsMin)
    worker.isChecked = true
  }

  /** Whether a worker on this connection has an extension. It may then be unable to respond to pings. */
  hasAny(caller: WorkerCaller): boolean {
    if (this.workers.size === 0) return false
    return [...this.dependencies.shareWorkers.workersOf(caller)].some(({ group, memberId }) =>
      this.workers.has(memberKey(group, memberId)),
    )
  }

  private scheduleCheck(worker: ExtendedWorker, lockMs: number): void {
    const delayMs = Math.min(Math.max(lockMs / 8, checkIntervalMsMin), checkIntervalMsMax)
    this.dependencies.timers.after(delayMs, () => this.check(worker))
  }

  /** A worker that is not blocked renews after a third of the duration, so that nothing is proposed here. */
  private check(worker: ExtendedWorker): void {
    const { broker, shareWorkers } = this.dependencies
    const now = broker.clock.now()
    const due: Extension[] = []
    let lockMsMin = Infinity
    for (const [key, extension] of worker.extensions) {
      const { deliveryCount, endsAt, lockMs, renewedAt } = extension
      if (now >= endsAt || this.deliveryCountOf(worker, extension) !== deliveryCount) {
        worker.extensions.delete(key)
        continue
      }
      lockMsMin = Math.min(lockMsMin, lockMs)
      if (now - renewedAt >= lockMs / 2 && due.length < acksPerRequestMax) due.push(extension)
    }
    if (worker.extensions.size === 0 || !shareWorkers.isConnected(worker)) {
      this.workers.delete(memberKey(worker.group, worker.memberId))
      return
    }
    if (due.length > 0 && !worker.isRenewing) void this.renew(worker, due, now)
    this.scheduleCheck(worker, lockMsMin)
  }

  /** If it fails, the next check tries again. Never rejects. */
  private async renew(
    worker: ExtendedWorker,
    due: readonly Extension[],
    now: number,
  ): Promise<void> {
    const { broker, logger, proposerTime } = this.dependencies
    const { group, memberId } = worker
    const acks: ShareAck['acks'] = due.map(({ topicId, partition, offset, lockMs }) => {
      return [topicId, partition, offset, 1, ackTypes.renew, lockMs]
    })
    worker.isRenewing = true
    try {
      const fields = { group, memberId, acks, ...proposerTime() }
      await broker.propose({ type: 'acknowledgeRecords', ...fields })
      for (const extension of due) extension.renewedAt = now
    } catch (error) {
      logUnexpected(logger, 'renew an extended lock', unavailableCodes)(error)
    }
    worker.isRenewing = false
  }

  /** Undefined unless the worker holds the record. */
  private deliveryCountOf(
    { group, memberId }: WorkerRef,
    { topicId, partition, offset }: Pick<Extension, 'topicId' | 'partition' | 'offset'>,
  ): number | undefined {
    const share = this.dependencies.broker.shareGroup(group)
    const delivery = share?.partitions
      .get(topicPartitionKey(topicId, partition))
      ?.records.get(offset)
    return delivery?.holder === memberId ? delivery.count : undefined
  }
}
