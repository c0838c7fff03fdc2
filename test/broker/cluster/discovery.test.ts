// Registration, failure detection and fencing, in simulated time.

import { describe, expect, it } from 'vitest'
import { uniqueNodeId } from '../../../broker/cluster/cluster-settings.ts'
import { Discovery, evictAfterMs } from '../../../broker/cluster/discovery.ts'
import { featureLevel, minimumLevel } from '../../../broker/core/state/feature-level.ts'
import { BackendMetaStore } from '../../../loglets/metastore/backend-metastore.ts'
import { MemoryMetaStore } from '../../../loglets/metastore/memory.ts'
import { MetaStoreUnavailableError } from '../../../loglets/metastore/metastore.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { SimDisk } from '../../simulation/sim-disk.ts'
import { Process, World } from '../../simulation/world.ts'

interface Node {
  readonly discovery: Discovery
  readonly incarnation: string
  readonly process: Process
  /** The names in its peer list. */
  readonly peers: ReadonlySet<string>
}

const hour = 3_600_000
const silent = { info: () => {}, warn: () => {}, error: () => {} }
const chain = Uint8Array.of(1)

class Cluster {
  readonly world = new World(1)
  readonly requests = { reads: 0, writes: 0 }
  /** The nodes that can connect to each other. */
  readonly reachable = new Set<string>()
  isStoreDown = false
  private readonly store = new MemoryMetaStore()

  sleep(ms: number): Promise<void> {
    return new Process(this.world).sleep(ms)
  }

  async start(
    node: string,
    level = minimumLevel,
    previous?: Node,
    uniqueName?: string,
  ): Promise<Node> {
    const { world, store, reachable } = this
    const process = new Process(world)
    const request = async <T>(kind: 'reads' | 'writes', work: () => Promise<T>): Promise<T> => {
      await process.sleep(25)
      if (this.isStoreDown) throw new MetaStoreUnavailableError('the store is down')
      this.requests[kind]++
      const response = await work()
      await process.sleep(25)
      return response
    }
    const peers = new Set<string>()
    const incarnation = world.rng.hex(8)
    const discovery = new Discovery({
      self: { node, uniqueName, incarnation, level, peerUrl: `ws://${node}:1` },
      previousIncarnation: previous?.incarnation,
      metaStore: new BackendMetaStore({
        store: {
          read: () => request('reads', () => store.read()),
          write: (value, expected) => request('writes', () => store.write(value, expected)),
        },
        name: 's3://logs/a',
        disk: new SimDisk(),
        dir: 'seen',
        clock: process,
        random: world.rng,
        initialMembers: [],
      }),
      peers: { track: (name, url) => void (url ? peers.add(name) : peers.delete(name)) },
      net: {
        peers: () =>
          [...peers].map(name => {
            const connected = reachable.has(node) && reachable.has(name)
            return {
              node: name,
              url: '',
              connected,
              hasOutgoing: true,
              hasIncoming: true,
              sentBytes: 0,
              receivedBytes: 0,
              queuedBytes: 0,
              incarnation: '',
              version: '',
            }
          }),
        rejections: () => new Map(),
        onPeer: () => () => {},
      },
      clock: process,
      logger: silent,
    })
    await discovery.register()
    reachable.add(node)
    return { discovery, incarnation, process, peers }
  }
}

function simulate(test: (cluster: Cluster) => Promise<void>): () => Promise<void> {
  const cluster = new Cluster()
  return () => cluster.world.run(() => test(cluster), 2 * hour)
}

const isFenced = ({ discovery }: Node): boolean => discovery.fence.signal.aborted

