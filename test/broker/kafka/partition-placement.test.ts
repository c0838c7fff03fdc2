// Generated clusters with nodes that are down, behind or impaired, checked against what Kafka's tools assume.

import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import {
  PartitionPlacement,
  type PlacedNode,
  type Replication,
} from '../../../broker/kafka/partition-placement.ts'

const check = { seed: 1, numRuns: 100 }
type State = 'healthy' | 'down' | 'behind' | 'impaired'

function nodeOf(index: number, rack: string | undefined, state: State = 'healthy'): PlacedNode {
  return {
    node: `n${index + 1}`,
    nodeId: index + 1,
    ...(rack !== undefined && { rack }),
    isBroker: true,
    isMember: true,
    isUp: state !== 'down',
    isLive: state !== 'down',
    isImpaired: state === 'impaired',
    isOutOfSync: state === 'down' || state === 'behind',
  }
}

const state = fc.constantFrom<State>('healthy', 'healthy', 'healthy', 'down', 'behind', 'impaired')
const rack = fc.constantFrom('a', 'b', 'c', undefined)
const factor = fc.constantFrom(1, 3, 5)
const firstSlot = fc.nat(2 ** 32 - 1)
const slotsFrom = (first: number, count: number): readonly number[] =>
  Array.from({ length: count }, (_, i) => first + i)
const complete = (replicas: number): Replication => ({ factor: replicas, fewestInSync: undefined })

/** The first node is healthy. */
const cluster = fc
  .tuple(rack, fc.array(fc.tuple(rack, state), { maxLength: 11 }))
  .map(([first, others]) => [
    nodeOf(0, first),
    ...others.map(([own, condition], i) => nodeOf(i + 1, own, condition)),
  ])

function spread(ids: readonly number[], of: readonly PlacedNode[]): number {
  const counts = of.map(({ nodeId }) => ids.filter(id => id === nodeId).length)
  return Math.max(...counts) - Math.min(...counts)
}

it('a healthy cluster shows complete replica sets across its racks, led by their first replica', async () => {
  await fc.assert(
    fc.property(
      fc.array(rack, { minLength: 1, maxLength: 12 }),
      factor,
      firstSlot,
      (racks, replicas, first) => {
        const nodes = racks.map((own, i) => nodeOf(i, own))
        const placement = new PartitionPlacement(nodes, complete(replicas))
        const rackOf = (id: number): string | number => racks[id - 1] ?? id
        const rackCount = new Set(nodes.map(({ nodeId }) => rackOf(nodeId))).size
        for (const slot of slotsFrom(first, 12)) {
          const { leaderId, replicaNodes, isrNodes, offlineReplicas } = placement.replicas(slot)
          expect(new Set(replicaNodes).size).toBe(Math.min(replicas, nodes.length))
          expect(new Set(replicaNodes.map(rackOf)).size).toBe(Math.min(replicas, rackCount))
          expect([leaderId, isrNodes, offlineReplicas]).toEqual([replicaNodes[0], replicaNodes, []])
        }
      },
    ),
    check,
  )
})

it('each partition names the missing replicas of the log, and has a leader that is in sync', async () => {
  await fc.assert(
    fc.property(
      cluster,
      fc.constantFrom(3, 5),
      fc.nat(),
      firstSlot,
      (nodes, wanted, choice, first) => {
        const replicas = Math.min(wanted, nodes.length)
        const outOfSync = nodes.filter(node => node.isOutOfSync).map(node => node.nodeId)
        fc.pre(outOfSync.length > 0)
        const missing = 1 + (choice % Math.min(outOfSync.length, replicas - 1))
        const fewestInSync = replicas - missing
        const placement = new PartitionPlacement(nodes, { factor: replicas, fewestInSync })
        for (const slot of slotsFrom(first, 12)) {
          const { leaderId, replicaNodes, isrNodes, offlineReplicas } = placement.replicas(slot)
          expect(new Set(replicaNodes).size).toBe(replicas)
          expect(isrNodes).toEqual(replicaNodes.filter(id => !outOfSync.includes(id)))
          expect(isrNodes.length).toBeLessThanOrEqual(fewestInSync)
          expect(offlineReplicas).toEqual(replicaNodes.filter(id => nodes[id - 1]?.isUp === false))
          expect(isrNodes).toContain(leaderId)
          expect(nodes[leaderId - 1]?.isImpaired).toBe(false)
        }
      },
    ),
    check,
  )
})

