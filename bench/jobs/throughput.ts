// Compares adding and working on jobs with BullMQ on Redis.

import { readFileSync } from 'node:fs'
import { packageVersion } from '../../broker/core/host/package-version.ts'
import { startRedis } from '../backends/other-brokers.ts'
import { startBroker } from '../brokers.ts'
import { alternate, type BenchContext } from '../context.ts'
import { type LoadGenerator, startGenerator } from '../load/generator.ts'
import type { Target } from '../load/load.ts'
import { type Goal, goalsText } from '../report/goals.ts'
import { blocks, count, number, spread, table } from '../report/text.ts'
import { type Section, scenario } from '../scenario.ts'
import { ratioOf, type Spread, spreadOf } from '../stats.ts'
import {
  type CostParams,
  killedWorker,
  measureCosts,
  slowWorker,
  type WorkerCosts,
} from './worker-costs.ts'

interface JobLoad {
  readonly callers: number
  /** The number of jobs in a round. */
  readonly jobs: number
  /** Default: an empty handler. */
  readonly handlerMs?: number
}

interface Params {
  readonly rounds: number
  readonly loads: readonly JobLoad[]
  readonly costs: CostParams
}

const sides = {
  logloom: 'Logloom',
  ids: 'Logloom, with ids',
  redis: 'BullMQ, default Redis',
  always: 'BullMQ, `appendfsync always`',
} as const
type Side = keyof typeof sides

const phases = ['add', 'work'] as const
type Phase = (typeof phases)[number]

interface Row {
  readonly phase: Phase
  readonly callers: number
  readonly handlerMs: number
  readonly side: Side
  readonly perSecond: Spread
  /** Relative to BullMQ on default Redis. */
  readonly ratio: Spread
}

interface Result {
  readonly versions: string
  readonly rows: readonly Row[]
  readonly costs: WorkerCosts
}

export const jobThroughput = scenario<Params, Result>({
  name: 'jobs-bullmq',
  group: 'jobs',
  title: 'BullMQ',
  params: {
    tiny: {
      rounds: 1,
      loads: [
        { callers: 4, jobs: 50 },
        { callers: 4, jobs: 8, handlerMs: 50 },
      ],
      costs: { jobs: 200, seconds: 1 },
    },
    short: {
      rounds: 5,
      loads: [
        { callers: 1, jobs: 1000 },
        { callers: 64, jobs: 25_000 },
        { callers: 64, jobs: 1920, handlerMs: 50 },
      ],
      costs: { jobs: 2000, seconds: 5 },
    },
    full: {
      rounds: 7,
      loads: [
        { callers: 1, jobs: 2000 },
        { callers: 64, jobs: 100_000 },
        { callers: 64, jobs: 6400, handlerMs: 50 },
      ],
      costs: { jobs: 8000, seconds: 5 },
    },
  },
  seconds: p =>
    10 +
    2 * p.costs.seconds +
    p.costs.jobs / 300 +
    (p.rounds + 1) *
      p.loads.reduce(
        (sum, { callers, jobs, handlerMs }) =>
          sum + jobs / (handlerMs ? 280 : callers > 1 ? 1800 : 170),
        0,
      ),
  run,
  section,
  printout: result => goalsText(listGoals(result)),
})

function listGoals({ rows, costs }: Result): readonly Goal[] {
  const ratioGoal = (side: Side, phase: Phase, callers: number, min: number): Goal => ({
    label: `${sides[side]}: ${phase}, ${describeCallers(callers)}, relative to default Redis`,
    value: rows.find(
      row => row.side === side && row.phase === phase && row.callers === callers && !row.handlerMs,
    )?.ratio.median,
    min,
  })
  return [
    ...phases.map(phase => ratioGoal('logloom', phase, 64, 2)),
    ratioGoal('ids', 'add', 64, 1),
    ratioGoal('ids', 'work', 1, 1.5),
    ratioGoal('ids', 'work', 64, 1),
    ...listCosts(costs),
  ]
}

function listCosts({ entriesPerJob, bytesPerJob, survivorRatio }: WorkerCosts) {
  return [
    { label: 'log entries per job, 1 empty handler', value: entriesPerJob, max: 0.1 },
    {
      label: `bytes sent to the worker per job, ${slowWorker.concurrency} handlers of ${slowWorker.handlerMs} ms`,
      value: bytesPerJob,
      max: 1000,
    },
    {
      label: "a survivor's jobs/s after a kill, relative to before",
      value: survivorRatio,
      min: 0.8,
    },
  ]
}

const describeCallers = (callers: number): string =>
  callers === 1 ? '1 caller' : `${callers} callers`

