// The steps of the demo: switch the log, then kill a node and restart it. Each prints what it does and what it
// measured.

import { setTimeout as sleep } from 'node:timers/promises'
import type { Admin } from '../../../client/index.ts'
import { settleSeconds } from '../../../wire/load-history.ts'
import { type Format, writeResult } from '../base/output.ts'
import { formatComparison } from '../bench/comparison-table.ts'
import { trySpec } from '../bench/trial.ts'
import { type DemoCluster, disksPerNode, initialSpec } from './demo-cluster.ts'
import type { ExtraCheck, LoadReport } from './order-load.ts'
import { type Findings, formatCount, formatRecords, verdictOf } from './summary.ts'

export interface StepContext {
  readonly format: Format
  /** The time to measure each phase. */
  readonly phaseMs: number
  readonly cluster: DemoCluster
  /** Connected to the first node, which is never killed. */
  readonly admin: Admin
  readonly verifyLoad: (extra?: ExtraCheck) => Promise<LoadReport>
  readonly findings: Findings
  /** Aborts when the demo should stop. */
  readonly signal: AbortSignal
}

const stripedSpec = `striped:${disksPerNode}:native`
/** The last node, which serves a producer and the consumer. Like each node, it orders the writes of a stripe. */
const victim = 'n3'
/** Keeps JIT compilation out of the baseline, where it would inflate the gain. */
const warmUpMsMax = 3000
/** The longer the node is down, the longer its repair takes on saturated disks. */
const downtimeMsMax = 3000
const healthPollMs = 500

/** Measures the baseline, which must be on `initialSpec`, and runs all steps. */
export async function runSteps(context: StepContext): Promise<void> {
  const { phaseMs, signal } = context
  await sleep(Math.min(phaseMs, warmUpMsMax) + phaseMs + settleSeconds * 1000, undefined, {
    signal,
  })
  await switchLog(context)
  await killNode(context)
  await restartNode(context)
}

/** Prepares another round. It waits for the repair, which would lower the baseline and so inflate the gain. */
export async function switchBack({ admin, format, signal }: StepContext): Promise<void> {
  while ((await admin.health({ signal })).status !== 'ok')
    await sleep(healthPollMs, undefined, { signal })
  const tradeoff = 'Each node writes to one disk again, for the baseline of the next round.'
  await writeResult(
    format,
    { event: 'switching', spec: initialSpec, tradeoff },
    `\nSwitching back to ${initialSpec}. ${tradeoff}\n`,
  )
  await admin.switchLog(initialSpec)
}

async function switchLog({ format, admin, phaseMs, findings, signal }: StepContext): Promise<void> {
  const tradeoff =
    'The log uses all disks of each node. An ack still waits for an fsync on two of three nodes.'
  await writeResult(
    format,
    { event: 'switching', spec: stripedSpec, tradeoff },
    `\nStep 1 of 2: logloom log switch ${stripedSpec}\n${tradeoff}\n\n`,
  )
  const trial = { seconds: Math.ceil(phaseMs / 1000), keep: true, baseline: false, signal }
  const { comparison, pauseMs, outcome, openSpec } = await trySpec(admin, stripedSpec, trial)
  signal.throwIfAborted()
  if (outcome === 'superseded' || comparison === undefined) {
    delete findings.switched
    const text = `Another client switched the log to ${openSpec}. The demo continues there.\n`
    return writeResult(format, { event: 'superseded', spec: openSpec }, text)
  }
  const { from, to, before, after } = comparison
  const verdict = verdictOf(from, before.recordsPerSecond, after.recordsPerSecond)
  findings.switched = { from, to, before, after }
  await writeResult(
    format,
    { event: 'measured', ...comparison, pauseMs, verdict },
    `${formatComparison(comparison)}\nThe switch paused writes for ${pauseMs} ms.\n${verdict}\n`,
  )
}

async function killNode(context: StepContext): Promise<void> {
  const { format, cluster, phaseMs, verifyLoad, findings, signal } = context
  // Clients do not return to it after their failover.
  const clients =
    findings.killed === undefined ? ' A producer and the consumer are connected to it.' : ''
  await writeResult(
    format,
    { event: 'killing', node: victim },
    `\nStep 2 of 2: kill -9 ${victim}\nIt orders writes and stores replicas.${clients}\n\n`,
  )
  // This report ends the interval of the earlier gaps between acks.
  await verifyLoad()
  await cluster.kill(victim)
  const atKill = await verifyLoad('remember')
  await sleep(Math.min(phaseMs, downtimeMsMax), undefined, { signal })
  const later = await verifyLoad('readBack')
  const report = { ...later, ackGapMsMax: Math.max(atKill.ackGapMsMax, later.ackGapMsMax) }
  findings.killed = { node: victim, ackGapMsMax: report.ackGapMsMax }
  await writeResult(
    format,
    { event: 'killed', node: victim, ...report },
    `The producers waited at most ${report.ackGapMsMax} ms between two acks.
${formatRecords(report)}.
That includes reading the last ${formatCount(report.readBack)} records before the kill from the other two nodes.
`,
  )
}

async function restartNode({ format, cluster }: StepContext): Promise<void> {
  await cluster.startNode(victim)
  await writeResult(
    format,
    { event: 'restarted', node: victim },
    `\n${victim} is running again. Health is degraded until its replicas are in sync, about a minute on these disks.\n`,
  )
}
