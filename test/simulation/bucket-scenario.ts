// The brokers scenario with the log and its checkpoints on an unreliable object store. In half of the runs all nodes
// lose their disks at once; in the others the log also moves to `native` and back. In the end, the store must hold
// nothing but the chain's loglets.

import { splitByPartition } from '../../broker/core/state/entry/entry-pieces.ts'
import { BlockLogletProvider } from '../../loglets/block/block-provider.ts'
import { logletsOf } from '../../loglets/chain.ts'
import { segmentIdOf } from '../../loglets/registry.ts'
import { runBrokers } from './brokers-scenario.ts'
import type { RunResult } from './log-scenario.ts'
import { logletsIn, SimBlockStore, type StoreFaults, storeOf } from './sim-block-store.ts'
import { World } from './world.ts'

const bucketSpecs = ['blocks://sim', 'striped:2:blocks://sim']

/** Runs the scenario of one seed. @throws InvariantError, StalledError */
export function bucketScenario(seed: number, hasTables = false): Promise<RunResult> {
  const world = new World(seed)
  const { rng } = world
  const faults: StoreFaults = {
    refused: rng.pick([0, 0, 0.02]),
    lost: rng.pick([0, 0, 0.02]),
    late: rng.pick([0, 0, 0.02]),
    lateMs: rng.pick([50, 2000]),
    delayMs: rng.pick([0.2, 1]),
  }
  const store = new SimBlockStore({ blockBytes: 20_000 })
  const isDiskless = rng.chance(0.5)
  return runBrokers(world, {
    specs: isDiskless ? bucketSpecs : [...bucketSpecs, 'native'],
    isDiskless,
    hasTables,
    ...(!hasTables && { bucket: store }),
    providers: (process, net, members) => {
      const { self } = net
      const incarnation = members().find(({ node }) => node === self)?.incarnation ?? ''
      return [
        new BlockLogletProvider({
          kind: 'blocks',
          scope: 'cluster',
          parse: address => address,
          open: () => storeOf(world, process, store, faults),
          clock: process,
          random: rng,
          graceMs: 100,
          split: splitByPartition,
          sequencing: { net, self, incarnation, members },
        }),
      ]
    },
    onHeal: () => Object.assign(faults, { refused: 0, lost: 0, late: 0 }),
    hasGarbage: chain => {
      const used = new Set(logletsOf(chain).map(({ id }) => id))
      // A segment that was never installed is empty, and stays until the next reconfiguration.
      const isWritten = (id: string): boolean =>
        [...store.objects.keys()].some(key => key.startsWith(`${id}/b/`))
      return logletsIn(store).some(
        id => !used.has(segmentIdOf(id)) && (id.startsWith('checkpoint-') || isWritten(id)),
      )
    },
  })
}