it('the healthy brokers keep their partitions, and share those of the others evenly', async () => {
  await fc.assert(
    fc.property(cluster, firstSlot, fc.integer({ min: 1, max: 400 }), (nodes, first, count) => {
      const healthy = nodes.filter(node => !node.isOutOfSync && !node.isImpaired)
      const placement = new PartitionPlacement(nodes, { factor: 3, fewestInSync: 2 })
      const slots = slotsFrom(first, count)
      const leaders = slots.map(slot => placement.leaderId(slot))
      expect(spread(leaders, healthy)).toBeLessThanOrEqual(2)
      for (const [i, slot] of slots.entries()) {
        const preferred = nodes[slot % nodes.length] as PlacedNode
        if (healthy.includes(preferred)) expect(leaders[i]).toBe(preferred.nodeId)
      }
    }),
    check,
  )
})

it('a rack with a usable broker has a read replica, which its consumers see among the replicas', async () => {
  await fc.assert(
    fc.property(cluster, factor, firstSlot, (nodes, replicas, first) => {
      const placement = new PartitionPlacement(nodes, { factor: replicas, fewestInSync: 2 })
      const usable = nodes.filter(node => node.rack === 'a' && node.isLive && !node.isImpaired)
      for (const slot of slotsFrom(first, 12)) {
        const nodeId = placement.readReplica('a', slot)
        if (usable.length === 0) expect(nodeId).toBeUndefined()
        else {
          expect(usable.map(node => node.nodeId)).toContain(nodeId)
          expect(placement.replicasForRack('a', slot).replicaNodes).toContain(nodeId)
        }
      }
    }),
    check,
  )
})

it.each([
  ['round-robin', 'abcabcabc'],
  ['rack by rack', 'aaabbbccc'],
  ['in pairs', 'aabbcc'],
  ['in fours', 'abcabcabcabc'],
])('brokers that are numbered %s share the replicas of their rack', (_, racks) => {
  const nodes = Array.from(racks, (own, i) => nodeOf(i, own))
  const placement = new PartitionPlacement(nodes, complete(3))
  const replicas = slotsFrom(7, 60 * nodes.length).flatMap(s => placement.replicas(s).replicaNodes)
  expect(spread(replicas, nodes)).toBe(0)
})

it('a broker that is down and holds no replica is not reported as a missing one', () => {
  const nodes = [0, 1, 2, 3].map(i => nodeOf(i, undefined))
  const down = nodes.with(3, { ...nodeOf(3, undefined, 'down'), isOutOfSync: false })
  const placement = new PartitionPlacement(down, complete(3))
  for (const slot of slotsFrom(0, 12))
    expect(placement.replicas(slot).isrNodes.toSorted((a, b) => a - b)).toEqual([1, 2, 3])
})

it('a log server leads nothing, and is listed if brokers are too few or its replica is missing', () => {
  const server = (i: number, condition?: State): PlacedNode => ({
    ...nodeOf(i, undefined, condition),
    isBroker: false,
    isLive: false,
  })
  const [first, second, third] = [0, 1, 2].map(i => nodeOf(i, undefined))
  const few = [first as PlacedNode, server(3), server(4), server(5)]
  expect(new PartitionPlacement(few, complete(3)).replicas(1)).toMatchObject({
    leaderId: 1,
    isrNodes: [1, 4, 5],
  })
  const many = [first, second, third, server(3), server(4), server(5, 'down')] as PlacedNode[]
  expect(new PartitionPlacement(many, { factor: 3, fewestInSync: 2 }).replicas(0)).toEqual({
    leaderId: 1,
    replicaNodes: [1, 2, 6],
    isrNodes: [1, 2],
    offlineReplicas: [6],
  })
})

it('a leader that is not known to be in sync is in its ISR, which does not grow otherwise', () => {
  const isrOf = (nodes: readonly PlacedNode[], fewestInSync: number): readonly number[] =>
    new PartitionPlacement(nodes, { factor: 3, fewestInSync }).replicas(0).isrNodes
  const leader = nodeOf(0, 'a', 'behind')
  expect(isrOf([leader, nodeOf(1, 'b', 'down'), nodeOf(2, 'c', 'down')], 0)).toEqual([1])
  const logServers = [1, 2].map(i => ({ ...nodeOf(i, 'b'), isBroker: false, isLive: false }))
  expect(isrOf([leader, ...logServers], 2)).toEqual([1, 2])
})
