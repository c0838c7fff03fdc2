// The `procedures` scenario: an operator follows the cluster manual on simulated machines, while steps crash, flags
// stay as they were, absent nodes return late, and disks fail. Clients write through all nodes.
//
// acks.ts checks that there is one history, and that no record is lost without an offset jump and a finding. advice.ts
// checks that the nodes' advice leads back to `ok`. A failure lists the operator's steps and what each node reports.
// SIMULATION_LOG=1 also prints the nodes' logs.

import { featureLevel } from '../../../broker/core/state/feature-level.ts'
import type { RunResult } from '../log-scenario.ts'
import { type SimDirectory, snapshotDirectory } from '../operator/sim-directory.ts'
import { runServices } from '../service/service-cluster.ts'
import { World } from '../world.ts'
import { PositionsLostError, recover, recoverAndCheck, upgradeNode } from './advice.ts'
import { switchLog } from './commands.ts'
import { Context } from './context.ts'
import { crashSoon, impairDisk } from './faults.ts'
import type { Host } from './host.ts'
import { add, decommission, replace } from './membership-procedures.ts'
import { loseTwoOfThree, restore, wipe } from './recovery-procedures.ts'
import { Site } from './site.ts'

interface Procedure {
  readonly name: string
  /** The relative frequency. */
  readonly weight: number
  /** `tolerance`: it destroys a directory. `health`: it starts from a healthy cluster. */
  readonly needs?: 'tolerance' | 'health'
  readonly isPossible?: (site: Site) => boolean
  readonly run: (site: Site, backups: Map<Host, SimDirectory>) => Promise<unknown>
}

const nodesMax = 5
const observeMs = 1000

const procedures: readonly Procedure[] = [
  {
    name: 'add',
    weight: 1,
    needs: 'tolerance',
    isPossible: ({ hosts }) => hosts.length < nodesMax,
    run: add,
  },
  { name: 'replace', weight: 3, needs: 'tolerance', run: replace },
  { name: 'remove', weight: 2, isPossible: ({ hosts }) => hosts.length > 3, run: decommission },
  { name: 'wipe', weight: 3, needs: 'tolerance', run: site => wipe(site, pickForWipe(site)) },
  { name: 'restore', weight: 4, needs: 'health', run: restore },
  {
    name: 'two of three',
    weight: 2,
    needs: 'health',
    isPossible: ({ hosts }) => hosts.length === 3,
    run: loseTwoOfThree,
  },
  { name: 'restart', weight: 1, run: restart },
  { name: 'switch', weight: 1, run: switchWithCrash },
]

export async function proceduresScenario(seed: number): Promise<RunResult> {
  const world = new World(seed)
  const context = new Context(world)
  const size = world.rng.pick([1, 1, 1, 3, 3, 3, 3, 3, 3, 3, 4, 5])
  const site = new Site(context, size)
  try {
    await runServices(world, () =>
      operate(site).catch((error: unknown) => {
        if (!(error instanceof PositionsLostError)) throw error
        context.count('a sealed segment was lost with the majority')
      }),
    )
  } catch (cause) {
    const failure = new Error(`${(cause as Error).message}\n${describeRun(site)}`, { cause })
    throw Object.assign(failure, { name: (cause as Error).name })
  }
  return { digest: world.digest(), events: world.events, states: context.states }
}

async function operate(site: Site): Promise<void> {
  const { clock, rng, world } = site.context
  const { founders: peers } = site
  const isOld = peers.length > 1 && rng.chance(0.1)
  for (const _ of peers) {
    const host = site.install({ peers })
    if (isOld) host.machine.releaseLevel = featureLevel - 1
    host.start()
  }
  observe(site).catch(error => world.fail(error))
  await recover(site)
  const backups = new Map<Host, SimDirectory>()
  for (const host of site.hosts) backups.set(host, await snapshotDirectory(host.machine.directory))
  if (isOld) await runWithFaults(site, 'upgrade', () => upgrade(site))
  do {
    await grow(site)
    await clock.latency(1500)
    const { name, run } = await drawProcedure(site)
    await runWithFaults(site, name, () => run(site, backups))
  } while (rng.chance(0.3))
  await recoverAndCheck(site)
}

/** Health is polled as by a monitoring system, which also sees the findings that end by themselves. */
async function observe(site: Site): Promise<void> {
  for (; ; await site.context.clock.sleep(observeMs)) {
    for (const host of site.hosts) host.reports()
  }
}

/** Recovers the cluster first if the procedure needs that, and often otherwise. */
async function drawProcedure(site: Site): Promise<Procedure> {
  const { rng } = site.context
  for (;;) {
    const procedure = rng.pick(procedures.flatMap(each => Array<Procedure>(each.weight).fill(each)))
    const { isPossible = () => true, needs } = procedure
    if (!isPossible(site)) continue
    const mustRecover =
      needs === 'health' || (needs === 'tolerance' && site.damaged.size >= site.tolerance)
    if (site.checkHealth() || !(mustRecover || rng.chance(0.5))) return procedure
    await recover(site)
    await grow(site)
    if (isPossible(site)) return procedure
  }
}

async function runWithFaults(site: Site, name: string, run: () => Promise<unknown>): Promise<void> {
  const { context } = site
  const { clock, rng } = context
  context.step(`# ${name}`)
  context.count(`procedure: ${name}`)
  const repairDisk = rng.chance(0.25) ? impairDisk(site) : undefined
  await Promise.all([run(), repairDisk && clock.latency(15_000).then(repairDisk)])
}

/** Adds nodes until the cluster tolerates a failure. */
async function grow(site: Site): Promise<void> {
  while (site.hosts.length < 3 || site.tolerance < 1) {
    if (site.hosts.length < 3) await runWithFaults(site, 'grow', () => add(site))
    await recover(site)
  }
}

/** A rolling upgrade, in which a node may crash. */
async function upgrade(site: Site): Promise<void> {
  const { context } = site
  for (const host of site.hosts) {
    await upgradeNode(host)
    if (context.rng.chance(0.3)) await crashSoon(site, site.pick(), 1500)
    await recover(site)
  }
  const isFinal = ({ machine }: Host): boolean => machine.directory.level === featureLevel
  await context.strict.until('the new feature level', 30_000, () => site.hosts.every(isFinal))
}

/** Several nodes restart with the flags that they have. Some may stay down for a while. */
async function restart({ context, hosts }: Site): Promise<void> {
  const { clock, rng } = context
  const chosen = hosts.filter(() => rng.chance(0.7))
  await Promise.all(chosen.map(host => clock.latency(1000).then(() => host.stop())))
  for (const host of chosen) if (rng.chance(0.7)) host.start()
  await clock.latency(8000)
}

function switchWithCrash(site: Site): Promise<unknown> {
  return Promise.all([switchLog(site), crashSoon(site, site.pick(), 100)])
}

/** Prefers a founder that lists only itself. */
function pickForWipe(site: Site): Host {
  const founder = site.hosts.find(({ flags }) => flags.peers.length === 1)
  return founder !== undefined && site.context.rng.chance(0.7) ? founder : site.pick()
}

function describeRun({ context, hosts }: Site): string {
  const reports = hosts.flatMap(host => {
    const status = host.machine.node?.broker.health().status ?? 'does not listen'
    const lines = host.reports().map(({ source, code, text }) => `    ${source} ${code}: ${text}`)
    return [`  ${host.name}: ${host.isStarted ? status : 'stopped'}`, ...lines]
  })
  return [...context.steps, `at ${(context.world.now / 1000).toFixed(1)} s:`, ...reports].join('\n')
}
