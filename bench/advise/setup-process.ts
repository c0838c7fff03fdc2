// The sandboxed process of one setup: it asks for advice under load, follows it, and measures the gain.

import { createHash } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { serveCall } from '../lab/call-in-sandbox.ts'
import { run } from '../lab/sandbox.ts'
import { slopeOf, sum } from '../stats.ts'
import type { Brokers, SetupContext } from './deployments.ts'
import type { Advice, Outcome, Params } from './result.ts'
import { setups } from './setups.ts'

const intervals = 5

await serveCall(async (p: Params & { readonly setup: string }, context): Promise<Outcome> => {
  run('ip link set lo up')
  const { setup } = p
  const start = setups[setup] as (typeof setups)[string]
  const draw = seededDraw(`${p.seed} ${setup}`)
  const { brokers, description, findTruth, candidate } = await start({
    ...context,
    draw,
    checkout: p.checkout || undefined,
  })
  const recordsPerSecond = await measureRate(brokers, p.warmSeconds, p.beforeSeconds)
  const output = await brokers.command(['log', 'advise', '--format', 'json'])
  // Paths are specific to this run.
  const advice = JSON.parse(output.replaceAll(`${process.cwd()}/`, '')) as Advice
  const outcome = { setup, description, truth: await findTruth(), advice, recordsPerSecond }
  const spec = advice.recommendation?.spec ?? candidate
  if (spec === undefined) return outcome
  await brokers.admin.switchLog(spec)
  const after = await measureRate(brokers, p.warmSeconds, p.afterSeconds)
  return { ...outcome, tried: { spec, gain: after / recordsPerSecond } }
})

/** Records per second, from the brokers' metrics. */
async function measureRate(
  brokers: Brokers,
  warmSeconds: number,
  seconds: number,
): Promise<number> {
  const from = performance.now() + warmSeconds * 1000
  const points: [seconds: number, records: number][] = []
  for (let i = 0; i <= intervals; i++) {
    await sleep(Math.max(0, from + (i * seconds * 1000) / intervals - performance.now()))
    const at = performance.now() / 1000
    const metrics = await brokers.scrape()
    points.push([at, sum(metrics.map(metric => metric('logloom_produce_records_total')))])
  }
  await brokers.checkLoad()
  return slopeOf(points)
}

function seededDraw(seed: string): SetupContext['draw'] {
  let draws = 0
  return (min, max) =>
    min +
    (createHash('sha256').update(`${seed} ${draws++}`).digest().readUInt32BE() % (max - min + 1))
}
