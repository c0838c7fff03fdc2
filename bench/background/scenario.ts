// How background activities on a broker with many partitions delay a steady producer, on Logloom and on Kafka, and for
// how long they hold Logloom's main thread.

import { setTimeout as sleep } from 'node:timers/promises'
import { checkNames } from '../arguments.ts'
import { startMinio } from '../backends/minio.ts'
import { resolveBaseline } from '../compare/baseline.ts'
import { alternate, type BenchContext, flushPageCache } from '../context.ts'
import type { LongestTurn } from '../emulate/turns.ts'
import { jarsOf, kafkaVersionOf, requireKafkaHome } from '../kafka/kafka-server.ts'
import { NotRunError, scenario } from '../scenario.ts'
import { quantileOf } from '../stats.ts'
import { type Activity, activities, type Measure } from './activities.ts'
import { type BackgroundParams, type BackgroundResult, type Row, sideNames } from './result.ts'
import { backgroundPrintout, backgroundSection } from './section.ts'
import {
  type JavaClient,
  type KafkaSide,
  type LogloomSide,
  startJavaClient,
  startKafkaSide,
  startLogloomSide,
  steadyTopic,
} from './sides.ts'

const short: BackgroundParams = {
  activities: activities.map(({ name }) => name),
  sides: sideNames,
  baseline: '',
  topics: 100,
  partitions: 100,
  batches: 5,
  keys: 5000,
  rate: 500,
  rounds: 5,
  activitySeconds: 6,
  roundSecondsMin: 1,
}

export const background = scenario<BackgroundParams, BackgroundResult>({
  name: 'scale-background',
  group: 'scale',
  title: 'Background activities',
  isOptIn: true,
  params: {
    tiny: {
      ...short,
      topics: 2,
      partitions: 3,
      batches: 2,
      keys: 20,
      rounds: 1,
      roundSecondsMin: 0.05,
    },
    short,
    full: { ...short, batches: 20, rounds: 15, activitySeconds: 60 },
  },
  seconds: p => {
    const setup = 20 + (p.topics * p.partitions * (5 + p.batches)) / 2000
    const perActivity = Math.min(p.activitySeconds + 2, 4 * p.rounds)
    return (
      (p.sides.length + Number(p.baseline !== '')) * (setup + p.activities.length * perActivity)
    )
  },
  run,
  section: backgroundSection,
  printout: backgroundPrintout,
})

async function run(params: BackgroundParams, context: BenchContext): Promise<BackgroundResult> {
  checkNames('activities', params.activities, short.activities)
  checkNames('sides', params.sides, sideNames)
  if (process.platform !== 'linux')
    throw new NotRunError("needs Linux, to read a thread's CPU time")
  const home = requireKafkaHome()
  const jars = jarsOf(home)
  const minio = params.activities.includes('mirror') ? await startMinio(context) : undefined
  const baseline = resolveBaseline(params.baseline, context)
  // Separate processes, so that the worker's garbage collections do not delay the steady producer.
  const [worker, steady] = [startJavaClient(jars, context), startJavaClient(jars, context)]
  const setup = { params, context, jars, worker, minio }
  const sides: (KafkaSide | LogloomSide)[] = []
  if (params.sides.includes('kafka')) sides.push(await startKafkaSide(setup))
  if (baseline !== undefined) sides.push(await startLogloomSide(setup, baseline))
  if (params.sides.includes('logloom')) sides.push(await startLogloomSide(setup))
  for (const { bootstrap, name } of sides) {
    context.tick(`warming up ${name}`)
    await steady(bootstrap, { do: 'start', topics: [steadyTopic], count: 4 * params.rate })
    await sleep((name === 'kafka' ? 15_000 : 3000) * params.roundSecondsMin)
    await steady(bootstrap, { do: 'stop' })
  }
  const rows: Row[] = []
  for (const activity of activities.filter(({ name }) => params.activities.includes(name))) {
    context.tick(activity.name)
    flushPageCache()
    const meters = sides
      .filter(({ name }) => name !== 'kafka' || activity.kafka !== undefined)
      .map(side => createMeter(activity, side, steady))
    await alternate(context, activity.isOnce ? 1 : params.rounds, meters, (meter, round) =>
      meter.run(round),
    )
    rows.push(...meters.map(meter => meter.row()))
  }
  return { kafkaVersion: kafkaVersionOf(home), rows }
}

/** Collects the rounds of an activity on one side. */
interface Meter {
  run(round: number): Promise<void>
  row(): Row
}

function createMeter(activity: Activity, side: KafkaSide | LogloomSide, steady: JavaClient): Meter {
  const { bootstrap, params } = side
  const server = side.name === 'kafka' ? undefined : side.server
  const seconds: number[] = []
  const turns: LongestTurn[] = []
  let latencies: readonly number[] = []
  let spentMs = 0
  const measure: Measure = async work => {
    await server?.gauges()
    await steady(bootstrap, { do: 'start', topics: [steadyTopic], count: params.rate })
    const [startedAt, minimum] = [performance.now(), sleep(1000 * params.roundSecondsMin)]
    const result = await work()
    seconds.push((performance.now() - startedAt) / 1000)
    await minimum
    latencies = latencies.concat(await steady<number[]>(bootstrap, { do: 'stop' }))
    if (server !== undefined) turns.push(await server.gauges<LongestTurn>())
    return result
  }
  return {
    run: async round => {
      if (spentMs > 1000 * params.activitySeconds) return
      const startedAt = performance.now()
      try {
        if (side.name === 'kafka') await activity.kafka?.(side, measure, round)
        else await activity.logloom(side, measure, round)
      } catch (cause) {
        throw new Error(`${activity.name} on ${side.name}: ${(cause as Error).message}`, { cause })
      }
      spentMs += performance.now() - startedAt
    },
    row: () => {
      const [p50, p999] = [quantileOf(latencies, 0.5), quantileOf(latencies, 0.999)]
      return {
        activity: activity.name,
        side: side.name,
        seconds,
        turns,
        sends: latencies.length,
        p50,
        p999,
      }
    },
  }
}
