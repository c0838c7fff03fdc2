// The sandboxed process of a link run (link-run.ts).

import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { type LabCluster, startLabCluster } from '../../test/harness/lab/lab-cluster.ts'
import { LabNetwork } from '../../test/harness/lab/lab-network.ts'
import { SaturatingLoad } from '../../test/harness/load/saturating-load.ts'
import { bulk } from '../../test/harness/load/writer.ts'
import { machineCpuMs } from '../../test/harness/process-usage.ts'
import type { BenchContext } from '../context.ts'
import { parseMetrics, readTraffic } from '../metrics.ts'
import { sum } from '../stats.ts'
import { serveCall } from './call-in-sandbox.ts'
import type { LinkResult, LinkRun, Stage, StageResult, SwitchResult } from './link-run.ts'
import { checkCounters, computeRates, isKeepingUp, type Sample } from './samples.ts'
import { describeStage } from './text.ts'

interface Lab extends Pick<BenchContext, 'tick'> {
  readonly run: LinkRun
  readonly network: LabNetwork
  readonly cluster: LabCluster
  readonly load: SaturatingLoad
}

/** More frequent scrapes would take a noticeable share of the CPU. */
const sampleIntervalMsMax = 2000
const unlimitedBytesPerSecond = 1e9

await serveCall(async (run: LinkRun, { tick }) => {
  const network = LabNetwork.create(run.nodes)
  const cluster = await startLabCluster(network, [run.checkout], 'peer')
  try {
    await cluster.untilHealthy()
    const load = await SaturatingLoad.connect(cluster, [...cluster.processes.keys()])
    tick(`started ${run.nodes} nodes`)
    return await measure({ run, network, cluster, load, tick })
  } finally {
    if (run.logs !== '') await saveLogs(cluster, run.logs)
  }
})

async function measure(lab: Lab): Promise<LinkResult> {
  const { run, network, cluster, load, tick } = lab
  const admin = load.client.admin()
  for (const host of network.hosts) network.limit(host, run.link * 1e6)
  const idleMs = new Map<string, number>()
  // In reverse, so that the log ends on the first stage's spec.
  for (const spec of [...new Set(run.stages.map(stage => stage.spec))].reverse()) {
    const { commandMs, error } = await timeSwitch(cluster, spec)
    if (error !== undefined) throw new Error(`the idle switch to ${spec} failed: ${error}`)
    idleMs.set(spec, commandMs)
  }
  await cluster.untilHealthy()
  const firstIndex = (await admin.describeLog()).segments.at(-1)?.index ?? 0
  const first = await takeSample(lab)
  load.start(run.inFlightKb * 1000)
  const stages: StageResult[] = []
  for (const stage of run.stages) {
    const result = await runStage(
      lab,
      stage,
      stages.length === 0 ? undefined : idleMs.get(stage.spec),
    )
    tick(describeStage(result, run.link))
    stages.push(result)
  }
  const stopped = load.stop()
  for (const host of network.hosts) network.limit(host, unlimitedBytesPerSecond)
  await stopped
  const added = (await admin.describeLog()).segments.filter(({ index }) => index > firstIndex)
  const unrequested = added.map(({ reason = '' }) => reason).filter(reason => reason !== 'operator')
  for (const reason of unrequested) tick(`unrequested segment: ${reason}`)
  for (const error of new Set(load.errors)) tick(`a send failed: ${error}`)
  await cluster.untilHealthy()
  const last = await takeSample(lab)
  const ackedRecords = await load.verify()
  const failedSends = load.errors.length
  const counted = sum(last.nodes.map(node => node.valueBytes)) / bulk.recordBytes
  // A failed send may have been stored. A retry whose first attempt had an unknown outcome counts as a duplicate.
  if (counted > ackedRecords + failedSends || counted < 0.95 * ackedRecords)
    throw new Error(`the metrics count ${counted} records, but the producers ${ackedRecords}`)
  const counterDeviation = checkCounters(first, last)
  return { nodes: run.nodes, stages, unrequested, ackedRecords, failedSends, counterDeviation }
}

