// A trial injects one fault into a new cluster under load, in a sandbox of its own (trial-process.ts).

import { setTimeout as sleep } from 'node:timers/promises'
import { startSandbox } from '../../harness/lab/sandbox.ts'
import { scriptOf } from '../../harness/processes.ts'
import type { FaultName } from './faults.ts'

export interface Trial {
  readonly fault: FaultName
  readonly system: 'native' | 'striped'
  readonly nodes: number
  /** The role of the victim, which is the node that gets the fault. The leader has the first stripe's sequencer. */
  readonly role: 'leader' | 'follower'
  /** Overrides the fault's duration. */
  readonly seconds?: number | undefined
  /** How much longer the trial may continue while a client gets no acks, for tests on a busy machine. Default 0. */
  readonly graceSeconds?: number
  /** Built checkouts, which the nodes use in turn. Default: this one. */
  readonly checkouts?: readonly string[] | undefined
  /** An absolute path for the nodes' logs. */
  readonly logDirectory?: string | undefined
}

/** What a group of clients saw. */
export interface ClientResult {
  /** The longest time for which one of them got no ack. */
  readonly pauseMs: number
  /** Whether each got an ack in the last 5 s. */
  readonly isWriting: boolean
  readonly p50BeforeMs: number
  /** The median latency in the last 5 s. */
  readonly p50AfterMs: number
  /** The distinct errors of their writes. */
  readonly errors: readonly string[]
}

/** The state at the end of a trial, while the fault is still present. */
export interface FinalState {
  /** New segments. */
  readonly reconfigurations: number
  readonly isVictimLeader: boolean
  /** The healthy nodes that say that they cannot serve. */
  readonly unavailable: readonly string[]
  /** Acknowledged records that are not at their position. */
  readonly lost: number
  readonly duplicates: number
}

export interface TrialResult {
  readonly victim: string
  /** The clients that started at healthy nodes. */
  readonly others: ClientResult
  /** The client that started at the victim. */
  readonly own: ClientResult
  readonly ackedBytesPerSecond: number
  /** What the busiest peer link sent. */
  readonly linkBytesPerSecond: number
  /** Peer connections that Logloom has closed as silent. */
  readonly connectionTimeouts: number
  /** A text says why the cluster could not be inspected. */
  readonly final: FinalState | string
}

/** The failovers of concurrent trials are this far apart, so that they do not compete for the CPU. */
const staggerMs = 1000
const faultTools = { nft: 'nftables', vde_switch: 'vde-switch', wirefilter: 'vde-wirefilter' }

export function trialName({ fault, system, nodes, role }: Trial): string {
  return `${fault}/${system}/${nodes}/${role}`
}

/** Runs trials at the same time. None begins until all clusters have started, which takes most of the CPU time. */
export async function runTrials(
  trials: readonly Trial[],
): Promise<readonly PromiseSettledResult<TrialResult>[]> {
  const script = scriptOf('test/chaos/network/trial-process.js')
  const sandboxes = trials.map(trial => startSandbox(script, [JSON.stringify(trial)], faultTools))
  await Promise.allSettled(sandboxes.map(sandbox => sandbox.line()))
  const results = sandboxes.map(async (sandbox, index) => {
    await sleep(index * staggerMs)
    sandbox.writeLine('begin')
    try {
      // This also reports a sandbox that has failed to start.
      return JSON.parse(await sandbox.line()) as TrialResult
    } finally {
      await sandbox.stop('SIGKILL')
    }
  })
  return Promise.allSettled(results)
}
