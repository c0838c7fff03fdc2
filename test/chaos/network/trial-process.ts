// The sandboxed process of one trial (trial.ts). It prints a line when its cluster is ready, waits for a line, and
// then runs the trial and prints the result.

import { once } from 'node:events'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { nodeClock } from '../../../loglets/ports/node-clock.ts'
import { withTimeout } from '../../../wire/async/abortable.ts'
import { median } from '../../../wire/statistics.ts'
import { LabNetwork } from '../../harness/lab/lab-network.ts'
import { enterSandbox } from '../../harness/lab/sandbox.ts'
import { Writer } from '../../harness/load/writer.ts'
import { thisCheckout } from '../../harness/processes.ts'
import { type FaultContext, faults, isOverload } from './faults.ts'
import { startLogloom } from './system.ts'
import type { ClientResult, FinalState, Trial, TrialResult } from './trial.ts'

const specs = { native: 'native', striped: 'striped:auto:native' }
const settleMs = 1500
const beforeMs = 2500
const afterMs = 5000

enterSandbox()
const trial = JSON.parse(process.argv[2] ?? '') as Trial
const fault = faults[trial.fault]
const network = LabNetwork.create(trial.nodes)
const starting = startLogloom(network, specs[trial.system], trial.checkouts ?? [thisCheckout])
const system = await within(180_000, 'starting the cluster', starting)
const writers = await within(180_000, 'the warm-up', Promise.all(network.hosts.map(openWriter)))
process.stdout.write('ready\n')
await once(process.stdin, 'data')
process.stdout.write(`${JSON.stringify(await measure().finally(saveLogs))}\n`)

async function openWriter(node: string): Promise<Writer> {
  const write = await system.openWriter(node)
  for (let i = 0; i < (fault.warmUpWrites ?? 1); i++)
    await write(`warm-up-${node}-${i}`, Buffer.alloc(200))
  return new Writer(node, write)
}

async function measure(): Promise<TrialResult> {
  for (const [i, writer] of writers.entries()) {
    void writer.writeSteadily(fault.recordBytes ?? 200, i / writers.length)
  }
  await sleep(settleMs + beforeMs)
  const { epoch, leaders } = await system.leadership('n1')
  const context = chooseVictim(leaders[0] as string)
  const { victim } = context
  const [from, sentBefore, timeoutsBefore] = [performance.now(), sentBytes(), countTimeouts()]
  const ackedBefore = ackedBytes()
  await fault.inject(context)
  if (trial.fault === 'full-links') for (const writer of writers) void writer.saturate()
  await sleep(1000 * (trial.seconds ?? fault.seconds))
  for (let left = trial.graceSeconds ?? 0; left > 0 && !isWriting(from); left--) await sleep(1000)
  for (const writer of writers) writer.stop()
  const to = performance.now()
  const seconds = (to - from) / 1000
  const sent = sentBytes().map((bytes, i) => bytes - (sentBefore[i] ?? 0))
  const inspectionMs = isOverload(trial.fault) ? 180_000 : 20_000
  return {
    victim,
    others: summarize(
      writers.filter(({ node }) => node !== victim),
      from,
      to,
    ),
    own: summarize(
      writers.filter(({ node }) => node === victim),
      from,
      to,
    ),
    ackedBytesPerSecond: (ackedBytes() - ackedBefore) / seconds,
    linkBytesPerSecond: Math.max(...sent) / seconds,
    connectionTimeouts: countTimeouts() - timeoutsBefore,
    final: await within(inspectionMs, 'the inspection', inspect(context, epoch)).catch(String),
  }
}

function chooseVictim(leader: string): FaultContext {
  const [neighbor = '', follower = ''] = network.hosts.filter(host => host !== leader)
  return { network, system, neighbor, victim: trial.role === 'leader' ? leader : follower }
}

function summarize(group: readonly Writer[], from: number, to: number): ClientResult {
  const gaps = group.map(writer => writer.gapsMs(from, to))
  const p50 = (end: number, ms: number): number =>
    median(group.flatMap(writer => writer.latenciesMs(end - ms, end))) ?? Number.NaN
  return {
    pauseMs: gaps.flat().reduce((longest, ms) => Math.max(longest, ms)),
    isWriting: gaps.every(each => (each.at(-1) as number) < afterMs),
    p50BeforeMs: p50(from, beforeMs),
    p50AfterMs: p50(to, afterMs),
    errors: [...new Set(group.flatMap(writer => writer.errors))],
  }
}

async function inspect(
  { victim, neighbor }: FaultContext,
  epochBefore: number,
): Promise<FinalState> {
  const healthy = network.hosts.filter(host => host !== victim)
  const availability = await Promise.all(healthy.map(node => system.isAvailable(node)))
  const { epoch, leaders } = await system.leadership(neighbor)
  // Reading the stripes of other nodes would otherwise take about as long as writing them.
  if (trial.fault === 'full-links') for (const host of network.hosts) network.limit(host, 1e8)
  const acked = writers.flatMap(writer => writer.acked)
  const stored = await system.readAll(neighbor)
  const positions = new Map(stored.map(({ key, position }) => [key, position]))
  return {
    reconfigurations: epoch - epochBefore,
    isVictimLeader: leaders.includes(victim),
    unavailable: healthy.filter((_, i) => !availability[i]),
    lost: acked.filter(({ key, position }) => positions.get(key) !== position).length,
    duplicates: stored.length - positions.size,
  }
}

/** Whether each client has had an ack so recently that it will count as writing. */
function isWriting(from: number): boolean {
  const now = performance.now()
  return writers.every(writer => (writer.gapsMs(from, now).at(-1) as number) < afterMs / 2)
}

function ackedBytes(): number {
  return writers.reduce((sum, writer) => sum + writer.ackedBytes, 0)
}

function sentBytes(): readonly number[] {
  return network.hosts.map(host => network.counters(host).sent.bytes)
}

function countTimeouts(): number {
  const logs = [...system.processes.values()].map(({ stderr }) => stderr())
  return logs.join('').split('a peer connection timed out').length - 1
}

function saveLogs(): void {
  const { logDirectory } = trial
  if (logDirectory === undefined) return
  mkdirSync(logDirectory, { recursive: true })
  for (const [node, { stderr }] of system.processes) {
    writeFileSync(join(logDirectory, `${node}.log`), stderr())
  }
}

function within<T>(ms: number, activity: string, work: Promise<T>): Promise<T> {
  return withTimeout(nodeClock, ms, work, () => {
    throw new Error(`${activity} took more than ${ms} ms`)
  })
}
