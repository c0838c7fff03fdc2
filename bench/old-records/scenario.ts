// What it costs to read old records, on Logloom and on Kafka, and how a replay delays a producer. Each variant is a
// scenario with its own result.

import { setTimeout as sleep } from 'node:timers/promises'
import { jarsOf, kafkaVersionOf, requireKafkaHome } from '../../test/harness/kafka.ts'
import { NotRunError } from '../../test/harness/not-run-error.ts'
import { checkNames } from '../arguments.ts'
import { resolveBaseline } from '../compare/baseline.ts'
import { alternate, type BenchContext, flushPageCache } from '../context.ts'
import { requireDiskSpace } from '../disk-space.ts'
import { blocks } from '../report/text.ts'
import { type Scenario, scenario } from '../scenario.ts'
import { quantileOf } from '../stats.ts'
import { startJavaClient } from '../workloads/java-client.ts'
import { goalsTable } from './goals.ts'
import { measureRead, type Read, replay } from './reads.ts'
import {
  type AckRow,
  type ClientName,
  type Fill,
  liveRate,
  type OldRecordsParams,
  type OldRecordsResult,
  type ReadName,
  type ReadRow,
  reads,
} from './result.ts'
import { oldRecordsSection } from './section.ts'
import { fill, type Setup, type Side, startSide, topics, waitUntilSorted } from './sides.ts'
import { startSteadyProducer } from './steady-producer.ts'

const short: OldRecordsParams = {
  nodes: 1,
  partitions: 100,
  records: 2_000_000,
  cases: [...Object.keys(reads), 'acks'],
  clients: ['java', 'sdk'],
  sides: ['logloom', 'kafka'],
  baseline: '',
  data: '',
  rounds: 5,
  warmUps: 2,
  ackSeconds: 1.5,
}
const tiny = { partitions: 10, records: 2000, rounds: 1, warmUps: 0, ackSeconds: 0.05 }
/** On disk, with 1,000 partitions and a log file that is being sorted. */
const recordBytesMax = 400

export const oldRecords: readonly Scenario[] = [
  variant('old-records', 'One node', '1 node', {}),
  variant('old-records-1000', 'A thousand partitions', '1,000', { partitions: 1000 }),
]

function variant(
  name: string,
  title: string,
  label: string,
  changes: Partial<OldRecordsParams>,
): Scenario {
  const params = { ...short, ...changes }
  return scenario<OldRecordsParams, OldRecordsResult>({
    name,
    group: 'old-records',
    title,
    isOptIn: true,
    params: { tiny: { ...params, ...tiny }, short: params, full: { ...params, rounds: 15 } },
    seconds: p => {
      const perMillion = 25 * p.nodes + (p.rounds + p.warmUps) * p.clients.length * 4
      const perSide = (perMillion * p.records * (p.partitions > 100 ? 2 : 1)) / 1e6
      return (p.sides.length + Number(p.baseline !== '')) * (perSide + 20 * p.nodes)
    },
    run,
    section: (result, p) => oldRecordsSection(result, p, label),
    printout: (result, p) =>
      blocks(oldRecordsSection(result, p, label).body, goalsTable(result, p)),
  })
}

async function run(params: OldRecordsParams, context: BenchContext): Promise<OldRecordsResult> {
  checkNames('cases', params.cases, short.cases)
  checkNames('clients', params.clients, short.clients)
  checkNames('sides', params.sides, [...short.sides, 'unsorted'])
  if (process.platform !== 'linux') throw new NotRunError("needs Linux, to count a device's reads")
  const home = requireKafkaHome()
  const checkout = resolveBaseline(params.baseline, context)
  const names = checkout === undefined ? params.sides : [...params.sides, 'baseline' as const]
  requireDiskSpace(names.length * params.nodes * params.records * recordBytesMax)
  const jars = jarsOf(home)
  const setup = { params, context, jars, client: startJavaClient(context, jars, '1G') }
  const sides: Side[] = []
  const fills: Fill[] = []
  for (const name of names) {
    const side = await startSide(name, setup, name === 'baseline' ? checkout : undefined)
    sides.push(side)
    if (side.isFilled) await waitUntilSorted(side)
    else fills.push(await fill(side, params))
    flushPageCache()
  }
  // The cold reads come last, because they evict the logs from the page cache.
  const warm = await measureReads(sides, setup, false)
  const acks = params.cases.includes('acks') ? await measureAcks(sides, setup) : []
  const cold = await measureReads(sides, setup, true)
  return { kafkaVersion: kafkaVersionOf(home), fills, reads: [...warm, ...cold], acks }
}

const sidesFor = (sides: readonly Side[], client: ClientName | undefined): readonly Side[] =>
  sides.filter(({ sdk }) => client !== 'sdk' || sdk !== undefined)

async function measureReads(
  all: readonly Side[],
  { context, params }: Setup,
  isCold: boolean,
): Promise<readonly ReadRow[]> {
  const chosen = (Object.keys(reads) as ReadName[])
    .filter(read => params.cases.includes(read) && reads[read].isCold === isCold)
    .flatMap(read => params.clients.map((client): Read => ({ read, client })))
  const rows: ReadRow[] = []
  for (const read of chosen) {
    context.tick(`${reads[read.read].label}, ${read.client}`)
    const sides = sidesFor(all, read.client)
    const bySide = await alternate(context, params.warmUps + params.rounds, sides, side =>
      measureRead(side, read, params),
    )
    for (const [i, { name }] of sides.entries())
      rows.push({ ...read, side: name, rounds: bySide[i]?.slice(params.warmUps) ?? [] })
  }
  return rows
}

/** The producer has its own process, so that the consumers' garbage collections do not delay it. */
async function measureAcks(all: readonly Side[], setup: Setup): Promise<readonly AckRow[]> {
  const { context, jars, params } = setup
  const steady = startSteadyProducer(jars, context)
  const timeAcks = async (side: Side, rate: number, work: () => Promise<unknown>) => {
    await steady.start(side.bootstrap, topics.live, rate)
    await work()
    return steady.stop(side.bootstrap)
  }
  const rest = (): Promise<void> => sleep(1000 * params.ackSeconds)
  const timeRound = async (side: Side, client: ClientName | undefined): Promise<number[]> => {
    if (client === undefined) return timeAcks(side, liveRate, () => sleep(500 * params.ackSeconds))
    const latencies: number[] = []
    while (latencies.length < liveRate * params.ackSeconds) {
      const work = () => replay(side, { read: 'group', client }, params)
      latencies.push(...(await timeAcks(side, liveRate, work)))
      await side.java('close', {})
    }
    return latencies
  }
  for (const side of all) {
    await timeRound(side, params.clients[0])
    for (let i = 0; i < params.warmUps; i++) await timeAcks(side, 10 * liveRate, rest)
  }
  const rows: AckRow[] = []
  for (const client of [undefined, ...params.clients]) {
    context.tick(client === undefined ? 'acks at rest' : `acks during a replay, ${client}`)
    const sides = sidesFor(all, client)
    const bySide = await alternate(context, params.rounds, sides, side => timeRound(side, client))
    for (const [i, { name }] of sides.entries()) {
      const latencies = bySide[i]?.flat() ?? []
      const [p50, p99] = [quantileOf(latencies, 0.5), quantileOf(latencies, 0.99)]
      rows.push({ ...(client && { client }), side: name, sends: latencies.length, p50, p99 })
    }
  }
  return rows
}
