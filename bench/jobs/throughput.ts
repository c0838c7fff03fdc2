// Compares adding and working on jobs with BullMQ on Redis.

import { readFileSync } from 'node:fs'
import { packageVersion } from '../../broker/host/package-version.ts'
import { startBroker } from '../brokers.ts'
import { alternate, type BenchContext } from '../context.ts'
import { type LoadGenerator, startGenerator } from '../load/generator.ts'
import type { Target } from '../load/load.ts'
import { startRedis } from '../peers/servers.ts'
import { goalsText } from '../report/goals.ts'
import { blocks, count, number, spread, table } from '../report/text.ts'
import { type Section, scenario } from '../scenario.ts'
import { ratioOf, type Spread, spreadOf } from '../stats.ts'

interface Params {
  readonly rounds: number
  /** The number of jobs in a round, for each number of callers. */
  readonly loads: readonly { readonly callers: number; readonly jobs: number }[]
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
  readonly side: Side
  readonly perSecond: Spread
  /** Relative to BullMQ on default Redis. */
  readonly ratio: Spread
}

interface Result {
  readonly versions: string
  readonly rows: readonly Row[]
}

export const jobThroughput = scenario<Params, Result>({
  name: 'jobs-bullmq',
  group: 'jobs',
  title: 'BullMQ',
  params: {
    tiny: { rounds: 1, loads: [{ callers: 4, jobs: 50 }] },
    short: {
      rounds: 5,
      loads: [
        { callers: 1, jobs: 1000 },
        { callers: 64, jobs: 25_000 },
      ],
    },
    full: {
      rounds: 7,
      loads: [
        { callers: 1, jobs: 2000 },
        { callers: 64, jobs: 100_000 },
      ],
    },
  },
  seconds: p =>
    5 +
    (p.rounds + 1) *
      p.loads.reduce((sum, { callers, jobs }) => sum + jobs / (callers > 1 ? 1800 : 170), 0),
  run,
  section,
  printout: ({ rows }) =>
    goalsText(
      rows
        .filter(({ side, callers }) => side === 'logloom' && callers === 64)
        .map(({ phase, ratio }) => ({
          label: `${phase}, 64 callers, relative to default Redis`,
          value: ratio.median,
          min: 2,
        })),
    ),
})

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
  for (const { callers, jobs } of p.loads) {
    for (const generator of generators) await measure(generator, 'warm-up', callers, jobs)
    const rounds = await alternate(context, p.rounds, generators, (generator, round) =>
      measure(generator, `jobs-${callers}-${round}`, callers, jobs),
    )
    for (const phase of phases) {
      const ratesOf = (side: Side): number[] =>
        (rounds[names.indexOf(side)] ?? []).map(rates => rates[phase])
      for (const side of names)
        rows.push({
          phase,
          callers,
          side,
          perSecond: spreadOf(ratesOf(side)),
          ratio: ratioOf(ratesOf(side), ratesOf('redis')),
        })
    }
  }
  const manifest = readFileSync(
    new URL('../../../node_modules/bullmq/package.json', import.meta.url),
    'utf8',
  )
  const { version } = JSON.parse(manifest) as { readonly version: string }
  return { versions: `Logloom ${packageVersion()}, BullMQ ${version}, ${redis.version}`, rows }
}

/** @returns jobs per second */
async function measure(
  generator: LoadGenerator,
  topic: string,
  callers: number,
  jobs: number,
): Promise<Readonly<Record<Phase, number>>> {
  const load = { topic, records: { value: 'event' }, shape: { kind: 'closed', callers } } as const
  const added = await generator.call('produce', load, { records: jobs })
  const worked = await generator.call('work', topic, added.records, callers)
  await generator.call('drop', topic)
  return { add: added.records / added.seconds, work: worked.records / worked.seconds }
}

function section({ versions, rows }: Result, p: Params): Section {
  return {
    body: blocks(
      `${versions}, with default options. Logloom syncs before it acknowledges; default Redis only takes periodic
      snapshots. Each caller awaits its \`add\` of about 200 B of JSON, on one shared connection. One worker with that
      concurrency and an empty handler then works off the backlog, until the last job is recorded as completed. Without
      ids, a Logloom worker starts its next job before the ack is confirmed; BullMQ's waits. A round has
      ${p.loads.map(({ jobs }) => count(jobs)).join(' and ')} jobs, and there are ${p.rounds} rounds.`,
      table(
        ['phase', 'callers', 'system', 'jobs/s', 'relative to default Redis'],
        rows.map(({ phase, callers, side, perSecond, ratio }) => [
          phase,
          callers,
          sides[side],
          spread(perSecond),
          `${number(ratio.median)}×`,
        ]),
      ),
    ),
    headlines: phases.flatMap(phase =>
      (['logloom', 'ids'] as const).map(side => ({
        label: `Jobs versus BullMQ on default Redis: ${phase}, ${side === 'ids' ? 'with' : 'without'} ids`,
        value: rows
          .filter(row => row.phase === phase && row.side === side)
          .map(
            ({ ratio, callers }) =>
              `${number(ratio.median)}× (${callers === 1 ? '1 caller' : `${callers} callers`})`,
          )
          .join(', '),
      })),
    ),
  }
}
