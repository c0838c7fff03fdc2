// The part of `log verify` that reads each replica, on its own server. A server records the gaps that it finds, so they
// are repaired like any others.

import type { NodeId } from '../../../loglets/ports/net.ts'
import { type Ranges, subtract, union } from '../../../loglets/ranges.ts'
import type { VerifyResult } from '../../core/engine/verify-log.ts'
import { isCallError, type LeafSurvey, type ReplicaSurvey } from './inventories.ts'
import type { RepairCalls } from './repair-calls.ts'

export interface VerifyReplicasOptions {
  readonly calls: RepairCalls
  /** The leaves of the latest chain, with fresh reports. */
  readonly survey: () => Promise<readonly LeafSurvey[]>
  readonly isInSync: (leaf: LeafSurvey, node: NodeId) => boolean
}

/** The ranges that are corrupt, missing or unreadable on some replica. */
export async function verifyReplicas(
  options: VerifyReplicasOptions,
): Promise<VerifyResult['damaged']> {
  const leaves = await options.survey()
  const nodes = new Set(leaves.flatMap(({ servers }) => servers.map(({ node }) => node)))
  const results = new Map<string, Ranges | Error>()
  const verifyNode = async (node: NodeId): Promise<void> => {
    for (const leaf of leaves) {
      const replica = leaf.replicas.find(({ server }) => server.node === node)
      if (replica !== undefined)
        results.set(keyOf(leaf, replica), await verifyReplica(options, leaf, replica))
    }
  }
  await Promise.all([...nodes].map(verifyNode))
  // Replicas that were trimmed, moved or replaced meanwhile no longer matter.
  return (await options.survey()).flatMap(leaf =>
    leaf.replicas.flatMap(replica => {
      const result = results.get(keyOf(leaf, replica))
      if (result === undefined) return []
      const { node } = replica.server
      const { required, toLsn } = leaf
      // Entries past a replica's end cannot be found by reading it. Those of an open leaf may be in flight.
      const isBehind = leaf.end !== undefined && !options.isInSync(leaf, node)
      const unread = isBehind ? subtract(required, replica.held ?? required) : []
      const problem =
        result instanceof Error
          ? `cannot be read: ${result.message}`
          : 'is corrupt or incomplete here'
      const detail = `the replica of segment ${leaf.segment.index} on node ${node} ${problem}`
      const ranges = result instanceof Error ? required : union([result, unread])
      return ranges.map(([from, to]) => ({
        from: toLsn(from),
        to: toLsn(to - 1) + 1,
        kind: 'replica',
        detail,
      }))
    }),
  )
}

async function verifyReplica(
  { calls, isInSync }: VerifyReplicasOptions,
  leaf: LeafSurvey,
  { server, status }: ReplicaSurvey,
): Promise<Ranges | Error> {
  if (status === undefined) return new Error('the node is down, was removed, or has a new disk')
  if (calls.hasFailedDisk(server.node)) return new Error('its disk hangs, or is offline')
  // A known gap in a replica that is in sync is only seconds old, and is being filled.
  const isCurrent = isInSync(leaf, server.node)
  if (isCurrent && status.condition === 'absent') return []
  try {
    return subtract(
      await calls.verify(leaf, server),
      isCurrent ? subtract(leaf.required, status.held) : [],
    )
  } catch (error) {
    if (isCallError(error)) return error
    throw error
  }
}

const keyOf = ({ id }: LeafSurvey, { server }: ReplicaSurvey): string =>
  `${id} ${server.node}@${server.store}`
