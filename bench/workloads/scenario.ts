// Compares Logloom with Kafka under the loads that Kafka's Java client creates with its default settings: small keyed
// batches over many partitions. The brokers start once, and each workload is warmed up before its rounds.

import { packageVersion } from '../../broker/core/host/package-version.ts'
import { jarsOf, kafkaVersionOf, requireKafkaHome } from '../../test/harness/kafka.ts'
import { resolveBaseline } from '../compare/baseline.ts'
import { alternate, type BenchContext } from '../context.ts'
import { blocks } from '../report/text.ts'
import { scenario } from '../scenario.ts'
import { goalsTable } from './goals.ts'
import { startJavaClient } from './java-client.ts'
import {
  sideNames,
  type WorkloadResult,
  type WorkloadsParams,
  type WorkloadsResult,
} from './result.ts'
import { workloadsSection } from './section.ts'
import { type Side, startSide } from './sides.ts'
import { measureSynced, syncedSeconds } from './synced.ts'
import { type Round, type Workload, workloadsOf } from './workloads.ts'

const short: WorkloadsParams = {
  workloads: ['producers', 'keyed', 'tail', 'replay', 'catch-up', 'kafka-to-sdk', 'synced'],
  sides: sideNames,
  baseline: '',
  rounds: 5,
  warmUps: 2,
  partitions: [100, 1000],
  producers: 100,
  scale: 1,
}

export const workloads = scenario<WorkloadsParams, WorkloadsResult>({
  name: 'workloads',
  group: 'java',
  title: 'Small batches, many partitions',
  params: {
    tiny: { ...short, rounds: 1, warmUps: 0, partitions: [4], producers: 4, scale: 0.02 },
    short,
    full: { ...short, rounds: 15, warmUps: 5, scale: 2 },
  },
  seconds: p => {
    const synced = p.workloads.includes('synced') ? 2 * (syncedSeconds * p.scale + 0.5) : 0
    const round = selected(p).reduce((sum, { seconds }) => sum + seconds, synced)
    return 120 + p.sides.length * (p.rounds + p.warmUps) * round
  },
  run,
  section: workloadsSection,
  printout: (result, p) => blocks(workloadsSection(result, p).body, goalsTable(result)),
})

async function run(p: WorkloadsParams, context: BenchContext): Promise<WorkloadsResult> {
  const names = new Set([...short.workloads, ...workloadsOf(p).map(({ name }) => name)])
  requireKnown('workload', p.workloads, [...names])
  requireKnown('side', p.sides, sideNames)
  const home = requireKafkaHome()
  const jars = jarsOf(home)
  const client = startJavaClient(context, jars)
  const sides: Side[] = []
  for (const name of p.sides) sides.push(await startSide(name, client, jars, context))
  const checkout = resolveBaseline(p.baseline, context)
  if (checkout) sides.push(await startSide('baseline', client, jars, context, checkout))
  const results: WorkloadResult[] = []
  for (const workload of selected(p)) results.push(await measure(workload, sides, p, context))
  return {
    versions: `Kafka ${kafkaVersionOf(home)}, Logloom ${packageVersion()}`,
    workloads: results,
    ...(p.workloads.includes('synced')
      ? { synced: await measureSynced(sides, client.pid, p, context) }
      : {}),
  }
}

function selected(p: WorkloadsParams): readonly Workload[] {
  return workloadsOf(p).filter(({ name }) =>
    p.workloads.some(wanted => name === wanted || name.startsWith(`${wanted}:`)),
  )
}

function requireKnown(kind: string, names: readonly string[], known: readonly string[]): void {
  const unknown = names.find(name => !known.includes(name))
  if (unknown !== undefined) throw new Error(`unknown ${kind} ${unknown}: use ${known.join(', ')}`)
}

async function measure(
  workload: Workload,
  sides: readonly Side[],
  p: WorkloadsParams,
  context: BenchContext,
): Promise<WorkloadResult> {
  const { name, records } = workload
  context.tick(name)
  const prepared: Round[] = []
  for (const side of sides) prepared.push(await workload.prepare(side))
  // Interleaved too, so that a compiler can finish its queue while the other brokers are busy.
  for (let i = 0; i < p.warmUps; i++) for (const round of prepared) await round(true)
  const costs = await alternate(context, p.rounds, prepared, round => round(false))
  for (const side of sides) await side.java('close', {})
  return { name, records, rounds: Object.fromEntries(sides.map((s, i) => [s.name, costs[i]])) }
}