/** With `idleCommandMs`, the stage begins with a switch. It ends once the replicas keep up and health is `ok`. */
async function runStage(lab: Lab, stage: Stage, idleCommandMs?: number): Promise<StageResult> {
  const { run, cluster, load } = lab
  const commandAt = performance.now()
  const switched =
    idleCommandMs === undefined
      ? undefined
      : { ...(await timeSwitch(cluster, stage.spec)), idleCommandMs }
  const from = performance.now()
  const intervals = Math.max(2, Math.ceil((run.stageSeconds * 1000) / sampleIntervalMsMax))
  const intervalMs = (run.stageSeconds * 1000) / intervals
  const samples: Sample[] = []
  const reported = new Set<string>()
  let healthyAfterMs: number | undefined
  for (
    let elapsedMs = 0;
    ;
    elapsedMs = Math.max(elapsedMs + intervalMs, performance.now() - from)
  ) {
    await sleep(Math.max(0, from + elapsedMs - performance.now()))
    if (elapsedMs >= run.warmSeconds * 1000) samples.push(await takeSample(lab))
    healthyAfterMs = (await checkHealth(lab, reported)) ? (healthyAfterMs ?? elapsedMs) : undefined
    if (samples.length <= intervals) continue
    const rates = computeRates(samples.slice(-intervals - 1))
    const keepsUp = isKeepingUp(rates, stage.replicas)
    const seconds = elapsedMs / 1000
    if (!(keepsUp && healthyAfterMs !== undefined) && seconds < run.stageSecondsMax) continue
    const steadyFrom = from + run.warmSeconds * 1000
    const steadyGapMs = load.longestGaps(steadyFrom).gapMs
    const gaps = { ...load.longestGaps(commandAt, steadyFrom), steadyGapMs }
    await requireSpec(lab, stage.spec, switched?.error)
    return {
      ...stage,
      ...rates,
      ...gaps,
      seconds,
      isKeepingUp: keepsUp,
      switch: switched,
      healthyAfterMs,
    }
  }
}

async function timeSwitch(
  cluster: LabCluster,
  spec: string,
): Promise<Omit<SwitchResult, 'idleCommandMs'>> {
  const from = performance.now()
  const error = await cluster.command('n1', ['log', 'switch', spec]).then(() => undefined, String)
  return { commandMs: performance.now() - from, error }
}

/** A command that has failed may still have switched the log. If not, the stage has measured the wrong spec. */
async function requireSpec({ load }: Lab, spec: string, error: string | undefined): Promise<void> {
  if (error === undefined) return
  const open = (await load.client.admin().describeLog()).segments.at(-1)?.spec
  if (open !== spec) throw new Error(`the log is on ${open} after a switch to ${spec}: ${error}`)
}

/** Whether all nodes are `ok`. It reports the first problems of each status that is not in `reported` yet. */
async function checkHealth(
  { cluster, network, tick }: Lab,
  reported: Set<string>,
): Promise<boolean> {
  const all = await Promise.all(network.hosts.map(node => cluster.health(node)))
  for (const { status, problems = [] } of all) {
    if (status !== 'ok' && !reported.has(status))
      tick(`health is ${status}: ${problems.join('; ')}`)
    reported.add(status)
  }
  return all.every(({ status }) => status === 'ok')
}

async function takeSample({ cluster, network }: Lab): Promise<Sample> {
  const clocks = { atMs: performance.now(), machineCpuMs: machineCpuMs() }
  const nodes = network.hosts.map(async node => {
    const kernel = network.counters(node)
    const metric = parseMetrics(await cluster.metrics(node))
    return {
      node,
      kernel,
      valueBytes: metric('logloom_produce_records_total') * bulk.recordBytes,
      batchBytes: metric('logloom_produce_bytes_total'),
      syncedBytes: metric('logloom_log_dir_written_bytes_total'),
      cpuMs: 1000 * metric('process_cpu_seconds_total'),
      traffic: readTraffic(metric),
    }
  })
  return { ...clocks, nodes: await Promise.all(nodes) }
}

async function saveLogs(cluster: LabCluster, directory: string): Promise<void> {
  mkdirSync(directory, { recursive: true })
  for (const [node, { stderr }] of cluster.processes) {
    writeFileSync(join(directory, `${node}.log`), stderr())
    writeFileSync(join(directory, `${node}.prom`), await cluster.metrics(node).catch(String))
  }
}
