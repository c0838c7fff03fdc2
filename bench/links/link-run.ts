// A link run saturates a new cluster whose links the kernel limits, and switches its log from spec to spec under that
// load. `scale-nodes` and `paper-striping` consist of such runs. Each has a sandbox of its own (link-process.ts).

import { resolve } from 'node:path'
import { thisCheckout } from '../../test/harness/processes.ts'
import { resolveBaseline } from '../compare/baseline.ts'
import type { BenchContext } from '../context.ts'
import { callInSandbox } from './call-in-sandbox.ts'

export interface LinkParams {
  /** MB/s of each node in each direction. */
  readonly link: number
  /** What each producer keeps unacknowledged. */
  readonly inFlightKb: number
  /** The shortest measurement, and the warm-up before it. */
  readonly stageSeconds: number
  readonly warmSeconds: number
  /** A stage ends after this time, even if a replica falls behind or health is not `ok`. */
  readonly stageSecondsMax: number
  /** A built checkout or a git revision to measure instead of this build, or empty. */
  readonly checkout: string
  /** A directory for the nodes' logs and final metrics, or empty. */
  readonly logs: string
}

export interface Stage {
  readonly spec: string
  readonly replicas: number
}

export interface LinkRun extends LinkParams {
  readonly nodes: number
  readonly stages: readonly Stage[]
}

/** The figures of a period of load. */
export interface Rates {
  /** The throughput, which counts only record values. */
  readonly megabytesPerSecond: number
  /** Bytes that the log directories have synced, per byte acknowledged. */
  readonly copies: number
  /** MB/s on each node's interface, with all headers. */
  readonly interfaces: readonly { readonly received: number; readonly sent: number }[]
  /** The cores in use on the whole machine, and by the brokers. */
  readonly cores: number
  readonly brokerCores: number
}

/** The `log switch` command that begins a stage. Its times include the start of its process. */
export interface SwitchResult {
  readonly commandMs: number
  readonly idleCommandMs: number
  readonly error?: string | undefined
}

export interface StageResult extends Stage, Rates {
  readonly seconds: number
  readonly isKeepingUp: boolean
  /** Absent from the first stage. */
  readonly switch?: SwitchResult | undefined
  /** The longest time without an ack for any producer, from the command's start to the warm-up's end. */
  readonly gapMs: number
  /** The same for the producer that waited longest. */
  readonly producerGapMs: number
  /** The longest time without an ack for any producer, in the rest of the stage. */
  readonly steadyGapMs: number
  /** From the command's end until all nodes stay `ok`. Absent if they are not at the stage's end. */
  readonly healthyAfterMs?: number | undefined
}

export interface LinkResult {
  readonly nodes: number
  readonly stages: readonly StageResult[]
  /** The reasons of the segments that no command has requested. */
  readonly unrequested: readonly string[]
  /** All were read back: a run that loses one fails. */
  readonly ackedRecords: number
  readonly failedSends: number
  /** The largest relative difference between a node's metrics and its interface's counters. */
  readonly counterDeviation: number
}

const short: LinkParams = {
  link: 1,
  inFlightKb: 512,
  stageSeconds: 14,
  warmSeconds: 4,
  stageSecondsMax: 30,
  checkout: '',
  logs: '',
}

export const linkParams = {
  tiny: { ...short, link: 4, inFlightKb: 128, stageSeconds: 1, warmSeconds: 0, stageSecondsMax: 1 },
  short,
  full: { ...short, stageSeconds: 60, warmSeconds: 10, stageSecondsMax: 180 },
} as const

/** @throws {NotRunError} without network namespaces; an Error if a record is lost or the counters disagree */
export function runOnLinks(run: LinkRun, context: BenchContext): Promise<LinkResult> {
  const nodesMin = Math.max(...run.stages.map(({ replicas }) => replicas))
  if (!Number.isInteger(run.nodes) || run.nodes < nodesMin)
    throw new RangeError(`nodes is ${run.nodes}: use a whole number of at least ${nodesMin}`)
  for (const name of ['link', 'inFlightKb', 'stageSeconds'] as const) {
    if (run[name] <= 0) throw new RangeError(`${name} is ${run[name]}: use more than 0`)
  }
  const checkout = resolveBaseline(run.checkout, context) ?? thisCheckout
  const logs = run.logs && resolve(run.logs, `${run.nodes}-nodes`)
  return callInSandbox('bench/links/link-process.js', { ...run, checkout, logs }, context)
}

export function estimateSeconds(p: LinkParams, nodes: number, stages: number): number {
  return 3 * nodes + stages * (3 + (p.warmSeconds + p.stageSeconds + p.stageSecondsMax) / 2)
}
