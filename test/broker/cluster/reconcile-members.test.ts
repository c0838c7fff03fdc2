// The reconciliation of the metastore's members, on a Paxos metastore whose node n3 has a new data directory.

import { setImmediate } from 'node:timers/promises'
import { expect, it, onTestFinished } from 'vitest'
import { MemberReconciler } from '../../../broker/cluster/member-reconciler.ts'
import type { Membership } from '../../../broker/cluster/membership.ts'
import { encodeChain, firstChain } from '../../../loglets/chain.ts'
import { nodeClock } from '../../../loglets/ports/node-clock.ts'
import { type PaxosNode, paxosNodes } from '../../loglets/paxos-nodes.ts'

const chainAt = (version: number): Uint8Array =>
  encodeChain({ ...firstChain({ id: '0-a', spec: 'memory' }), version })

/** Runs the reconciliation on `node` until the test ends. @returns the warnings so far */
function reconcile({ node, store }: PaxosNode): readonly string[] {
  const warnings: string[] = []
  const membership = {
    config: { self: node },
    metaStore: store,
    peers: { joining: new Set(), setJoining: () => {}, follow: async () => [] },
    members: () => [{ node }, { node: 'n3', directory: 'new' }],
    logger: { info: () => {}, warn: ({ error }: { error: string }) => warnings.push(error) },
  } as unknown as Membership
  const stop = new AbortController()
  const clock = { ...nodeClock, sleep: () => setImmediate() }
  const options = { cluster: membership, clock, onMembership: () => {}, isPaused: () => false }
  const done = new MemberReconciler(options).run(stop.signal)
  onTestFinished(() => {
    stop.abort()
    return done
  })
  return warnings
}

it('retries without a warning after other writes overtake the change', async () => {
  const [n1, n2] = paxosNodes(3) as [PaxosNode, PaxosNode]
  n1.net.cut('n1')
  await n2.store.write(chainAt(1), 0)
  await n2.store.write(chainAt(2), 1)
  await setImmediate()
  n1.net.heal('n1')
  const warnings = reconcile(n1)
  await expect.poll(() => n1.store.members).toContain('n3@new')
  expect(warnings).toEqual([])
})

it('warns if no quorum responds', async () => {
  const [n1] = paxosNodes(3) as [PaxosNode]
  await n1.store.write(chainAt(1), 0)
  n1.net.cut('n1')
  const warnings = reconcile(n1)
  await expect.poll(() => warnings).toEqual([expect.stringContaining('2 of 3 nodes are needed')])
})