describe('discovery', () => {
  it(
    'lets a default name fence only a process of the same host',
    simulate(async cluster => {
      const [a, b] = [uniqueNodeId('n', 'n.zone-a'), uniqueNodeId('n', 'n.zone-b')]
      const olderRelease = await cluster.start('n')
      const first = await cluster.start('n', minimumLevel, undefined, a)
      const second = await cluster.start('n', minimumLevel, undefined, a)
      await expect(cluster.start('n', minimumLevel, undefined, b)).rejects.toMatchObject({
        uniqueName: b,
      })
      await cluster.start(b)
      await cluster.sleep(6000)
      expect([olderRelease, first, second].map(isFenced)).toEqual([true, true, false])
      await second.discovery.close()
      await expect(cluster.start('n', minimumLevel, undefined, b)).rejects.toMatchObject({
        uniqueName: b,
      })
    }),
  )

  it(
    'connects brokers that start together, and then only reads, every five seconds',
    simulate(async cluster => {
      const nodes = await Promise.all(['a', 'b', 'c'].map(node => cluster.start(node)))
      await cluster.sleep(6000)
      expect(nodes.map(({ peers }) => [...peers].sort().join(''))).toEqual(['bc', 'ac', 'ab'])
      Object.assign(cluster.requests, { reads: 0, writes: 0 })
      await cluster.sleep(60_000)
      expect(cluster.requests.writes).toBe(0)
      expect(cluster.requests.reads).toBeLessThanOrEqual(3 * 12)
    }),
  )

  it(
    'removes crashed brokers after all were replaced by new names',
    simulate(async cluster => {
      for (const name of ['a', 'b']) (await cluster.start(name)).process.kill()
      cluster.reachable.clear()
      const { discovery, peers } = await cluster.start('c')
      expect(['a', 'unknown'].map(node => discovery.isDead(node))).toEqual([true, true])
      expect(discovery.findings().map(({ level }) => level)).not.toContain('degraded')
      await cluster.sleep(evictAfterMs + 1000)
      expect([[...peers], discovery.findings(), discovery.levels()]).toEqual([[], [], []])
    }),
  )

  it(
    'keeps brokers that cannot reach each other, and reports them',
    simulate(async cluster => {
      const nodes = [await cluster.start('a'), await cluster.start('b')]
      cluster.reachable.clear()
      await cluster.sleep(5 * evictAfterMs)
      expect(nodes.map(isFenced)).toEqual([false, false])
      expect(nodes[0]?.discovery.isDead('b')).toBe(false)
      expect(nodes[0]?.discovery.findings()).toMatchObject([{ level: 'degraded' }])
      cluster.reachable.add('a').add('b')
      await cluster.sleep(6000)
      cluster.requests.writes = 0
      await cluster.sleep(evictAfterMs)
      expect([cluster.requests.writes, nodes[0]?.discovery.findings()]).toEqual([0, []])
    }),
  )

  it(
    'removes nobody for an outage of the network and the bucket',
    simulate(async cluster => {
      const nodes = [await cluster.start('a'), await cluster.start('b')]
      await cluster.sleep(6000)
      cluster.reachable.clear()
      cluster.isStoreDown = true
      await cluster.sleep(3 * evictAfterMs)
      cluster.isStoreDown = false
      await cluster.sleep(2 * evictAfterMs)
      expect(nodes.map(isFenced)).toEqual([false, false])
    }),
  )

  it(
    'fences a broker that resumes after it was removed, and not the one that removed it',
    simulate(async cluster => {
      const [a, b] = [await cluster.start('a'), await cluster.start('b')]
      b.process.pause()
      cluster.reachable.delete('b')
      await cluster.sleep(2 * evictAfterMs)
      b.process.resume()
      await cluster.sleep(2 * evictAfterMs)
      expect([isFenced(a), isFenced(b), [...a.peers]]).toEqual([false, true, []])
    }),
  )

  it(
    'rejects an older version once all brokers have supported a newer level',
    simulate(async cluster => {
      await cluster.start('a', minimumLevel)
      const upgraded = await cluster.start('b', featureLevel)
      upgraded.discovery.markStarted()
      await cluster.sleep(1000)
      const old = await cluster.start('a', minimumLevel)
      await old.discovery.close()
      cluster.requests.writes = 0
      await expect(cluster.start('b', minimumLevel)).rejects.toMatchObject({
        code: 'UNSUPPORTED_VERSION',
      })
      expect(cluster.requests.writes).toBe(0)
    }),
  )

  it(
    'accepts a rollback after a newer version has failed to start',
    simulate(async cluster => {
      await cluster.start('a', minimumLevel)
      const failing = await cluster.start('a', featureLevel)
      await cluster.sleep(evictAfterMs)
      expect(failing.discovery.levels()).toEqual([{ node: 'a', level: minimumLevel }])
      failing.process.kill()
      await cluster.start('a', minimumLevel)
      const { discovery } = await cluster.start('a', featureLevel)
      discovery.markStarted()
      await cluster.sleep(1000)
      expect([discovery.levels(), discovery.metaStore.registry?.level]).toEqual([[], featureLevel])
    }),
  )

  it(
    'lets a broker restart within its process, unless a successor has registered meanwhile',
    simulate(async cluster => {
      // The first run fails to deregister.
      const second = await cluster.start('a', minimumLevel, await cluster.start('a'))
      await second.discovery.close()
      const third = await cluster.start('a', minimumLevel, second)
      await third.discovery.close()
      const successor = await cluster.start('a')
      await expect(cluster.start('a', minimumLevel, third)).rejects.toMatchObject({
        code: 'NODE_FENCED',
      })
      await successor.discovery.fence.check()
    }),
  )
})

describe('a fenced process', () => {
  it(
    'cannot change the chain, even if it is fenced between its read and its write',
    simulate(async cluster => {
      const old = await cluster.start('a')
      const writing = old.discovery.metaStore.write(chain, 0).catch((error: unknown) => error)
      await cluster.sleep(60)
      old.process.pause()
      const successor = await cluster.start('a')
      old.process.resume()
      expect(await writing).toMatchObject({ code: 'LOG_NOT_OWNER' })
      expect(await successor.discovery.metaStore.write(chain, 0)).toMatchObject({ ok: true })
    }),
  )

  it(
    'does not trust a check whose response predates a pause',
    simulate(async cluster => {
      const old = await cluster.start('a')
      const checking = old.discovery.fence.check().catch((error: unknown) => error)
      await cluster.sleep(30)
      old.process.pause()
      await cluster.start('a')
      await cluster.sleep(1000)
      old.process.resume()
      expect(await checking).toMatchObject({ cause: { code: 'NODE_FENCED' } })
    }),
  )

  it(
    'is not restarted for a trim that overtook it, unlike its successor',
    simulate(async cluster => {
      const nodes = [await cluster.start('a'), await cluster.start('a')]
      const restarted: number[] = []
      const behind = new LogloomError('STATE_BEHIND', 'the log was trimmed')
      for (const [i, { discovery }] of nodes.entries())
        await discovery.fence.report(behind, () => restarted.push(i))
      expect(restarted).toEqual([1])
    }),
  )

  it(
    'stays fenced after its successor has stopped, and does not deregister a later one',
    simulate(async cluster => {
      const old = await cluster.start('a')
      await (await cluster.start('a')).discovery.close()
      await expect(old.discovery.fence.confirm()).rejects.toMatchObject({ code: 'NODE_FENCED' })
      const unaware = await cluster.start('a')
      const latest = await cluster.start('a')
      await unaware.discovery.close()
      await latest.discovery.fence.check()
    }),
  )
})
