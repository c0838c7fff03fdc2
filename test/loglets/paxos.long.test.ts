// The Paxos metastore, beyond the common metastore contract: quorums, restarts, lost disks and membership changes.

import { describe, expect, it } from 'vitest'
import { MetaStoreUnavailableError } from '../../loglets/metastore/metastore.ts'
import { paxosVerbs } from '../../loglets/metastore/paxos/acceptor.ts'
import { recordMessage } from '../../loglets/metastore/paxos/record.ts'
import { SimDisk } from '../simulation/sim-disk.ts'
import { type PaxosNode, paxosNodes } from './paxos-nodes.ts'

const text = (s: string): Uint8Array => new TextEncoder().encode(s)
const said = (bytes: Uint8Array | undefined): string | undefined =>
  bytes === undefined ? undefined : new TextDecoder().decode(bytes)
const at = (nodes: readonly PaxosNode[], i: number): PaxosNode => nodes[i] as PaxosNode
const readBy = async (node: PaxosNode): Promise<string | undefined> =>
  said((await node.store.read()).value)

describe('a Paxos metastore on three nodes', () => {
  it('continues without any one of them, which catches up later', async () => {
    const nodes = paxosNodes(3)
    await at(nodes, 0).store.write(text('one'), 0)
    at(nodes, 1).net.cut('n3')
    expect(await at(nodes, 1).store.write(text('two'), 1)).toEqual({ ok: true, version: 2 })
    at(nodes, 1).net.heal('n3')
    expect(await readBy(at(nodes, 2))).toBe('two')
    expect(await at(nodes, 2).store.write(text('late'), 1)).toMatchObject({ ok: false, version: 2 })
  })

  it('does nothing without a quorum, and reports that', async () => {
    const nodes = paxosNodes(3)
    await at(nodes, 0).store.write(text('one'), 0)
    at(nodes, 0).net.cut('n2')
    at(nodes, 0).net.cut('n3')
    await expect(at(nodes, 0).store.read()).rejects.toThrow(MetaStoreUnavailableError)
    await expect(at(nodes, 0).store.write(text('two'), 1)).rejects.toThrow(
      '2 of 3 nodes are needed',
    )
  })

  it('keeps a write that only its proposer saw, when another finishes it', async () => {
    const nodes = paxosNodes(3)
    // The proposer dies after the others accepted, but before it announces the decision.
    await at(nodes, 0).store.write(text('mine'), 0)
    at(nodes, 0).net.cut('n1')
    expect(await readBy(at(nodes, 1))).toBe('mine')
    expect(await readBy(at(nodes, 2))).toBe('mine')
  })

  it('keeps promises and values when all nodes restart', async () => {
    const nodes = paxosNodes(3)
    await at(nodes, 0).store.write(text('one'), 0)
    for (const node of nodes) {
      node.disk.crash(() => 'none')
      node.restart()
    }
    expect(await readBy(at(nodes, 2))).toBe('one')
    expect(await at(nodes, 1).store.write(text('two'), 1)).toEqual({ ok: true, version: 2 })
  })

  it('does not count the vote of a node that lost its disk', async () => {
    const nodes = paxosNodes(3)
    at(nodes, 0).net.cut('n3')
    await at(nodes, 0).store.write(text('one'), 0)
    at(nodes, 0).net.heal('n3')
    // n2 forgets its vote. With n3, which never had one, it would form a quorum that knows nothing.
    at(nodes, 1).restart({ disk: new SimDisk(), store: 'another-disk' })
    at(nodes, 0).net.cut('n1')
    await expect(at(nodes, 2).store.read()).rejects.toThrow(/data directory/)
    at(nodes, 0).net.heal('n1')
    expect(await readBy(at(nodes, 2))).toBe('one')
  })

  it('ignores another metastore on the same nodes, even one with a higher version', async () => {
    const [ours, others] = [paxosNodes(3), paxosNodes(3)]
    await at(ours, 0).store.write(text('ours'), 0)
    for (let version = 0; version < 5; version++)
      await at(others, 0).store.write(text('theirs'), version)
    await at(others, 2).acceptor.flush()
    // The third node comes back with its disk from the other cluster.
    at(ours, 2).restart({ disk: at(others, 2).disk, store: 'n3-disk' })
    expect(await at(ours, 0).store.write(text('two'), 1)).toEqual({ ok: true, version: 2 })
    expect(await readBy(at(ours, 1))).toBe('two')
    await expect(at(ours, 2).store.read()).rejects.toThrow(/belongs to another cluster/)
    expect((await at(ours, 2).acceptor.decided()).version).toBe(5)
    const theirs = await at(others, 2).acceptor.decided()
    await expect(at(ours, 0).acceptor.hear(theirs)).rejects.toMatchObject({ code: 'PEER_CLUSTER' })
    expect(await readBy(at(ours, 0))).toBe('two')
  })

  it('changes its members without changing the value', async () => {
    const nodes = paxosNodes(3, 2)
    await at(nodes, 0).store.write(text('one'), 0)
    const before = at(nodes, 0).store.members
    const wanted = ['n3@n3-disk', 'n4@n4-disk', 'n5@n5-disk']
    expect(await at(nodes, 0).store.changeMembers(before, wanted)).toEqual(wanted)
    // The two removed nodes are no longer needed.
    at(nodes, 0).net.cut('n1')
    at(nodes, 0).net.cut('n2')
    expect(await readBy(at(nodes, 4))).toBe('one')
    expect(await at(nodes, 3).store.write(text('two'), 1)).toEqual({ ok: true, version: 2 })
    // A node that missed the change loses the race.
    expect(await at(nodes, 2).store.changeMembers(before, before)).toEqual(wanted)
  })

  it('does not vote below a ballot that it promised before a crash', async () => {
    const [first] = paxosNodes(3)
    const node = first as PaxosNode
    const caller = node.net.endpoint('caller')
    const before = recordMessage(await node.acceptor.decided())
    const record = { ...before, instance: 1, version: 1, value: text('x'), id: 'x' }
    const call = async (verb: string, round: number): Promise<unknown> => {
      const request = { before, record, ballot: { round, by: 'caller' } }
      return (await caller.call('n1', verb, request, { timeoutMs: 1000 })).status
    }
    expect(await call(paxosVerbs.prepare, 5)).toBe('promised')
    node.disk.crash(() => 'none')
    node.restart()
    expect(await call(paxosVerbs.accept, 4)).toBe('outbid')
    expect(await call(paxosVerbs.accept, 5)).toBe('accepted')
  })
})
