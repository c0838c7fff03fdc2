// Rolls back one of two replicas in a simulated cluster of three nodes.

import { expect } from 'vitest'
import { lastSegment } from '../../../../../loglets/chain.ts'
import { nativePlacements } from '../../../../../loglets/native/placement.ts'
import type { SimNodes } from './sim-nodes.ts'

export interface Rollback {
  /** The prefix of a striped spec. */
  readonly stripes?: string
  /** The state of n1 is on another disk, which is not rolled back. */
  readonly keepsState?: boolean
  /** n2 keeps running, without links. */
  readonly isPartitioned?: boolean
  /** The time before n2 leaves. By default, both brokers have stored their states then. */
  readonly commitMs?: number
}

/**
 * n1 and n2 acknowledge records while n3 is down. Then n2 leaves, n1 restarts without them, and n3 returns.
 * @returns a function that brings n2 back
 */
export async function rollBack(
  nodes: SimNodes,
  { stripes = '', keepsState = false, isPartitioned = false, commitMs = 31_000 }: Rollback = {},
): Promise<() => void> {
  const [n1, n2, n3] = [nodes.machine('n1'), nodes.machine('n2'), nodes.machine('n3')]
  // The rollback must undo no vote of the metastore. So this record keeps the first segment in the chain, and the
  // members' directories are recorded first.
  await nodes.write('first')
  await nodes.clock.sleep(3000)
  await n3.stop('SIGTERM')
  await nodes.strict.until('n3 to be down', 10_000, () => nodes.reports('NODE_UNREACHABLE'))
  // With `sync=`, the segment leaves out the absent node.
  await nodes.request('switchLog', { spec: `${stripes}native,sync=10ms` })
  await nodes.write('kept')
  const [leaf] = nativePlacements(lastSegment(n1.log?.chain ?? expect.unreachable()))
  expect(leaf?.servers).toHaveLength(2)
  await nodes.clock.sleep(1000)
  const version = n1.log?.chain.version
  const restore = n1.snapshot({ keepsState })
  for (let i = 0; i < 5; i++) await nodes.write('lost')
  await nodes.clock.sleep(commitMs)
  const heal = nodes.peers.links.impairBoth('n2', nodes.names, { filter: 'drop all' })
  await Promise.all([n1.stop('SIGTERM'), isPartitioned || n2.stop('SIGKILL')])
  expect(n1.log?.chain.version).toBe(version)
  await restore()
  n1.start()
  n3.start()
  return () => {
    heal()
    n2.start()
  }
}

/** After {@link rollBack}, the log grows past the state of n2, which could not start otherwise. Then n2 returns. */
export async function continueWithoutEntries(nodes: SimNodes, rollback?: Rollback): Promise<void> {
  const bringBack = await rollBack(nodes, rollback)
  await nodes.untilServing('n1', 'n3')
  for (let i = 0; i < 80; i++) await nodes.write('later')
  bringBack()
}
