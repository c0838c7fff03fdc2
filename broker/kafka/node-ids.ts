// Kafka's numeric ids for the nodes of a cluster. An id depends on the other nodes' names when it is first chosen, so
// it is then stored in the chain.

import { createHash } from 'node:crypto'
import type { Chain } from '../../loglets/chain.ts'
import { annotationOf, withAnnotation } from '../../loglets/chain-annotation.ts'
import { annotations, type StoredNodeIds } from '../core/host/chain-annotations.ts'

/** A node that has left keeps its id until this many newer ones have left too. */
const formerNodesMax = 64

/** A node without a stored id gets the number at the end of its name if that is unique, or else a hash. */
export function assignNodeIds(
  nodes: readonly string[],
  stored: StoredNodeIds = [],
): ReadonlyMap<string, number> {
  const ids = new Map(stored)
  const taken = new Set(ids.values())
  const added = nodes.filter(node => !ids.has(node)).sort()
  const suffixes = added.map(numericSuffix)
  // With nothing stored, these are the ids of releases up to 0.9.1.
  const areUnique = !suffixes.includes(undefined) && new Set(suffixes).size === suffixes.length
  for (const [i, node] of added.entries()) {
    let id = areUnique ? (suffixes[i] as number) : hashNodeId(node)
    for (let salt = ''; taken.has(id); salt += '+') id = hashNodeId(node + salt)
    taken.add(id)
    ids.set(node, id)
  }
  return new Map(nodes.map(node => [node, ids.get(node) as number]))
}

/** Returns the same chain if it has the ids of all these nodes. */
export function withNodeIds(chain: Chain, nodes: readonly string[]): Chain {
  const stored = annotationOf(chain, annotations.kafkaNodeIds) ?? []
  const known = new Map(stored)
  if (nodes.every(node => known.has(node))) return chain
  const ids = assignNodeIds(nodes, stored)
  const former = stored.filter(([node]) => !ids.has(node)).slice(-formerNodesMax)
  return withAnnotation({ ...chain, version: chain.version + 1 }, annotations.kafkaNodeIds, [
    ...former,
    ...ids,
  ])
}

export function hashNodeId(node: string): number {
  return createHash('sha1').update(node).digest().readUInt32BE() >>> 1
}

/** The trailing number of a node name, such as 2 for `node-2`. */
function numericSuffix(node: string): number | undefined {
  const digits = /\d{1,6}$/.exec(node)?.[0]
  return digits === undefined ? undefined : Number(digits)
}
