// The steps of the demo: ask for advice, switch the log, then kill a node and restart it. Each prints what it does and
// what it measured.

import { setTimeout as sleep } from 'node:timers/promises'
import type { Admin } from '../../../client/index.ts'
import { settleSeconds } from '../../../wire/load-history.ts'
import { formatAdvice } from '../admin/log-advise.ts'
import { type Format, writeResult } from '../base/output.ts'
import { formatComparison } from '../bench/comparison-table.ts'
import { trySpec } from '../bench/trial.ts'
import { type DemoCluster, disksPerNode, initialSpec } from './demo-cluster.ts'
import type { ExtraCheck, LoadReport } from './order-load.ts'
import { type Findings, formatCount, formatRecords } from './summary.ts'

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
/** The last node, where a producer and the consumer start. */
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
  await switchLog(context, await askAdvice(context))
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

/** @returns the spec to switch to */
async function askAdvice({ format, admin, signal }: StepContext): Promise<string> {
  const advice = await admin.adviseLog({ signal })
  // After another client's switch, the recommendation keeps that spec's durability.
  const advised = advice.spec === initialSpec ? advice.recommendation?.spec : undefined
  const fallback = advised === undefined ? `The demo tries ${stripedSpec} regardless.\n` : ''
  await writeResult(
    format,
    { event: 'advised', ...advice },
    `\nStep 1 of 3: logloom log advise\n\n${formatAdvice(advice, [])}${fallback}`,
  )
  return advised ?? stripedSpec
}

async function switchLog(
  { format, admin, phaseMs, findings, signal }: StepContext,
  spec: string,
): Promise<void> {
  const tradeoff =
    'The stripes spread over the disks of each node. An ack waits for an fsync on two of three nodes.'
  await writeResult(
    format,
    { event: 'switching', spec, tradeoff },
    `\nStep 2 of 3: logloom log switch ${spec}\n${tradeoff}\n\n`,
  )
  const trial = { seconds: Math.ceil(phaseMs / 1000), keep: true, baseline: false, signal }
  const { comparison, pauseMs, outcome, openSpec } = await trySpec(admin, spec, trial)
  signal.throwIfAborted()
  delete findings.switched
  if (outcome === 'superseded' || outcome === 'unchanged') {
    const text = `Another client switched the log to ${openSpec}. The demo continues there.\n`
    return writeResult(format, { event: 'superseded', spec: openSpec }, text)
  }
  if (outcome === 'restored' || comparison === undefined) {
    const reason =
      outcome === 'restored'
        ? `${spec} accepted no writes`
        : 'the broker has no figures for the switch'
    const text = `No result: ${reason}. The demo continues on ${openSpec}.\n`
    return writeResult(format, { event: 'unmeasured', spec: openSpec, reason }, text)
  }
  const pause = pauseMs === null ? '' : `The switch paused writes for ${pauseMs} ms.\n`
  findings.switched = comparison
  await writeResult(
    format,
    { event: 'measured', ...comparison, pauseMs },
    `${formatComparison(comparison)}\n${pause}`,
  )
}

async function killNode(context: StepContext): Promise<void> {
  const { format, cluster, phaseMs, verifyLoad, findings, signal } = context
  // This report ends the interval of the earlier gaps between acks.
  const { nodes } = await verifyLoad()
  signal.throwIfAborted()
  const clients = Object.keys(nodes).filter(id => nodes[id] === victim)
  await writeResult(
    format,
    { event: 'killing', node: victim, clients },
    `\nStep 3 of 3: kill -9 ${victim}\nThe demo's clients on it: ${clients.join(', ') || 'none'}.\n\n`,
  )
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
That includes reading ${formatCount(report.readBack)} records from the time of the kill again, from the other two nodes.
`,
  )
}

async function restartNode({ format, cluster, admin, signal }: StepContext): Promise<void> {
  signal.throwIfAborted()
  await cluster.startNode(victim)
  const { status } = await admin.health({ signal })
  const hint = status === 'ok' ? '' : '; the console says why'
  await writeResult(
    format,
    { event: 'restarted', node: victim, health: status },
    `\n${victim} is running again. Health is ${status}${hint}.\n`,
  )
}
