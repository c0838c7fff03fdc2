// Compares the SDK with what a Node developer would use instead, with default settings on all sides: a Kafka client on
// Logloom and on Kafka, and NATS for fan-out. The servers run throughout, and each workload has new client processes.

import { NotRunError } from '../../test/harness/not-run-error.ts'
import { anonymousBytesOf, trackUsage } from '../../test/harness/process-usage.ts'
import { ArgumentError } from '../arguments.ts'
import { resolveBaseline } from '../compare/baseline.ts'
import {
  alternate,
  type BenchContext,
  flushPageCache,
  trackMachine,
  withContext,
} from '../context.ts'
import { startGenerator } from '../load/generator.ts'
import { blocks } from '../report/text.ts'
import { scenario } from '../scenario.ts'
import { goalsTable } from './goals.ts'
import {
  defaultSides,
  type Round,
  type Row,
  type SdkParams,
  type SdkResult,
  type SideName,
} from './result.ts'
import { figuresText, kafkaWarmUpRounds, sdkSection, warmUpRounds } from './section.ts'
import { isKafka, type Side, startSide } from './sides.ts'
import {
  defaultWorkloads,
  type Part,
  type Session,
  selectWorkloads,
  type Workload,
} from './workloads.ts'

const short: SdkParams = {
  workloads: defaultWorkloads,
  sides: defaultSides,
  baseline: '',
  rounds: 5,
  seconds: 1,
  backlog: 50_000,
}

const tinyWorkloads = [
  'callers:2',
  'keyed:4',
  'bulk:4',
  'paced:200',
  'live:4',
  'consume:4',
  'fanout:20',
]

export const sdk = scenario<SdkParams, SdkResult>({
  name: 'sdk',
  group: 'sdk',
  title: 'Producing, consuming and fan-out',
  params: {
    tiny: { ...short, workloads: tinyWorkloads, rounds: 1, seconds: 0.02, backlog: 500 },
    short,
    full: { ...short, rounds: 15, seconds: 3 },
  },
  seconds: estimateSeconds,
  run,
  section: sdkSection,
  printout: result => blocks(figuresText(result), goalsTable(result)),
})

function estimateSeconds(p: SdkParams): number {
  const kafka = p.sides.filter(isKafka).length * (15 + kafkaWarmUpRounds * p.seconds)
  return selectWorkloads(p).reduce((sum, workload) => {
    const share = workload.parts.reduce((total, { timeShare }) => total + timeShare, 0)
    const perSide = workload.setupSeconds + share * (p.rounds + warmUpRounds) * p.seconds
    return sum + selectSides(p, workload).length * perSide
  }, kafka)
}

/** @throws ArgumentError */
function selectSides(p: SdkParams, workload: Workload): readonly SideName[] {
  const unknown = p.sides.find(name => !defaultSides.some(known => known === name))
  if (unknown !== undefined)
    throw new ArgumentError(`unknown side ${unknown}: use ${defaultSides.join(', ')}`)
  const selected: SideName[] = [...p.sides]
  if (p.baseline !== '') selected.push('baseline')
  if (p.sides.includes('nats') && process.env.NEWER_NATS_SERVER) selected.push('nats/newer')
  return workload.sides.filter(name => selected.includes(name))
}

async function run(p: SdkParams, context: BenchContext): Promise<SdkResult> {
  const baseline = resolveBaseline(p.baseline, context)
  const running = new Map<SideName, Side>()
  const notRun = new Map<SideName, string>()
  const versions = new Set<string>()
  /** @returns no side if its server is not installed */
  const start = async (name: SideName, owner: BenchContext): Promise<readonly Side[]> => {
    try {
      const side = await startSide(name, baseline, owner)
      for (const version of side.versions) versions.add(version)
      if (isKafka(name)) await warmUpKafka(side, p, context)
      return [side]
    } catch (error) {
      if (!(error instanceof NotRunError)) throw error
      notRun.set(name, error.message)
      return []
    }
  }
  const measured: Pick<SdkResult, 'rows' | 'memory'>[] = []
  for (const workload of selectWorkloads(p)) {
    await withContext(context.directory('workload'), context.tick, async inner => {
      const isFresh = workload.subscribers !== undefined
      const sides: Side[] = []
      for (const name of selectSides(p, workload)) {
        const shared = isFresh ? undefined : running.get(name)
        sides.push(...(shared ? [shared] : await start(name, isFresh ? inner : context)))
      }
      if (!isFresh) for (const side of sides) running.set(side.name, side)
      measured.push(await measureWorkload(workload, sides, p, inner))
    })
  }
  const rows = measured.flatMap(each => each.rows)
  if (rows.every(({ rounds }) => Object.keys(rounds).length === 0))
    throw new NotRunError([...notRun.values(), 'no side ran these workloads'].join('; '))
  return {
    versions: [...versions],
    rows,
    memory: measured.flatMap(each => each.memory),
    notRun: [...notRun].map(([side, reason]) => ({ side, reason })),
  }
}

