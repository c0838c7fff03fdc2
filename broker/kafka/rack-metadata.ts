// Adjusts the metadata for a consumer with `client.rack`, where its client would otherwise not follow read-replicas.ts.
// A connection's rack is known from its fetches, so producers and tools are not affected.

import type { RequestContext } from './api-handler.ts'
import type { PartitionPlacement, PartitionReplicas } from './partition-placement.ts'

export type ReplicasAt = (slot: number) => PartitionReplicas

/** From 2.1, librdkafka leaves a preferred replica that is down, and requests a later version of Metadata. */
const oldLibrdkafkaVersionMax = 4
const noLeader = -1

/** The replicas of the partitions, for one Metadata response. */
export function replicasForClient(
  { caller, version }: RequestContext,
  placement: PartitionPlacement,
): ReplicasAt {
  const { readReplicas } = caller
  const { rack } = readReplicas
  // Java's consumer ignores a preferred read replica that is not one of the partition's replicas.
  if (rack !== '' && caller.isJava) return slot => placement.replicasForRack(rack, slot)
  const isOld = version <= oldLibrdkafkaVersionMax && caller.isLibrdkafka
  if (rack === '' || !isOld || !placement.hasStoppedBroker(rack))
    return slot => placement.replicas(slot)
  // The client waits five minutes for a preferred replica that is down, unless the leader changes. It requests metadata
  // each second meanwhile, so each response names other leaders.
  const steps = ++readReplicas.leaderRotations
  const leaders =
    placement.leaderIds.length > 1 ? placement.leaderIds : [...placement.leaderIds, noLeader]
  return slot => {
    const replicas = placement.replicas(slot)
    const leaderId = leaders[
      (leaders.indexOf(replicas.leaderId) + steps) % leaders.length
    ] as number
    return { ...replicas, leaderId }
  }
}
