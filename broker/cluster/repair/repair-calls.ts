// A broker's requests about one replica (loglets/native/backfill/repair-messages.ts).

import {
  type BackfillRequest,
  parseStatus,
  type ReplicaStatus,
  rangesField,
  repairVerbs,
} from '../../../loglets/native/backfill/repair-messages.ts'
import { countField } from '../../../loglets/native/messages.ts'
import { encodePlacement, type LogServerId } from '../../../loglets/native/placement.ts'
import type { Message, Net, NodeId } from '../../../loglets/ports/net.ts'
import { intersect, type Ranges, union } from '../../../loglets/ranges.ts'
import type { LeafSurvey } from './inventories.ts'
import { replicaBytes } from './repair-plan.ts'

const timeoutMs = 30_000

/** Each method throws a NetError, a RemoteError or the signal's reason. */
export class RepairCalls {
  /** A request that needs such a node's disk would time out. */
  readonly hasFailedDisk: (node: NodeId) => boolean
  private readonly net: Net
  private readonly signal: AbortSignal

  constructor(
    net: Net,
    signal: AbortSignal,
    hasFailedDisk: (node: NodeId) => boolean = () => false,
  ) {
    this.hasFailedDisk = hasFailedDisk
    this.net = net
    this.signal = signal
  }

  /** Copies for a few seconds at most. `version` must be that of a chain with this leaf. */
  async backfill(
    leaf: LeafSurvey,
    server: LogServerId,
    fields: Pick<BackfillRequest, 'wanted' | 'version' | 'leave'>,
  ): Promise<ReplicaStatus> {
    const { id, sequencer, trimmed, end, replicas } = leaf
    // Prefer a local copy, and spare the sequencer's node, which sends the most.
    const cost = ({ node }: LogServerId): number => {
      if (node === server.node) return 0
      if (this.hasFailedDisk(node)) return 3
      return node === sequencer.node ? 2 : 1
    }
    const sources = replicas.flatMap(each => ((each.held?.length ?? 0) > 0 ? [each.server] : []))
    const servers = sources.length > 0 ? sources.sort((a, b) => cost(a) - cost(b)) : [server]
    const placement = encodePlacement({ ...leaf, servers })
    const request: BackfillRequest = {
      ...fields,
      id,
      placement,
      trimmed,
      end,
      bytes: replicaBytes(leaf),
    }
    return parseStatus(await this.call(server, repairVerbs.backfill, request))
  }

  /** Has the server read its whole replica. Returns the required positions that it found corrupt or missing. */
  async verify({ id, required }: LeafSurvey, server: LogServerId): Promise<Ranges> {
    const gaps: Ranges[] = []
    for (let from = 0, end = required[0]?.[1] ?? 0; from < end; ) {
      const page = await this.call(server, repairVerbs.verify, { id, from })
      gaps.push(rangesField(page, 'gaps'))
      from = countField(page, 'next')
      end = Math.min(end, countField(page, 'end'))
    }
    return intersect(required, union(gaps))
  }

  /** Removes a replica that the chain at `version` does not use. */
  async collect(server: LogServerId, id: string, version: number): Promise<void> {
    await this.call(server, repairVerbs.collect, { id, version })
  }

  private call({ node, store }: LogServerId, verb: string, request: Message): Promise<Message> {
    return this.net.call(node, verb, { ...request, store }, { timeoutMs, signal: this.signal })
  }
}
