// Failures known from other quorum logs: BookKeeper's #2614 (recovery reads from a server that is not fenced), #1067
// (one hanging server blocks recovery) and "limbo" (a server that lost entries reports that there are none). Also
// covers reused ids.

import { setImmediate } from 'node:timers/promises'
import { describe, expect, it, vi } from 'vitest'
import type { Loglet } from '../../../loglets/contract.ts'
import { LogletSealedError, LogletUnavailableError, position } from '../../../loglets/contract.ts'
import { FileLogletProvider } from '../../../loglets/file/file-provider.ts'
import { LogServer } from '../../../loglets/native/log-server.ts'
import { verbs } from '../../../loglets/native/messages.ts'
import { nodeClock } from '../../../loglets/ports/node-clock.ts'
import type { Placement } from '../../../loglets/registry.ts'
import { SimDisk } from '../../simulation/sim-disk.ts'
import { TestCluster } from './cluster.ts'

const id = '000000-abcdef'
const entry = (n: number): readonly Uint8Array[] => [Uint8Array.of(n)]

/** A loglet of three servers, sequenced by n1, with a client on each node. */
async function threeNodes(): Promise<{
  cluster: TestCluster
  placement: Placement
  clients: readonly Loglet[]
}> {
  const cluster = await TestCluster.of(3)
  const { registry } = cluster.at(0)
  const placement = registry.place('native') as Placement
  await registry.create(id, 'native', undefined, placement)
  const clients = await Promise.all(
    cluster.nodes.map(node => node.registry.open(id, 'native', undefined, placement)),
  )
  return { cluster, placement, clients }
}

const client = (clients: readonly Loglet[], i: number): Loglet => clients[i] as Loglet

