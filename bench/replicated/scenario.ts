// Three Logloom nodes beside three Kafka nodes, under the same Java client. Each cluster starts once, so that it stays
// warm: Kafka has a topic for each side, and Logloom's log is switched.

import { packageVersion } from '../../broker/core/host/package-version.ts'
import { connect } from '../../client/index.ts'
import {
  jarsOf,
  kafkaVersionOf,
  requireKafkaHome,
  startKafkaCluster,
} from '../../test/harness/kafka.ts'
import { trackUsage } from '../../test/harness/process-usage.ts'
import { startCluster } from '../brokers.ts'
import { resolveBaseline } from '../compare/baseline.ts'
import { alternate, type BenchContext, flushPageCache, trackMachine } from '../context.ts'
import { requireDiskSpace } from '../disk-space.ts'
import { blocks } from '../report/text.ts'
import { scenario } from '../scenario.ts'
import { type JavaCall, type JavaClient, startJavaClient } from '../workloads/java-client.ts'
import {
  loglets,
  partitions,
  type ReplicatedParams,
  type ReplicatedResult,
  type Round,
  type SideName,
  type Workload,
  type WorkloadName,
  type WorkloadResult,
  warmJitShare,
  workloads,
} from './result.ts'
import { goalsTable, replicatedSection } from './section.ts'

interface Side {
  readonly name: SideName | 'baseline'
  readonly topic: string
  readonly pids: readonly number[]
  readonly java: JavaCall
  /** The fraction of `warmSeconds` for which it warms up. */
  readonly warmUpShare: number
  /** Called before its loads. */
  enter(): Promise<void>
}

const nodes = [1, 2, 3]
/** Connects the clients, before the measurement. */
const leadInShare = 0.15

const short: ReplicatedParams = {
  workloads: Object.keys(workloads),
  baseline: '',
  rounds: 5,
  seconds: 2,
  warmSeconds: 15,
  warmUpsMax: 12,
}

export const replicated = scenario<ReplicatedParams, ReplicatedResult>({
  name: 'replicated',
  group: 'java',
  title: 'Three nodes',
  params: {
    tiny: { ...short, rounds: 1, seconds: 0.1, warmSeconds: 0.05, warmUpsMax: 1 },
    short,
    full: { ...short, rounds: 9, warmSeconds: 60 },
  },
  seconds: p => 30 + p.workloads.length * (4 * p.warmSeconds + 5 * p.rounds * (p.seconds + 0.8)),
  run,
  section: replicatedSection,
  printout: (result, p) => blocks(replicatedSection(result, p).body, goalsTable(result)),
})

async function run(p: ReplicatedParams, context: BenchContext): Promise<ReplicatedResult> {
  const unknown = p.workloads.find(name => !Object.hasOwn(workloads, name))
  if (unknown !== undefined)
    throw new Error(`unknown workload ${unknown}: use ${short.workloads.join(', ')}`)
  const home = requireKafkaHome()
  // Five sides with three replicas each, at peaks of about 200 MB/s together.
  requireDiskSpace(15 * 200e6 * p.seconds * (0.6 * p.rounds + 0.5))
  const jars = jarsOf(home)
  const client = startJavaClient(context, jars, '1G')
  const sides = [...(await kafkaSides(jars, client, context)), ...(await ownSides(client, context))]
  const checkout = resolveBaseline(p.baseline, context)
  if (checkout) sides.push(...(await ownSides(client, context, checkout)))
  const results: WorkloadResult[] = []
  for (const name of p.workloads as readonly WorkloadName[]) {
    context.tick(name)
    const { load }: Workload = workloads[name]
    const isPeak = load.rate === undefined && load.step === undefined
    const seconds = isPeak ? p.seconds / 2 : p.seconds
    for (const side of sides) {
      const warmSeconds = Math.max(seconds, (isPeak ? p.seconds : p.warmSeconds) * side.warmUpShare)
      for (let n = 0; n < (isPeak ? 2 : p.warmUpsMax); n++) {
        const { cpuUs, jitUs } = await measure(side, load, warmSeconds)
        if (jitUs < warmJitShare * cpuUs) break
      }
    }
    const rounds = await alternate(context, p.rounds, sides, side => measure(side, load, seconds))
    const bySide = Object.fromEntries(sides.map((side, i) => [side.name, rounds[i]]))
    results.push({ name, rounds: bySide as WorkloadResult['rounds'] })
  }
  const versions = `Kafka ${kafkaVersionOf(home)}, Logloom ${packageVersion()}`
  return { versions, workloads: results }
}

/** @throws unless the topic has grown by exactly the records that were acked */
async function measure(side: Side, load: Workload['load'], seconds: number): Promise<Round> {
  const { java, name, pids, topic } = side
  await side.enter()
  const before = await java('mark', { topic })
  const leadIn = await java('load', { ...load, topic, seconds: seconds * leadInShare })
  flushPageCache()
  const [trackers, machine] = [pids.map(trackUsage), trackMachine()]
  const { records, ...rates } = await java('load', { ...load, topic, seconds })
  const usages = trackers.map(usage => usage())
  const machineUs = (machine() * 1000) / records
  await java('close', {})
  const stored = (await java('mark', { topic })).records - before.records
  if (stored !== leadIn.records + records)
    throw new Error(`${name} acked ${leadIn.records + records} records, and has ${stored}`)
  const perRecord = (key: 'cpuMs' | 'jitMs'): number =>
    (usages.reduce((sum, usage) => sum + usage[key], 0) * 1000) / records
  return { ...rates, cpuUs: perRecord('cpuMs'), jitUs: perRecord('jitMs'), machineUs }
}

async function kafkaSides(
  jars: string,
  client: JavaClient,
  context: BenchContext,
): Promise<readonly Side[]> {
  const folders = nodes.map(() => context.directory('kafka'))
  const servers = await startKafkaCluster(jars, folders)
  for (const server of servers) context.defer(() => server.stop())
  const java = client.callsTo(servers.map(({ bootstrap }) => bootstrap).join())
  const common = { java, pids: servers.map(({ pid }) => pid), enter: async () => {} }
  const sides: readonly Side[] = [
    { ...common, name: 'kafka', topic: 'load', warmUpShare: 1 },
    { ...common, name: 'kafka-synced', topic: 'flushed', warmUpShare: 0.2 },
  ]
  for (const { topic } of sides)
    await java('create', { topic, partitions, flush: topic !== 'load' })
  return sides
}

/** With a checkout, the only side is the baseline. */
async function ownSides(
  client: JavaClient,
  context: BenchContext,
  checkout?: string,
): Promise<readonly Side[]> {
  const { urls, pids } = await startCluster(
    context,
    loglets.synced,
    nodes.map(() => ({})),
    checkout,
  )
  const sdk = await connect(urls[0] as string)
  context.defer(() => sdk.close())
  const java = client.callsTo(urls.map(url => new URL(url).host).join())
  const topic = 'load'
  await java('create', { topic, partitions, flush: false })
  return Object.entries(checkout ? { baseline: loglets.synced } : loglets).map(
    ([name, loglet]) => ({
      name: name as Side['name'],
      topic,
      pids,
      java,
      warmUpShare: loglet === loglets.synced ? 1 : 0.5,
      enter: async () => {
        await sdk.admin().switchLog(loglet)
        const replicas = (await sdk.admin().describeLog()).segments.at(-1)?.nodes ?? []
        if (replicas.length !== nodes.length)
          throw new Error(`${loglet} is only on ${replicas.join()}`)
      },
    }),
  )
}
