// When the production PeerNet ends its connections, on simulated TCP and in virtual time.

import { describe, expect, it } from 'vitest'
import type { PeerNet } from '../../../broker/cluster/rpc/peer-net.ts'
import { silentLogger } from '../../../broker/core/host/logger.ts'
import { SimPeers } from '../operator/sim-peers.ts'
import { Process, World } from '../world.ts'
import type { Impairment } from './sim-links.ts'
import type { SimSocket } from './sim-socket.ts'
import { peerUrlOf } from './sim-transport.ts'

const nodes = ['n1', 'n2']
const seeds = Array.from({ length: 10 }, (_, i) => i)

interface Trial {
  readonly inject: (peers: SimPeers, world: World) => void
  /** The status of n2 on n1 that the fault ends. */
  readonly status: 'connected' | 'hasOutgoing'
  readonly delayMs?: number
}

it('disconnects from a node that receives nothing within the peer timeout', async () => {
  const times = await measure({
    inject: ({ links }) => links.impair(['n1'], ['n2'], { filter: 'drop all' }),
    status: 'connected',
  })
  expect(Math.max(...times)).toBeLessThan(2100)
})

describe.each(['data', 'control'])('a stalled %s connection', channel => {
  const stall = (peers: SimPeers): (() => void) =>
    (peers.dialedSockets('n1', 'n2')[channel === 'data' ? 0 : 1] as SimSocket).dropPackets()

  it.each([0, 40])('ends within 3 s on an idle link with %d ms of delay', async delayMs => {
    const times = await measure({ inject: stall, status: 'hasOutgoing', delayMs })
    expect(Math.max(...times)).toBeLessThan(3000)
  })

  it.each<Impairment>([{ delayMs: 50 }, { loss: 0.1 }])(
    'outlasts its retransmission backoff after 3 s of congestion with %o',
    async impairment => {
      const inject: Trial['inject'] = (peers, world) => {
        world.at(3000, stall(peers))
        world.at(3000, peers.links.impairBoth('n1', ['n2'], impairment))
      }
      expect(Math.min(...(await measure({ inject, status: 'hasOutgoing' })))).toBe(Infinity)
    },
  )

  it('ends after 10 s on a link that stays congested', async () => {
    const inject: Trial['inject'] = peers => {
      stall(peers)
      peers.links.impair(['n1'], ['n2'], { delayMs: 50 })
    }
    const times = await measure({ inject, status: 'hasOutgoing' })
    expect(Math.min(...times)).toBeGreaterThan(9400)
    expect(Math.max(...times)).toBeLessThan(10_200)
  })
})

/** For each seed, how long the status lasts after the fault; infinite if that is over 12 s. */
async function measure(trial: Trial): Promise<readonly number[]> {
  const times: number[] = []
  for (const seed of seeds) {
    const world = new World(seed)
    await world.run(async () => void times.push(await runTrial(world, trial)), 60_000)
  }
  return times
}

async function runTrial(world: World, { inject, status, delayMs = 0 }: Trial): Promise<number> {
  const peers = new SimPeers(world)
  const clock = new Process(world)
  peers.links.impair(nodes, nodes, { delayMs })
  const [n1, n2] = [await openNode(peers, 'n1'), await openNode(peers, 'n2')]
  await n1.call('n2', 'test', {}, { timeoutMs: 5000 })
  await clock.latency(500)
  await n2.call('n1', 'test', {}, { timeoutMs: 5000 })
  await clock.sleep(1000 + world.rng.int(500))
  const since = world.now
  inject(peers, world)
  return new Promise(resolve => {
    world.at(12_000, () => resolve(Infinity))
    n1.onConnectionChange(() => {
      if (n1.peers()[0]?.[status] === false) resolve(world.now - since)
    })
  })
}

async function openNode(peers: SimPeers, self: string): Promise<PeerNet> {
  const clock = new Process(peers.links.world)
  const net = await peers.listen(clock, {
    self,
    clock,
    clusterId: 'cluster',
    clusterSecret: 'a secret of at least sixteen bytes',
    incarnation: self,
    peers: new Map(nodes.map(node => [node, peerUrlOf(node)])),
    logger: silentLogger,
  })
  net.handle('test', async () => ({}))
  return net
}
