// The aging test: months of all features on three nodes. Once the live data is steady, nothing else may keep growing.
//
//   node dist/test/simulation/aging/run.js [--rounds N] [--no-heap] [--verbose]
//
// After a warm-up it compares periods of N rounds: 6 by default, or 2 for a short run. It exits with 1 after a leak, or
// if a command was never applied.

import { parseArgs } from 'node:util'
import { ThreeNodes } from '../../support/broker/cluster/three-nodes.ts'
import { removeDirectorySync } from '../../support/temp-directory.ts'
import { commandTypes, withAppliedCommands } from '../applied-commands.ts'
import { withLoweredLimits } from '../lowered-limits.ts'
import { boundedOwners } from './census/bounded.ts'
import { type Counts, findLeaks, type Leak } from './census/counts.ts'
import { countHeap } from './census/heap.ts'
import { countNodes } from './census/nodes.ts'
import { AgingCluster } from './cluster.ts'
import { installProcessClock } from './process-clock.ts'
import { daysPerRound, prepareWorkload, runRound } from './workload/workload.ts'

const { values: flags } = parseArgs({
  options: {
    rounds: { type: 'string', default: '6' },
    'no-heap': { type: 'boolean', default: false },
    verbose: { type: 'boolean', default: false },
  },
})
const rounds = Number(flags.rounds)
if (!Number.isInteger(rounds) || rounds < 2)
  throw new Error(`--rounds must be 2 or more, not ${flags.rounds}`)
/** Twice the longest default retention. */
const warmUpRounds = 4
const periodsMin = 4
/** Among thousands of quantities, some rise a few times by chance or while a buffer fills. A leak keeps rising. */
const periodsMax = 7
const agingSamples = { nodes: [] as Counts[][], heap: [] as Counts[][] }

installProcessClock()
const nodes = await ThreeNodes.prepare()
process.on('exit', () => removeDirectorySync(nodes.root))
// Each restart adds a timeline and each deletion an event, and the test has too few to reach the default limits.
const { states } = await withLoweredLimits({ 'history.timelines': 12, 'history.events': 12 }, () =>
  withAppliedCommands(age),
)
const leaks = growing()
const unused = commandTypes.filter(type => !states.has(`applied ${type}`))
for (const leak of leaks) console.log(`LEAK ${describe(leak)}`)
for (const type of unused)
  console.log(`NOT APPLIED ${type}: add it to test/simulation/aging/workload/`)
const quantities = Object.values(agingSamples).reduce(
  (sum, each) => sum + (each.at(-1)?.[0]?.size ?? 0),
  0,
)
console.log(
  `${leaks.length} of ${quantities} quantities grew; ${unused.length} of ${commandTypes.length} commands unused`,
)
process.exit(leaks.length + unused.length === 0 ? 0 : 1)

function describe({ name, values, details = '' }: Leak): string {
  return `${name}: ${values.join(', ')} ${details}`
}

function growing(): readonly Leak[] {
  return Object.values(agingSamples).flatMap(samples => findLeaks(samples, rounds))
}

async function age(): Promise<object> {
  const cluster = new AgingCluster(nodes)
  await cluster.start(flags.verbose)
  const client = await prepareWorkload(cluster)
  let round = 0
  while (round < warmUpRounds) await runRound(cluster, client, round++)
  for (let period = 0; period < periodsMax; period++) {
    if (period >= periodsMin && growing().length === 0) break
    agingSamples.nodes.push([])
    for (let i = 0; i < rounds; i++) {
      await runRound(cluster, client, round++)
      agingSamples.nodes[period]?.push(await countNodes(cluster))
    }
    if (!flags['no-heap']) {
      agingSamples.heap.push([await countHeap(new Set(Object.keys(boundedOwners)))])
      await cluster.advance(0)
    }
    if (flags.verbose && period > 1) console.log(growing().map(describe).join('\n'))
    console.log(`day ${round * daysPerRound}, after ${Math.round(process.uptime())} s`)
  }
  await nodes.stopAll()
  return {}
}