/** The JVM compiles a method only after thousands of calls, so this sends many small requests. */
async function warmUpKafka(side: Side, p: SdkParams, context: BenchContext): Promise<void> {
  context.tick('warming up Kafka')
  for (const workload of selectWorkloads({ ...p, workloads: ['callers:64'] })) {
    const session = await openSession(workload, side, context)
    for (const part of workload.parts) await part.run(session, kafkaWarmUpRounds * p.seconds)
    await session.generator.stop()
  }
}

async function openSession(
  { topic }: Workload,
  side: Side,
  context: BenchContext,
): Promise<Session> {
  // Without the benchmark's usual flags, as an application would run.
  const generator = await startGenerator([side.target], { flags: [] })
  context.defer(() => generator.stop())
  // Core NATS has no topics to create.
  if (side.target.driver !== 'nats-websocket' && !side.topics.has(topic.name))
    await generator.call('create', topic.name, topic.partitions)
  side.topics.add(topic.name)
  return { side, generator, topic: topic.name }
}

async function measureWorkload(
  workload: Workload,
  sides: readonly Side[],
  p: SdkParams,
  context: BenchContext,
): Promise<Pick<SdkResult, 'rows' | 'memory'>> {
  const { subscribers } = workload
  context.tick(workload.name)
  const sessions: (Session & { readonly idle: number; readonly growth: () => number })[] = []
  for (const side of sides) {
    const session = await openSession(workload, side, context)
    const before = anonymousBytesOf(side.pid)
    const growth = (): number => (anonymousBytesOf(side.pid) - before) / 1024 / (subscribers ?? 1)
    await workload.prepare?.(session)
    sessions.push({ ...session, idle: growth(), growth })
  }
  const rows: Row[] = []
  for (const part of workload.parts) {
    const name = part.name === undefined ? workload.name : `${workload.name} ${part.name}`
    const members = sessions.filter(({ side }) => !part.isSdkOnly || side.target.driver === 'sdk')
    const measure = (session: Session, rounds: number): Promise<Round> =>
      measureRound(part, session, rounds * part.timeShare * p.seconds, subscribers ?? 1)
    for (const session of members) await measure(session, warmUpRounds)
    const labeled = { ...context, tick: (message: string) => context.tick(`${name}, ${message}`) }
    const results = await alternate(labeled, p.rounds, members, session => measure(session, 1))
    rows.push({
      name,
      rounds: Object.fromEntries(members.map((s, i) => [s.side.name, results[i]])),
    })
  }
  if (subscribers === undefined) return { rows, memory: [] }
  const memory = sessions.map(({ side, idle, growth }) => [
    side.name,
    { idle, afterLoad: growth() },
  ])
  return { rows, memory: [{ workload: workload.name, sides: Object.fromEntries(memory) }] }
}

async function measureRound(
  part: Part,
  session: Session,
  duration: number,
  deliveriesPerRecord: number,
): Promise<Round> {
  const { side } = session
  // Kafka's unsynced writes would otherwise delay the next side's syncs.
  flushPageCache()
  const [usage, machine] = [trackUsage(side.pid), trackMachine()]
  const { records, seconds, cpuMs, latency } = await part.run(session, duration)
  const [broker, machineMs] = [usage(), machine()]
  await part.cleanUp?.(session)
  const units = records * deliveriesPerRecord
  return {
    perSecond: units / seconds,
    clientUs: (cpuMs * 1000) / units,
    brokerUs: (broker.cpuMs * 1000) / units,
    machineUs: (machineMs * 1000) / units,
    mainUs: side.logloomUrl === undefined ? undefined : (broker.mainMs * 1000) / units,
    p50: latency?.p50,
  }
}
