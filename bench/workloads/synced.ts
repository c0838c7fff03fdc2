// Peak keyed throughput when each record is synced before its ack. With `flush.messages=1`, Kafka syncs a partition's
// segment within each append (`UnifiedLog.append`), so its throughput depends on the batch size, which in turn grows
// when the broker is slow. Hence two loads: steps fix the batch size, and an unbounded producer lets it grow.

import { cpuMsOf } from '../../test/harness/process-usage.ts'
import { alternate, type BenchContext } from '../context.ts'
import { spreadOf } from '../stats.ts'
import {
  recordBytes,
  type SyncedLoad,
  type SyncedResult,
  type SyncedSideName,
  stepRecords,
  type Throughput,
  type WorkloadsParams,
} from './result.ts'
import { type Side, settle } from './sides.ts'
import { syncLoop } from './sync-loop.ts'

/** Duration of one side's round at scale 1. */
export const syncedSeconds = 2
const fsyncSeconds = 0.2
const loads = [
  { name: 'stepped', options: { step: stepRecords } },
  { name: 'unbounded', options: {} },
] as const

interface Target {
  readonly name: SyncedSideName
  readonly side: Side
  readonly topic: string
}

export async function measureSynced(
  sides: readonly Side[],
  clientPid: number,
  p: WorkloadsParams,
  context: BenchContext,
): Promise<SyncedResult> {
  const partitions = Math.max(...p.partitions)
  const targets = await targetsOf(sides, partitions)
  const syncs: { readonly p50: number; readonly p99: number }[] = []
  const results: SyncedLoad[] = []
  for (const { name, options } of loads) {
    const measure = async ({ side, topic }: Target): Promise<Throughput> => {
      await settle(side)
      syncs.push(await syncLoop(context, 4096, fsyncSeconds * p.scale))
      const load = { topic, bytes: recordBytes, seconds: syncedSeconds * p.scale, ...options }
      const [clientCores, brokerCores] = [trackCores(clientPid), trackCores(side.pid)]
      const saturation = await side.java('saturate', load)
      return { ...saturation, clientCores: clientCores(), brokerCores: brokerCores() }
    }
    context.tick(`synced, ${name}`)
    if (p.warmUps > 0) for (const target of targets) await measure(target)
    const rounds = await alternate(context, p.rounds, targets, measure)
    results.push({ name, rounds: Object.fromEntries(targets.map((t, i) => [t.name, rounds[i]])) })
  }
  const fsync = { p50: spreadOf(syncs.map(s => s.p50)), p99: spreadOf(syncs.map(s => s.p99)) }
  return { partitions, loads: results, fsync }
}

async function targetsOf(sides: readonly Side[], partitions: number): Promise<readonly Target[]> {
  const targets: Target[] = []
  for (const side of sides) {
    if (side.name === 'unsynced' || side.name === 'baseline') continue
    targets.push({ name: side.name, side, topic: await side.topic('events', partitions) })
    if (side.name !== 'kafka') continue
    const topic = await side.topic('flushed', partitions, { flush: true })
    targets.push({ name: 'flush', side, topic })
  }
  return targets
}

/** @returns a function that gives the mean number of cores that the process has used since this call */
function trackCores(pid: number): () => number {
  const [before, startedAt] = [cpuMsOf(pid), performance.now()]
  return () => (cpuMsOf(pid) - before) / (performance.now() - startedAt)
}