async function run(p: Params, context: BenchContext): Promise<Result> {
  const [redis, always] = [
    await startRedis(context, {}),
    await startRedis(context, { appendonly: 'yes', appendfsync: 'always' }),
  ]
  const startLogloom = async (): Promise<string> =>
    (await startBroker(context, { gauges: false })).url
  const targets: Readonly<Record<Side, Target>> = {
    logloom: { driver: 'jobs', url: await startLogloom(), hasIds: false },
    ids: { driver: 'jobs', url: await startLogloom(), hasIds: true },
    redis: { driver: 'bullmq', url: redis.url },
    always: { driver: 'bullmq', url: always.url },
  }
  const names = Object.keys(sides) as Side[]
  const generators: LoadGenerator[] = []
  for (const name of names) {
    const generator = await startGenerator([targets[name]])
    context.defer(() => generator.stop())
    generators.push(generator)
  }
  const rows: Row[] = []
  for (const load of p.loads) {
    const { callers, handlerMs = 0 } = load
    for (const generator of generators) await measure(generator, 'warm-up', load)
    const rounds = await alternate(context, p.rounds, generators, (generator, round) =>
      measure(generator, `jobs-${callers}-${handlerMs}-${round}`, load),
    )
    for (const phase of handlerMs > 0 ? (['work'] as const) : phases) {
      const ratesOf = (side: Side): number[] =>
        (rounds[names.indexOf(side)] ?? []).map(rates => rates[phase])
      for (const side of names)
        rows.push({
          phase,
          callers,
          handlerMs,
          side,
          perSecond: spreadOf(ratesOf(side)),
          ratio: ratioOf(ratesOf(side), ratesOf('redis')),
        })
    }
  }
  const costs = await measureCosts(context, await startLogloom(), p.costs)
  const manifest = readFileSync(
    new URL('../../../node_modules/bullmq/package.json', import.meta.url),
    'utf8',
  )
  const { version } = JSON.parse(manifest) as { readonly version: string }
  return {
    versions: `Logloom ${packageVersion()}, BullMQ ${version}, ${redis.version}`,
    rows,
    costs,
  }
}

/** @returns jobs per second */
async function measure(
  generator: LoadGenerator,
  topic: string,
  { callers, jobs, handlerMs = 0 }: JobLoad,
): Promise<Readonly<Record<Phase, number>>> {
  const load = { topic, records: { value: 'event' }, shape: { kind: 'closed', callers } } as const
  const added = await generator.call('produce', load, { records: jobs })
  const worked = await generator.call('work', topic, added.records, callers, handlerMs)
  await generator.call('drop', topic)
  return { add: added.records / added.seconds, work: worked.records / worked.seconds }
}

function section({ versions, rows, costs }: Result, p: Params): Section {
  return {
    body: blocks(
      `${versions}, with default options. Logloom syncs before it acknowledges; default Redis only takes periodic
      snapshots. Each caller awaits its \`add\` of about 200 B of JSON, on one shared connection. One worker with that
      concurrency then works off the backlog, until the last job is recorded as completed. Its handler is empty, or waits
      for a timer. A Logloom worker starts its next job before the ack is confirmed; BullMQ's waits. A round has
      ${p.loads.map(({ jobs }) => count(jobs)).join(' / ')} jobs, and there are ${p.rounds} rounds.`,
      table(
        ['phase', 'callers', 'system', 'jobs/s', 'relative to default Redis'],
        rows.map(({ phase, callers, side, perSecond, ratio, handlerMs }) => [
          handlerMs > 0 ? `${phase}, ${handlerMs} ms handlers` : phase,
          callers,
          sides[side],
          spread(perSecond),
          `${number(ratio.median)}×`,
        ]),
      ),
      `The next figures are from one run with ids. The bytes include all responses and their WebSocket framing. For the
      last one, two workers have ${killedWorker.concurrency} handlers of ${killedWorker.handlerMs} ms and locks of
      ${killedWorker.lockMs} ms. One gets SIGKILL, and the other is measured until ${p.costs.seconds} s after the locks
      have expired.`,
      table(
        ['figure', 'value'],
        listCosts(costs).map(({ label, value }) => [label, number(value)]),
      ),
    ),
    comparisons: [
      {
        label: 'Jobs vs BullMQ',
        cases: rows
          .filter(({ side }) => side === 'logloom' || side === 'ids')
          .map(({ callers, phase, ratio, side }) => ({
            name: `${phase}, ${describeCallers(callers)}${side === 'ids' ? ', with ids' : ''}`,
            value: ratio.median,
          })),
      },
    ],
  }
}
