// Loglets on a simulated ensemble, in real time and in simulated time.

import type { LogletFixture } from '../../../../loglets/conformance/index.ts'
import { type Loglet, position } from '../../../../loglets/contract.ts'
import { nodeClock, nodeRandom } from '../../../../loglets/ports/node-clock.ts'
import { ZooKeeperLogletProvider } from '../../../../loglets/zookeeper/zookeeper-provider.ts'
import { type SimTime, SimZooKeeper } from '../../../simulation/sim-zookeeper.ts'
import { Process, Rng, World } from '../../../simulation/world.ts'

export const params = { kind: 'zookeeper', options: {}, address: 'zk1,zk2/logs/test' }

/** Short delays take one event loop iteration. */
export function realTime(seed = 1): SimTime {
  return {
    at: (delayMs, run) => void (delayMs < 1 ? setImmediate(run) : setTimeout(run, delayMs)),
    rng: new Rng(seed),
  }
}

export function providerOn(ensemble: SimZooKeeper): ZooKeeperLogletProvider {
  return new ZooKeeperLogletProvider({
    connect: () => ensemble.connect(),
    clock: nodeClock,
    random: nodeRandom,
  })
}

/** Loglets for the conformance suite. Each handle simulates another process. */
export function fixtureOf(
  makeProvider: () => ZooKeeperLogletProvider,
  { address = params.address }: { readonly address?: string } = {},
): LogletFixture {
  return async () => {
    const setup = { ...params, address }
    const providers: ZooKeeperLogletProvider[] = []
    const provider = (): ZooKeeperLogletProvider => {
      const made = makeProvider()
      providers.push(made)
      return made
    }
    const ids = new Map<Loglet, string>()
    const note = (loglet: Loglet, id: string): Loglet => {
      ids.set(loglet, id)
      return loglet
    }
    const open = async (loglet: Loglet): Promise<Loglet> => {
      const id = ids.get(loglet) as string
      return note(await provider().open(id, setup), id)
    }
    return {
      durable: true,
      create: async (id = `00000${ids.size}-${nodeRandom.hex(3)}`) =>
        note(await provider().create(id, setup), id),
      reopen: open,
      openAnother: open,
      openAbsent: () => provider().open('000099-abcdef', setup),
      cleanup: async () => {
        for (const loglet of ids.keys()) await loglet.close()
        for (const each of providers) await each.close()
      },
    }
  }
}

export const id = '000001-abcdef'

export interface SimSetup {
  readonly world: World
  readonly ensemble: SimZooKeeper
  readonly clock: Process
  readonly provider: () => ZooKeeperLogletProvider
  /** Whole entries as they are stored, in order. */
  readonly stored: (loglet: Loglet) => Promise<readonly string[]>
}

/** Runs in simulated time. */
export function inWorld(seed: number, body: (setup: SimSetup) => Promise<void>): Promise<void> {
  const world = new World(seed)
  const ensemble = new SimZooKeeper({ time: world, latencyMs: 3, lagMs: 10 })
  const clock = new Process(world)
  const provider = (): ZooKeeperLogletProvider =>
    new ZooKeeperLogletProvider({
      connect: () => ensemble.connect(),
      clock,
      random: world.rng,
    })
  const stored = async (loglet: Loglet): Promise<readonly string[]> => {
    const { tail } = await loglet.checkTail()
    const found: string[] = []
    while (found.length < tail)
      for (const item of await loglet.readNext(position(found.length), tail, 64 << 20)) {
        if (item.kind === 'gap') throw new Error(`a gap at ${item.from}: ${item.gap}`)
        found.push(nameOf(item.bytes))
      }
    return found
  }
  return world.run(() => body({ world, ensemble, clock, provider, stored }), 600_000)
}

/** An entry that contains its name, padded to `length`. */
export function entryOf(name: string, length = 16): readonly Uint8Array[] {
  const bytes = Buffer.alloc(length, `${name} `)
  return [bytes.subarray(0, length >> 1), bytes.subarray(length >> 1)]
}

export function nameOf(bytes: Uint8Array): string {
  const text = Buffer.from(bytes).toString()
  const [name = ''] = text.split(' ')
  if (text !== Buffer.alloc(bytes.length, `${name} `).toString()) throw new Error(`${name} is torn`)
  return name
}
