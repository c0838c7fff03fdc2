// One seeded run of a multi-node log on an object store. It is the cluster scenario, with its crashes, pauses and
// partitions, over a store that loses responses, executes writes long after their clients timed out, and is sometimes
// full. Segments move between the store and the nodes' disks throughout.

import { BlockLogletProvider } from '../../loglets/block/block-provider.ts'
import type { LogletProvider } from '../../loglets/contract.ts'
import type { Net } from '../../loglets/ports/net.ts'
import { splitAnywhere } from '../support/loglets/block/split-anywhere.ts'
import { auditBucket } from './bucket-auditor.ts'
import { ClusterRun } from './cluster-scenario.ts'
import { chainChangeErrors } from './expected-errors.ts'
import type { RunResult } from './log-scenario.ts'
import { SimBlockStore, type StoreFaults, storeOf } from './sim-block-store.ts'
import { type Members, SimCluster, type SimNode } from './sim-cluster.ts'
import type { Process } from './world.ts'
import { World } from './world.ts'

const untilMs = 150_000
const specs = ['blocks://sim', 'striped:2:blocks://sim', 'native']

/** Runs the scenario of one seed. @throws InvariantError, StalledError */
export async function blocksScenario(seed: number): Promise<RunResult> {
  const world = new World(seed)
  const { rng } = world
  const faults: StoreFaults = {
    refused: rng.pick([0, 0, 0.02, 0.1]),
    lost: rng.pick([0, 0, 0.02, 0.1]),
    late: rng.pick([0, 0, 0.02, 0.1]),
    lateMs: rng.pick([50, 2000, 20_000]),
    delayMs: rng.pick([0.5, 2, 15]),
  }
  const store = new SimBlockStore({
    blockBytes: rng.pick([1000, 20_000]),
    parallel: rng.pick([1, 4, 8]),
  })
  // Short, so that much is deleted during a run.
  const graceMs = rng.pick([50, 300])
  const isSequenced = rng.chance(0.7)
  const flushMs = rng.pick([undefined, 20])
  const providers = (process: Process, net: Net, members: Members): readonly LogletProvider[] => {
    const { self } = net
    const { incarnation } = members().find(({ node }) => node === self) ?? { incarnation: '' }
    return [
      new BlockLogletProvider({
        kind: 'blocks',
        scope: 'cluster',
        parse: address => address,
        open: () => storeOf(world, process, store, faults),
        clock: process,
        random: rng,
        graceMs,
        cacheBytesMax: rng.pick([5000, 1 << 20]),
        flushMsOf: () => flushMs,
        writesHeads: true,
        ...(seed % 2 === 0 && { split: splitAnywhere }),
        ...(isSequenced ? { sequencing: { net, self, incarnation, members } } : {}),
      }),
    ]
  }
  const state = { isChaotic: true }
  const onHeal = (): void => {
    state.isChaotic = false
    Object.assign(faults, { refused: 0, lost: 0, late: 0, delayMs: 0.5 })
  }
  const run = new ClusterRun<SimNode>(
    world,
    options => new SimCluster({ ...options, specs, providers, onHeal }),
    async ({ process, log }, model, strict) => {
      const audit = { world, strict, process, log, store, isRunning: () => state.isChaotic }
      auditBucket({ ...audit, reached: name => model.reached(name) }).catch(error => {
        if (process.alive) world.fail(error)
      })
      while (state.isChaotic) {
        await process.sleep(rng.next() * 600)
        const sealed = log.chain.segments.filter(({ end }) => end !== undefined)
        if (!state.isChaotic || sealed.length === 0) continue
        await strict.call('copy', chainChangeErrors, async () => {
          const { installed } = await log.modify(rng.pick(sealed).index, rng.pick(specs))
          model.reached(installed ? 'copied a segment' : 'a copy came too late')
        })
      }
    },
  )
  await world.run(() => run.main(), untilMs)
  for (const [state, count] of run.model.states) world.trace(`${state} ${count}`)
  return { digest: world.digest(), events: world.events, states: run.model.states }
}
