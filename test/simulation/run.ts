// Runs simulation seeds and reports the states that they reached. Exits with code 1 at the first failing seed.
//
//   node run.js [--scenario NAME|all] [--from 1] [--seeds N | --seconds S] [--limits JSON]
//
// Each seed lowers a random few limits. `--limits` sets them instead, and `--limits {}` lowers none.
// The names are the keys of `scenarios`. `register` is the Paxos metastore, and `zookeeper` the ZooKeeper loglet.

import { pathToFileURL } from 'node:url'
import { withAppliedCommands } from './applied-commands.ts'
import { blockLogletScenario } from './block-loglet-scenario.ts'
import { blocksScenario } from './blocks-scenario.ts'
import { brokerScenario, fullDiskScenario, intervalScenario } from './broker-scenario.ts'
import { brokersIntervalScenario, brokersScenario, upgradeScenario } from './brokers-scenario.ts'
import { bucketScenario } from './bucket-scenario.ts'
import { clusterScenario } from './cluster-scenario.ts'
import { jobControlsScenario } from './jobs/controls-scenario.ts'
import { jobsScenario } from './jobs/jobs-scenario.ts'
import { kafkaGroupsScenario, kafkaScenario } from './kafka/kafka-scenarios.ts'
import { logScenario, movesScenario, type RunResult } from './log-scenario.ts'
import { drawLimits, type LoweredLimits, withLoweredLimits } from './lowered-limits.ts'
import { metaStoreScenario } from './metastore-scenario.ts'
import { mirrorScenario } from './mirror/mirror-scenario.ts'
import { disksScenario } from './network/disks-scenario.ts'
import { meshScenario } from './network/mesh-scenario.ts'
import { networkScenario } from './network/network-scenario.ts'
import { racksScenario } from './operator/racks-scenario.ts'
import { clocksScenario, operatorScenario } from './operator/sim-deployment.ts'
import { proceduresScenario } from './procedures/procedures-scenario.ts'
import { quorumsScenario } from './quorums-scenario.ts'
import { adminScenario } from './service/admin-scenario.ts'
import { groupsScenario } from './service/groups-scenario.ts'
import { recordsScenario } from './service/records-scenario.ts'
import { replaysScenario } from './service/replays-scenario.ts'
import { snapshotsScenario } from './service/snapshots-scenario.ts'
import { verifiableScenario } from './service/verifiable-scenario.ts'
import { streamsScenario } from './streams/streams-scenario.ts'
import { tablesScenario } from './tables-scenario.ts'
import { historyScenario } from './undo/history-scenario.ts'
import { restoresScenario } from './undo/restores/restores-scenario.ts'
import { historyDiskScenario, watermarkScenario } from './watermark-scenario.ts'
import { zookeeperScenario } from './zookeeper-scenario.ts'
import { zookeeperServerScenario } from './zookeeper-server/scenario.ts'

export const scenarios: Readonly<Record<string, (seed: number) => Promise<RunResult>>> = {
  log: logScenario,
  moves: movesScenario,
  broker: brokerScenario,
  interval: intervalScenario,
  'full-disk': fullDiskScenario,
  watermark: watermarkScenario,
  brokers: brokersScenario,
  'brokers-interval': brokersIntervalScenario,
  upgrade: upgradeScenario,
  'zookeeper-server': zookeeperServerScenario,
  bucket: bucketScenario,
  mirror: mirrorScenario,
  tables: tablesScenario,
  kafka: kafkaScenario,
  'kafka-groups': kafkaGroupsScenario,
  records: recordsScenario,
  groups: groupsScenario,
  replays: replaysScenario,
  admin: adminScenario,
  snapshots: snapshotsScenario,
  history: historyScenario,
  restores: restoresScenario,
  'history-disk': historyDiskScenario,
  verifiable: verifiableScenario,
  jobs: jobsScenario,
  'job-controls': jobControlsScenario,
  streams: streamsScenario,
  cluster: clusterScenario,
  quorums: quorumsScenario,
  operator: operatorScenario,
  procedures: proceduresScenario,
  clocks: clocksScenario,
  racks: racksScenario,
  mesh: meshScenario,
  network: networkScenario,
  disks: disksScenario,
  blocks: blocksScenario,
  'block-loglet': blockLogletScenario,
  register: metaStoreScenario,
  zookeeper: zookeeperScenario,
}

export interface SeedsReport {
  readonly scenario: string
  readonly ran: number
  readonly seconds: number
  readonly events: number
  readonly states: ReadonlyMap<string, number>
  readonly failure?: {
    readonly seed: number
    readonly limits: LoweredLimits
    readonly error: Error
  }
}

/** Runs seeds from `from` until the number or the time is used up, or one fails. */
export async function runSeeds(
  scenario: string,
  from: number,
  options: { readonly seeds?: number; readonly seconds?: number; readonly limits?: LoweredLimits },
  onResult: (seed: number, result: RunResult) => void = () => {},
): Promise<SeedsReport> {
  const run = scenarios[scenario]
  if (run === undefined)
    throw new Error(`no scenario ${scenario}: use ${Object.keys(scenarios).join(', ')}`)
  const started = performance.now()
  const elapsed = (): number => (performance.now() - started) / 1000
  const states = new Map<string, number>()
  let events = 0
  let ran = 0
  for (
    let seed = from;
    ran < (options.seeds ?? Number.POSITIVE_INFINITY) &&
    elapsed() < (options.seconds ?? Number.POSITIVE_INFINITY);
    seed++
  ) {
    const limits = options.limits ?? drawLimits(scenario, seed)
    try {
      const result = await withLoweredLimits(limits, () => withAppliedCommands(() => run(seed)))
      onResult(seed, result)
      events += result.events
      for (const [state, count] of result.states)
        states.set(state, (states.get(state) ?? 0) + count)
    } catch (error) {
      return {
        scenario,
        ran,
        seconds: elapsed(),
        events,
        states,
        failure: { seed, limits, error: error as Error },
      }
    }
    ran++
  }
  return { scenario, ran, seconds: elapsed(), events, states }
}

function option(name: string): string | undefined {
  const at = process.argv.indexOf(`--${name}`)
  return at < 0 ? undefined : process.argv[at + 1]
}

if (
  import.meta.url === pathToFileURL(process.argv[1] ?? '').href ||
  process.env.SIMULATION_MAIN === '1'
) {
  const names = option('scenario') ?? 'all'
  const seeds = option('seeds')
  const limits = option('limits')
  const options = {
    ...(seeds === undefined
      ? { seconds: Number(option('seconds') ?? 60) }
      : { seeds: Number(seeds) }),
    ...(limits !== undefined && { limits: JSON.parse(limits) as LoweredLimits }),
  }
  for (const name of names === 'all' ? Object.keys(scenarios) : [names]) {
    const report = await runSeeds(name, Number(option('from') ?? 1), options)
    console.log(
      `${name}: ${report.ran} seeds in ${report.seconds.toFixed(1)} s ` +
        `(${(report.ran / report.seconds).toFixed(1)} seeds/s, ${report.events} events)`,
    )
    for (const [state, count] of [...report.states].sort((a, b) => (a[0] < b[0] ? -1 : 1)))
      console.log(`  ${state}: ${count}`)
    if (report.failure === undefined) continue
    console.log(`FAILED seed ${report.failure.seed}: ${report.failure.error.stack}`)
    console.log(`It ran with --limits '${JSON.stringify(report.failure.limits)}'`)
    process.exitCode = 1
    break
  }
  // An immediate exit would discard the lines that a slow reader has not taken yet.
  process.stdout.write('', () => process.exit())
}
