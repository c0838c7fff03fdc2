// Implements `logloom bench switch`: runs a load while the log is switched to each spec and back.

import type { Client, SwitchComparison } from '../../../client/index.ts'
import { settleSeconds, windowSecondsMax } from '../../../wire/load-history.ts'
import { writeJson, writeText } from '../base/output.ts'
import { withProgress } from '../base/progress.ts'
import { onInterrupt } from '../base/stop-signal.ts'
import { formatFields, formatTable } from '../base/table.ts'
import { assertAllAcked, type LatencyOptions, machine, rounded, withTopic } from './bench.ts'
import { type Load, OpenLoad, quantile, SaturatingLoad } from './bench-load.ts'
import { formatComparison } from './comparison-table.ts'
import { confirmDurability } from './confirm-durability.ts'
import { type Switched, SwitchSession } from './switch-session.ts'
import { comparisonsOf, supersededError, undoing } from './trial.ts'

export interface SwitchBenchOptions extends LatencyOptions {
  /** Send as fast as acks arrive instead of at `rate`. */
  readonly saturate?: boolean
  readonly yes?: boolean
}

interface Phase extends Partial<Switched> {
  readonly spec: string
  /** Seconds since the load started. */
  readonly from: number
}

/** The load on one spec, as the clients saw it. */
interface PhaseResult {
  readonly spec: string
  readonly pauseMs: number | null
  readonly p50Ms: number
  readonly p99Ms: number
  readonly recordsPerSecond: number
  readonly megabytesPerSecond: number
}

export async function benchSwitch(specs: readonly string[], o: SwitchBenchOptions): Promise<void> {
  const stop = new AbortController()
  const release = onInterrupt(() => stop.abort())
  await withTopic(o, async clients => {
    const admin = (clients[0] as Client).admin()
    for (const spec of specs) await confirmDurability(await admin.checkSwitch(spec), o)
    const session = await SwitchSession.start(admin)
    const options = { topic: o.topic, bytes: o.size, rate: o.rate }
    const load = new (o.saturate === true ? SaturatingLoad : OpenLoad)(clients, options)
    const total = o.seconds * (specs.length + 2)
    const progress = () => ({ done: Math.min(total, Math.floor(load.second)), total, unit: 's' })
    let end = 0
    let phases: readonly Phase[]
    try {
      const running = runPhases(session, specs, load, o.seconds, stop.signal)
      phases = await withProgress('running', o, running, progress)
    } finally {
      end = load.second
      // Stop sending before the topic is deleted.
      await load.stop()
    }
    const results = phases.map((phase, i) => resultOf(phase, phases[i + 1]?.from ?? end, load, o))
    const indexes = phases.flatMap(({ index }) => index ?? [])
    await print(
      results,
      await comparisonsOf(admin, indexes, stop.signal.aborted ? 0 : undefined),
      load,
      o,
    )
    if (session.supersededBy !== undefined) throw supersededError(session.supersededBy)
    assertAllAcked(load)
  }).finally(release)
}

async function runPhases(
  session: SwitchSession,
  specs: readonly string[],
  load: Load,
  seconds: number,
  signal: AbortSignal,
): Promise<readonly Phase[]> {
  const phases: Phase[] = []
  const measureSeconds = Math.min(
    Math.max(1, Math.floor(seconds) - settleSeconds),
    windowSecondsMax,
  )
  const run = (spec: string, switched?: Switched): Promise<void> => {
    phases.push({ spec, from: load.second, ...switched })
    return session.hold(seconds * 1000, signal)
  }
  await run(session.originalSpec)
  const restored = await undoing(
    session,
    async () => {
      for (const spec of specs) {
        const switched = signal.aborted ? undefined : await session.switchTo(spec, measureSeconds)
        if (switched !== undefined) await run(spec, switched)
      }
      return false
    },
    measureSeconds,
  )
  if (restored !== undefined) await run(session.originalSpec, restored)
  return phases
}

/** Latency counts for the phase in which a record was sent, and throughput for the one in which it was acked. */
function resultOf(
  { spec, from, pauseMs = null }: Phase,
  to: number,
  { samples, recordsPerSample }: Load,
  { size }: SwitchBenchOptions,
): PhaseResult {
  const isInPhase = (ms: number): boolean => ms >= from * 1000 && ms < to * 1000
  const times = samples.filter(({ at }) => isInPhase(at)).map(({ ms }) => ms)
  const acked = samples.filter(({ at, ms }) => isInPhase(at + ms)).length * recordsPerSample
  const rate = acked === 0 ? 0 : acked / (to - from)
  return {
    spec,
    pauseMs,
    p50Ms: quantile(times, 0.5),
    p99Ms: quantile(times, 0.99),
    recordsPerSecond: Math.round(rate),
    megabytesPerSecond: rounded((rate * size) / 1e6),
  }
}

function print(
  results: readonly PhaseResult[],
  switches: readonly SwitchComparison[],
  { sent, acked, errors }: Load,
  o: SwitchBenchOptions,
): Promise<void> {
  const fields = { ...machine(o), sent, acked, errors }
  if (o.format === 'json') return writeJson({ ...fields, protocols: results, switches })
  const table = formatTable(
    ['SPEC', 'PAUSE-MS', 'P50-MS', 'P99-MS', 'RECORDS/S', 'MB/S'],
    results.map(r => [
      r.spec,
      r.pauseMs,
      r.p50Ms,
      r.p99Ms,
      r.recordsPerSecond,
      r.megabytesPerSecond,
    ]),
  )
  const comparisons = switches
    .filter(({ before, after }) => before.seconds > 0 && after.seconds > 0)
    .map(each => `\nsegment ${each.index}, measured by the brokers:\n${formatComparison(each)}`)
  return writeText(`${table}\n${formatFields(fields)}${comparisons.join('')}`)
}
