// Counts what the nodes store and expose, without knowing any feature: files by path pattern, JSON by path, the state
// by key prefix, and metric series by family.

import { readdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { allKeys } from '../../../../broker/core/state/store/keys.ts'
import { sizeOfPair } from '../../../../broker/core/state/store/store.ts'
import { nodeNames } from '../../../support/broker/cluster/three-nodes.ts'
import type { AgingCluster } from '../cluster.ts'
import { Counts, toPattern } from './counts.ts'

/** The sums over all nodes. */
export async function countNodes(cluster: AgingCluster): Promise<Counts> {
  const counts = new Counts()
  for (const node of nodeNames) {
    const { log, store } = cluster.node(node).broker['engine'].options
    countFiles(counts, cluster.nodes.data(node), '.')
    countJson(counts, 'chain ', log.chain)
    for (const row of store.range(allKeys)) {
      const [[prefix]] = row
      counts.add(`state prefix ${prefix}`)
      counts.add(`state prefix ${prefix} bytes`, sizeOfPair(row))
    }
    for (const [family] of (await cluster.http(node, '/metrics')).matchAll(/^\w+/gm)) {
      counts.add(`metric ${toPattern(family)}`)
    }
  }
  counts.add('file descriptors', readdirSync('/dev/fd').length)
  return counts
}

function countFiles(counts: Counts, root: string, relative: string): void {
  const [path, pattern] = [join(root, relative), toPattern(relative)]
  try {
    const stats = statSync(path)
    if (stats.isDirectory()) {
      counts.add(`directory ${pattern}`)
      for (const name of readdirSync(path)) {
        // This also covers names that have no common pattern.
        counts.add(`directory ${pattern} entries`)
        countFiles(counts, root, join(relative, name))
      }
      return
    }
    counts.add(`file ${pattern}`)
    counts.add(`file ${pattern} bytes`, stats.size)
    if (path.endsWith('.json'))
      countJson(counts, `file ${pattern} `, JSON.parse(readFileSync(path, 'utf8')))
  } catch (error) {
    // The node has just deleted it.
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error
  }
}

function countJson(counts: Counts, path: string, value: unknown): void {
  if (typeof value === 'string') counts.add(`${path} bytes`, value.length)
  if (typeof value !== 'object' || value === null) return
  for (const [key, member] of Object.entries(value)) {
    counts.add(`${path}.*`)
    countJson(counts, `${path}.${toPattern(key)}`, member)
  }
}
