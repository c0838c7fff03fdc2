// This broker's copy of each log server's inventory (loglets/native/backfill/inventory.ts).

import {
  absentStatus,
  type InventoryPage,
  type InventoryRequest,
  parseStatus,
  type RepairStats,
  type ReplicaStatus,
  repairVerbs,
} from '../../../loglets/native/backfill/repair-messages.ts'
import type { LogServerId } from '../../../loglets/native/placement.ts'
import { NetError, type NodeId, RemoteError } from '../../../loglets/ports/net.ts'
import { type Ranges, span } from '../../../loglets/ranges.ts'
import type { PeerPoller, PollOptions } from '../../core/load/peer-poller.ts'
import type { Leaf } from './leaves.ts'

export interface ServerInventory extends LogServerId {
  readonly incarnation: string
  readonly revision: number
  readonly version: number
  readonly stats: RepairStats
  readonly replicas: ReadonlyMap<string, ReplicaStatus>
}

/** The inventories of the servers that responded to one poll. */
export type Reports = ReadonlyMap<NodeId, ServerInventory>

/** A leaf, with what its servers have reported. */
export interface LeafSurvey extends Leaf {
  readonly trimmed: number
  /** The positions that a complete replica has. For an open leaf, they end at the highest reported tail. */
  readonly required: Ranges
  readonly replicas: readonly ReplicaSurvey[]
}

export interface ReplicaSurvey {
  readonly server: LogServerId
  /** Both are undefined if the server has not responded. */
  readonly status: ReplicaStatus | undefined
  readonly held: Ranges | undefined
}

const timeoutMs = 3000

export class Inventories {
  private readonly poller: PeerPoller
  private last: Reports = new Map()

  constructor(poller: PeerPoller) {
    this.poller = poller
  }

  /** Each inventory in the result is newer than the call. One call at a time. */
  async poll(
    servers: readonly LogServerId[],
    fields: Pick<InventoryRequest, 'version' | 'isBusy' | 'firstIndex'>,
    options: Omit<PollOptions, 'timeoutMs'>,
  ): Promise<Reports> {
    const found = await Promise.all(servers.map(server => this.fetch(server, fields, options)))
    this.last = new Map(found.flatMap(each => (each === undefined ? [] : [[each.node, each]])))
    return this.last
  }

  private async fetch(
    { node, store }: LogServerId,
    fields: Pick<InventoryRequest, 'version' | 'isBusy' | 'firstIndex'>,
    options: Omit<PollOptions, 'timeoutMs'>,
  ): Promise<ServerInventory | undefined> {
    const before = this.last.get(node)
    const replicas = new Map(before?.replicas)
    let { incarnation = '', revision = 0 } = before ?? {}
    try {
      for (let pages = 0; ; pages++) {
        const request = { ...fields, store, incarnation, revision }
        const page = (await this.poller.poll(node, repairVerbs.inventory, () => request, {
          ...options,
          timeoutMs,
          ...(pages > 0 && { expedite: AbortSignal.abort() }),
        })) as InventoryPage
        if (page.isFirst) replicas.clear()
        for (const status of page.replicas.map(parseStatus)) {
          if (status.condition === 'absent' && status.problem === '') replicas.delete(status.id)
          else replicas.set(status.id, status)
        }
        incarnation = page.incarnation
        revision = page.revision
        const { version, stats } = page
        if (page.isLast) return { node, store, incarnation, revision, version, stats, replicas }
      }
    } catch (error) {
      // Health reports the replicas of this server as unknown.
      if (isCallError(error)) return undefined
      throw error
    }
  }
}

/** Whether a node did not respond, or responded with an error. */
export function isCallError(error: unknown): error is NetError | RemoteError {
  return error instanceof NetError || error instanceof RemoteError
}

/** Whether `held` is all that the replica has. */
export function isSurveyed({ status }: ReplicaSurvey): boolean {
  return status?.condition === 'ready' || status?.condition === 'absent'
}

/** Undefined if the server has not responded, or has another disk now. */
export function statusOn(
  reports: Reports,
  server: LogServerId,
  id: string,
): ReplicaStatus | undefined {
  const inventory = reports.get(server.node)
  return inventory?.store === server.store
    ? (inventory.replicas.get(id) ?? absentStatus(id))
    : undefined
}

/** `trimPoint` is the log's. What one replica has trimmed counts as trimmed too, since a trim needs only a quorum. */
export function surveyLeaf(leaf: Leaf, reports: Reports, trimPoint: number): LeafSurvey {
  const replicas = leaf.servers.map(server => {
    const status = statusOn(reports, server, leaf.id)
    return { server, status, held: status?.held }
  })
  const highest = (key: 'trimmed' | 'tail'): number =>
    Math.max(...replicas.map(({ status }) => status?.[key] ?? 0))
  const trimmed = Math.max(leaf.from, leaf.toPosition(trimPoint), highest('trimmed'))
  return { ...leaf, replicas, trimmed, required: span(trimmed, leaf.to ?? highest('tail')) }
}