describe('a native loglet on three log servers', () => {
  it('never acks an entry that reached one server before the others were sealed', async () => {
    const { cluster, clients } = await threeNodes()
    await client(clients, 0).append(entry(1))
    cluster.net.cut('n1')
    const late = client(clients, 0).append(entry(2))
    late.catch(() => {})
    await client(clients, 1).seal()
    expect(await client(clients, 1).checkTail()).toEqual({ tail: 1, sealed: true })
    cluster.net.heal('n1')
    await expect(late).rejects.toThrow(LogletSealedError)
    await cluster.close()
  })

  it('copies an entry that one server has to a quorum, before it reports a sealed tail after it', async () => {
    const { cluster, clients } = await threeNodes()
    await client(clients, 0).append(entry(1))
    cluster.net.cut('n1')
    const late = client(clients, 0).append(entry(2))
    await client(clients, 1).seal()
    cluster.net.heal('n1')
    await expect(late).rejects.toThrow(LogletSealedError)
    cluster.net.cut('n3')
    expect(await client(clients, 0).checkTail()).toEqual({ tail: 2, sealed: true })
    cluster.net.heal('n3')
    cluster.net.cut('n1')
    expect(await client(clients, 2).checkTail()).toEqual({ tail: 2, sealed: true })
    await cluster.close()
  })

  it.each([
    { restarted: undefined, isRestored: false, tail: 1 },
    { restarted: 0, isRestored: false, tail: 2 },
    { restarted: 1, isRestored: true, tail: 2 },
  ])(
    'copies no entry that all servers show to be uncommitted: %o',
    async ({ restarted, isRestored, tail }) => {
      const { cluster, clients } = await threeNodes()
      await client(clients, 0).append(entry(1))
      cluster.net.cut('n1')
      const late = client(clients, 0).append(entry(2))
      await client(clients, 1).seal()
      cluster.net.heal('n1')
      await expect(late).rejects.toThrow(LogletSealedError)
      if (restarted !== undefined) await cluster.restartServer(restarted, { isRestored })
      const { registry } = cluster.at(0)
      const reader = await registry.open(id, 'native', undefined, registry.place('native'))
      await vi.waitUntil(() => cluster.at(0).server.findReplica(id, 'disk'))
      const longest = cluster.at(0).server.findReplica(id, 'disk')
      // Each request tells a server the tail that its caller knows.
      longest?.observeKnownTail(1)
      await longest?.seal()
      expect(await reader.checkTail()).toEqual({ tail, sealed: true })
      await cluster.close()
    },
  )

  it.each([0, 1])(
    'finishes a seal that has stopped the sequencer but is on no quorum (client %i)',
    async i => {
      const { cluster, clients } = await threeNodes()
      await client(clients, i).append(entry(1))
      cluster.net.cut('n3')
      await expect(client(clients, 2).seal()).rejects.toThrow(LogletUnavailableError)
      cluster.net.heal('n3')
      cluster.net.cut('n2')
      await expect(client(clients, 0).append(entry(2))).rejects.toThrow(LogletSealedError)
      cluster.net.heal('n2')
      cluster.net.cut('n3')
      await expect(client(clients, i).append(entry(3))).rejects.toThrow(LogletSealedError)
      expect(await client(clients, i).checkTail()).toMatchObject({ sealed: true })
      await cluster.close()
    },
  )

  it('is sealed and read although one server never responds', async () => {
    const { cluster, clients } = await threeNodes()
    for (let n = 0; n < 10; n++) await client(clients, 0).append(entry(n))
    cluster.net.hang('n3')
    await client(clients, 1).seal()
    expect(await client(clients, 1).checkTail()).toEqual({ tail: 10, sealed: true })
    const items = await client(clients, 1).readNext(position(0), position(10), 1000)
    expect(items.map(item => item.kind)).toEqual(Array.from({ length: 10 }, () => 'entry'))
    await cluster.close()
  })

  it('does not mistake a server that lost its disk for one with an empty loglet', async () => {
    const { cluster, clients } = await threeNodes()
    cluster.net.cut('n3')
    for (let n = 0; n < 5; n++) await client(clients, 0).append(entry(n))
    cluster.net.heal('n3')
    const n2 = cluster.at(1)
    await n2.server.close()
    const disk = new SimDisk()
    await disk.mkdir('loglets')
    const files = new FileLogletProvider({ disk, root: 'loglets', clock: nodeClock })
    const { net } = n2
    n2.server = new LogServer({ net, disk, clock: nodeClock, store: 'new', root: 'loglets', files })
    cluster.net.cut('n1')
    // n2 and n3 would be a majority that knows of no acked entry.
    await expect(client(clients, 2).checkTail()).rejects.toThrow(LogletUnavailableError)
    cluster.net.heal('n1')
    expect((await client(clients, 2).checkTail()).tail).toBe(5)
    await cluster.close()
  })

  it('continues with a server that was down, which skips what the others have', async () => {
    const { cluster, clients } = await threeNodes()
    await client(clients, 0).append(entry(0))
    cluster.net.cut('n3')
    for (let n = 1; n < 20; n++) await client(clients, 0).append(entry(n))
    cluster.net.heal('n3')
    for (let n = 20; n < 25; n++) await client(clients, 0).append(entry(n))
    cluster.net.cut('n2')
    for (let n = 25; n < 30; n++) await client(clients, 0).append(entry(n))
    cluster.net.heal('n2')
    // Read through n3, whose own replica may have holes.
    let next = 0
    while (next < 30) {
      const items = await client(clients, 2).readNext(position(next), position(30), 8)
      for (const item of items) {
        if (item.kind !== 'entry') throw new Error(`${item.gap} at ${item.from}`)
        expect(item.bytes[0]).toBe(next++)
      }
    }
    await cluster.close()
  })

  it('is sealed with a server that was down at its creation, after another lost its disk', async () => {
    const cluster = await TestCluster.of(3)
    const { registry } = cluster.at(0)
    const placement = registry.place('native') as Placement
    cluster.net.cut('n3')
    await registry.create(id, 'native', undefined, placement)
    const writer = await registry.open(id, 'native', undefined, placement)
    await writer.append(entry(0))
    // From now on the sequencer sends nothing that would create the loglet on n3.
    cluster.at(0).sequencers.stop(id)
    cluster.net.heal('n3')
    cluster.net.cut('n2')
    const other = await cluster.at(2).registry.open(id, 'native', undefined, placement)
    await other.seal()
    expect(await other.checkTail()).toEqual({ tail: 1, sealed: true })
    const items = await other.readNext(position(0), position(1), 1000)
    expect(items).toMatchObject([{ kind: 'entry', bytes: Uint8Array.of(0) }])
    await cluster.close()
  })

  it('retains at most 64 MiB for a server that is down, across all sequencers of a process', async () => {
    const cluster = await TestCluster.of(3)
    const { registry, sequencers } = cluster.at(0)
    cluster.net.cut('n3')
    const ids = Array.from({ length: 32 }, (_, stripe) => `${id}.${stripe}`)
    const loglets = await Promise.all(
      ids.map(each => registry.create(each, 'native', undefined, registry.place('native'))),
    )
    for (let n = 0; n < 5; n++) await client(loglets, 0).append([new Uint8Array(1_000_000)])
    expect(sequencers.find(`${id}.0`)).toMatchObject({ base: 3, next: 5 })
    await cluster.close()
  })

  it('continues without a server whose disk is full, which reports that until it has space', async () => {
    const { cluster, clients } = await threeNodes()
    const { server, disk } = cluster.at(2)
    disk.faults.spaceLeft = 0
    const until = async (isFull: boolean): Promise<void> => {
      for (let n = 0; server.isFull !== isFull; n++) {
        await client(clients, 0).append(entry(n % 256))
        await setImmediate()
      }
    }
    await until(true)
    delete disk.faults.spaceLeft
    await until(false)
    await cluster.close()
  })

  it('does not report a trim that a full disk prevented, and completes it later', async () => {
    const { cluster, clients } = await threeNodes()
    const { disk, net } = cluster.at(2)
    disk.faults.spaceLeft = 0
    for (let n = 0; n < 3; n++) await client(clients, 0).append(entry(n))
    cluster.net.cut('n1')
    const trim = () =>
      net.call('n3', verbs.trim, { id, store: 'disk', before: 3 }, { timeoutMs: 1000 })
    await expect(trim()).rejects.toThrow('too full')
    delete disk.faults.spaceLeft
    expect(await trim()).toMatchObject({ trimmed: 3 })
    await cluster.close()
  })

  it('cannot be created again once it was removed', async () => {
    const { cluster, placement, clients } = await threeNodes()
    await client(clients, 0).append(entry(0))
    await cluster.at(0).registry.remove(id, 'native', placement)
    for (const i of [0, 1, 2]) await cluster.restartServer(i)
    await expect(cluster.at(0).registry.create(id, 'native', undefined, placement)).rejects.toThrow(
      /was removed/,
    )
    await cluster.close()
  })

  it('has no working sequencer after a seal, even if that is idle and has no local client', async () => {
    const { cluster, clients } = await threeNodes()
    const { sequencers } = cluster.at(0)
    await client(clients, 0).close()
    expect(sequencers.working(0)).toEqual([id])
    await client(clients, 1).seal()
    await expect.poll(() => sequencers.working(0)).toEqual([])
    await cluster.close()
  })

  it('has no sequencer once its segment is trimmed, and looks sealed to its writers', async () => {
    const { cluster, placement, clients } = await threeNodes()
    const { sequencers } = cluster.at(0)
    sequencers.releaseBefore(Number.parseInt(id, 10))
    await client(clients, 0).append(entry(0))
    sequencers.releaseBefore(Number.parseInt(id, 10) + 1)
    expect(sequencers.find(id)).toBeUndefined()
    await expect(client(clients, 0).append(entry(1))).rejects.toMatchObject({
      code: 'LOGLET_SEALED',
    })
    expect(() => sequencers.start(id, placement[0] ?? '', {})).toThrow(/cannot run here/)
    await cluster.close()
  })

  it('is not sequenced a second time by the same process', async () => {
    const { cluster, placement } = await threeNodes()
    const [text = ''] = placement
    cluster.at(0).sequencers.stop(id)
    expect(() => cluster.at(0).sequencers.start(id, text, {})).toThrow(/cannot run here/)
    await cluster.close()
  })

  it('finishes a seal that reached only one server before reporting it', async () => {
    const { cluster, clients } = await threeNodes()
    await client(clients, 0).append(entry(0))
    const { net } = cluster.at(1)
    const call = (node: string, verb: string) =>
      net.call(node, verb, { id, store: 'disk' }, { timeoutMs: 1000 })
    await call('n3', verbs.seal)
    expect(await client(clients, 1).checkTail()).toEqual({ tail: 1, sealed: true })
    const states = await Promise.all(['n1', 'n2', 'n3'].map(node => call(node, verbs.tail)))
    expect(states.filter(state => state.sealed === true).length).toBeGreaterThanOrEqual(2)
    await cluster.close()
  })

  it('does not tell the servers that a sealed tail is committed, because the chain may end before it', async () => {
    const { cluster, clients } = await threeNodes()
    await client(clients, 0).append(entry(0))
    const { net } = cluster.at(0)
    const stateOfFirst = () =>
      net.call('n1', verbs.tail, { id, store: 'disk' }, { timeoutMs: 1000 })
    cluster.net.cut('n1')
    const unacked = expect(client(clients, 0).append(entry(1))).rejects.toThrow(LogletSealedError)
    await expect.poll(stateOfFirst).toMatchObject({ tail: 2 })
    await client(clients, 2).seal()
    expect(await client(clients, 2).checkTail()).toEqual({ tail: 1, sealed: true })
    cluster.net.cut('n3')
    cluster.net.heal('n1')
    await unacked
    // The second call carries what the client learned from the first.
    for (let call = 0; call < 2; call++)
      expect(await client(clients, 1).checkTail()).toEqual({ tail: 2, sealed: true })
    expect((await stateOfFirst()).knownTail).toBe(1)
    await cluster.close()
  })

  it('stops its sequencer once its node learns that another node sealed it', async () => {
    const { cluster, clients } = await threeNodes()
    await client(clients, 0).append(entry(0))
    const following = client(clients, 0).waitTail(position(1))
    await client(clients, 1).seal()
    expect((await following).sealed).toBe(true)
    const append = cluster
      .at(0)
      .sequencers.find(id)
      ?.append({ entry: entry(1) })
    await expect(append).rejects.toMatchObject({ code: 'LOGLET_SEALED', outcome: 'refused' })
    await cluster.close()
  })
})
