// Notifies a share group's workers of the disconnected ones that still have locks (protocol.md 11.1), as
// disconnected-members.ts does for consumer groups.
//
// A closed socket does not prove that handlers have stopped, so nothing here ends a lock. A worker on the same machine
// can prove it (wire/transport/process-tag.ts), and the others get a warning. Connections are not in the log, so the
// brokers send each other their changes. If one is lost, a worker waits without a warning, or gets a needless one.

import { pluralize } from '../../../wire/text/plural.ts'
import type { BrokerCore } from '../../core/api.ts'
import { holdersIn, type ShareGroup } from '../../core/state/share/share-group.ts'
import {
  closeOnExit,
  type DisconnectNotice,
  describeWait,
  identifyMachine,
} from '../groups/disconnect-notice.ts'

export type WorkerRef = { readonly group: string; readonly memberId: string }
/** Empty if no running broker has seen the worker's connection. */
export type WorkerOrigin = { readonly client?: string; readonly address?: string }

interface Disconnect extends WorkerOrigin {
  /** Monotonic. */
  readonly at: number
  /** The workers that have had the chance to take over, and whether they have been warned since. */
  readonly notified: Map<string, boolean>
}

interface WatchedGroup {
  readonly disconnects: Map<string, Disconnect>
  prunedAt: number
}

/** Leaves time for a reconnect with the SDK's default backoff. */
const reconnectMs = 3000
const pruneMs = 500
/** Beyond these, the oldest are forgotten. */
const groupsMax = 1000
const workersPerGroupMax = 100

export class DisconnectedWorkers {
  private readonly broker: Pick<BrokerCore, 'clock' | 'now' | 'shareGroup'>
  private readonly groups = new Map<string, WatchedGroup>()

  constructor(broker: DisconnectedWorkers['broker']) {
    this.broker = broker
  }

  add({ group, memberId }: WorkerRef, origin: WorkerOrigin): void {
    const at = this.broker.clock.now()
    const { disconnects } = this.groups.getOrInsertComputed(group, () => ({
      disconnects: new Map(),
      prunedAt: at,
    }))
    disconnects.set(memberId, { ...origin, at, notified: new Map() })
    dropOldest(disconnects, workersPerGroupMax)
    dropOldest(this.groups, groupsMax)
  }

  has({ group, memberId }: WorkerRef): boolean {
    return this.groups.get(group)?.disconnects.has(memberId) === true
  }

  /** @returns whether the worker was known as disconnected */
  remove({ group, memberId }: WorkerRef): boolean {
    return this.groups.get(group)?.disconnects.delete(memberId) === true
  }

  /** The fields for a worker's `shareFetch` response. Only one that gets no records is waiting, and is warned. */
  notify(worker: WorkerRef, address: string, isIdle: boolean): DisconnectNotice | undefined {
    const watched = this.groups.get(worker.group)
    if (watched === undefined) return undefined
    const group = this.broker.shareGroup(worker.group)
    const now = this.broker.clock.now()
    if (group !== undefined && now - watched.prunedAt >= pruneMs) prune(watched, group, now)
    if (group === undefined || watched.disconnects.size === 0) {
      this.groups.delete(worker.group)
      return undefined
    }
    const machine = identifyMachine(worker.memberId, address)
    const disconnected: string[] = []
    let warning: string | undefined
    for (const [memberId, disconnect] of watched.disconnects) {
      const { at, notified } = disconnect
      const isSameMachine = machine === identifyMachine(memberId, disconnect.address)
      if (machine !== undefined && isSameMachine) disconnected.push(memberId)
      const isWarned = notified.get(worker.memberId)
      if (isWarned === false && isIdle && now - at >= reconnectMs) {
        warning ??= this.describeWait(group, memberId, disconnect)
        notified.set(worker.memberId, true)
      } else if (isWarned === undefined && notified.size < workersPerGroupMax)
        notified.set(worker.memberId, false)
    }
    return { disconnected, ...(warning !== undefined && { warning }) }
  }

  /** Undefined if the member's locks have just ended. */
  private describeWait(group: ShareGroup, id: string, origin: WorkerOrigin): string | undefined {
    const untils = [...group.partitions.values()].flatMap(partition =>
      [...partition.heldBy(id)].map(offset => partition.records.get(offset)?.until ?? 0),
    )
    const leftMs = untils.reduce((last, until) => Math.max(last, until), 0) - this.broker.now
    if (leftMs <= 0) return undefined
    return describeWait({
      subject: `share group ${group.name}: worker ${id}`,
      client: origin.client,
      address: origin.address,
      leftMs,
      held: pluralize(untils.length, 'record'),
      remedy: `${closeOnExit}, or lower recordLockDurationMs`,
    })
  }
}

/** Forgets the workers without locks. */
function prune(watched: WatchedGroup, group: ShareGroup, now: number): void {
  const holders = holdersIn(group)
  for (const id of watched.disconnects.keys()) if (!holders.has(id)) watched.disconnects.delete(id)
  watched.prunedAt = now
}

function dropOldest(map: Map<string, unknown>, sizeMax: number): void {
  if (map.size > sizeMax) map.delete(map.keys().next().value as string)
}
