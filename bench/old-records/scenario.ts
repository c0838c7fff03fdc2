// What it costs to read old records, on Logloom and on Kafka, and how a replay delays a producer. conditions.ts lists
// what can be measured, of which the published run selects a part.

import { setTimeout as sleep } from 'node:timers/promises'
import { jarsOf, kafkaVersionOf, requireKafkaHome } from '../../test/harness/kafka.ts'
import { NotRunError } from '../../test/harness/not-run-error.ts'
import { checkNames } from '../arguments.ts'
import { resolveBaseline } from '../compare/baseline.ts'
import { type BenchContext, withContext } from '../context.ts'
import { blocks } from '../report/text.ts'
import { scenario } from '../scenario.ts'
import { sum } from '../stats.ts'
import { type JavaClient, startJavaClient } from '../workloads/java-client.ts'
import { runsOn, startClient } from './clients.ts'
import { type Case, conditionNames, type Deployment, selectCases } from './conditions.ts'
import { goalsTable } from './goals.ts'
import { measureCase, type Reader } from './reads.ts'
import {
  type ClientName,
  clientLabels,
  liveRate,
  type OldRecordsParams,
  type OldRecordsResult,
  type ReadRow,
} from './result.ts'
import { oldRecordsSection } from './section.ts'
import { type Setup, type Side, startSides } from './sides.ts'
import { acksOf, type SteadyProducer, startSteadyProducer } from './steady-producer.ts'

const short: OldRecordsParams = {
  conditions: ['warm', 'acks', 'cold-partition', 'cold-topic'],
  clients: Object.keys(clientLabels) as ClientName[],
  sides: ['logloom', 'kafka'],
  baseline: '',
  partitions: [100, 1000],
  records: 1_000_000,
  data: '',
  rounds: 5,
  rowSeconds: 10,
  ackSeconds: 2,
}

export const oldRecords = scenario<OldRecordsParams, OldRecordsResult>({
  name: 'old-records',
  group: 'old-records',
  title: 'Replays',
  isOptIn: true,
  params: {
    tiny: {
      ...short,
      // The others need more tools, or three Kafka nodes.
      conditions: conditionNames.filter(
        name => !['browser', 's3', 'three-nodes', 'tenfold'].includes(name),
      ),
      partitions: [10],
      records: 2000,
      rounds: 1,
      ackSeconds: 0.05,
    },
    short,
    full: { ...short, rounds: 15, rowSeconds: 120 },
  },
  seconds: estimateSeconds,
  run,
  section: oldRecordsSection,
  printout: (result, p) => blocks(oldRecordsSection(result, p).body, goalsTable(result)),
})

const byDeployment = (p: OldRecordsParams) => Map.groupBy(selectCases(p), one => one.deployment)

function estimateSeconds(p: OldRecordsParams): number {
  const builds = p.baseline === '' ? 1 : 2
  const writes = [...byDeployment(p).keys()].map(({ topics, nodes = 1 }) => {
    const millions = sum(topics(p).map(({ records }) => records)) / 1e6
    return nodes * (20 + 20 * millions)
  })
  const reads = selectCases(p).map(({ clients, part, topic }) => {
    const read = 0.3 + (part === undefined ? (2 * topic.records) / 1e6 : 0)
    return (builds + 0.5) * clients.length * (read + Math.min(p.rounds * read, p.rowSeconds))
  })
  return sum([...writes, ...reads])
}

async function run(params: OldRecordsParams, outer: BenchContext): Promise<OldRecordsResult> {
  checkNames('clients', params.clients, short.clients)
  checkNames('sides', params.sides, short.sides)
  if (process.platform !== 'linux') throw new NotRunError("needs Linux, to count a device's reads")
  const home = requireKafkaHome()
  let client: JavaClient | undefined
  const shared = {
    params,
    data: params.data === '' ? outer.directory('logs') : params.data,
    baseline: resolveBaseline(params.baseline, outer),
    java: () => (client ??= startJavaClient(outer, jarsOf(home), '1G')),
  }
  const results: OldRecordsResult[] = []
  for (const [deployment, cases] of byDeployment(params))
    results.push(
      await withContext(outer.directory('deployment'), outer.tick, context =>
        measureDeployment(deployment, cases, { ...shared, context }),
      ),
    )
  const rows = results.flatMap(result => result.rows)
  // Deployments can share a log.
  const fills = new Map(results.flatMap(each => each.fills).map(f => [`${f.log} ${f.side}`, f]))
  return {
    ...(rows.some(({ side }) => side === 'kafka') && { kafkaVersion: kafkaVersionOf(home) }),
    fills: [...fills.values()],
    rows,
    acksAtRest: results.flatMap(result => result.acksAtRest),
  }
}

async function measureDeployment(
  deployment: Deployment,
  cases: readonly Case[],
  setup: Setup,
): Promise<OldRecordsResult> {
  const { context, params } = setup
  const sides = await startSides(deployment, setup)
  for (const { name, pids } of sides) context.tick(`${name} runs as process ${pids.join(', ')}`)
  const readers: Reader[] = []
  for (const name of params.clients.filter(each => cases.some(one => one.clients.includes(each))))
    for (const side of sides.filter(each => runsOn(name, each.name)))
      readers.push({ name, side, client: await startClient(name, side, setup) })
  const rows: ReadRow[] = []
  let producer: SteadyProducer | undefined
  let acksAtRest: OldRecordsResult['acksAtRest'] = []
  for (const one of cases) {
    if (one.hasAcks && producer === undefined) {
      // It has its own process, so that the consumers' garbage collections do not delay it.
      producer = startSteadyProducer(jarsOf(requireKafkaHome()), context)
      acksAtRest = await timeAcksAtRest(producer, sides, params)
    }
    const own = readers.filter(({ name }) => one.clients.includes(name))
    rows.push(...(await measureCase(one, own, setup, one.hasAcks ? producer : undefined)))
  }
  return { fills: sides.flatMap(side => side.fill ?? []), rows, acksAtRest }
}

/** It first warms up the producer and the brokers, at ten times the rate. */
async function timeAcksAtRest(
  producer: SteadyProducer,
  sides: readonly Side[],
  { ackSeconds }: OldRecordsParams,
): Promise<OldRecordsResult['acksAtRest']> {
  const send = async ({ bootstrap }: Side, rate: number): Promise<readonly number[]> => {
    await producer.start(bootstrap, rate)
    await sleep(1000 * ackSeconds)
    return producer.stop(bootstrap)
  }
  for (const side of sides) await send(side, 10 * liveRate)
  return Array.fromAsync(sides, async side => ({
    side: side.name,
    ...acksOf(await send(side, liveRate)),
  }))
}
