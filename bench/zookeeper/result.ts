// The parameters and results of the comparison with ZooKeeper.

import type { Spread } from '../stats.ts'

export const serverKinds = ['logloom', 'zookeeper'] as const
export type ServerKind = (typeof serverKinds)[number]

export type Operation = 'setData' | 'create' | 'getData'

/**
 * - `pipelined`: each session keeps `ZooKeeperParams.depth` requests outstanding.
 * - `concurrent`: each session keeps one request outstanding.
 * - `single`: one request is outstanding in total, and goes to each node in turn.
 */
export type Load = 'pipelined' | 'concurrent' | 'single'

export const workloads = [
  'setData:pipelined',
  'setData:concurrent',
  'setData:single',
  'create:pipelined',
  'create:concurrent',
  'getData:pipelined',
  'getData:concurrent',
  'getData:single',
] as const satisfies readonly `${Operation}:${Load}`[]
export type Workload = (typeof workloads)[number]

export const partsOf = (workload: Workload) => workload.split(':') as [Operation, Load]

export const dataBytes = 100

export interface ZooKeeperParams {
  readonly rounds: number
  /** Per workload and round. */
  readonly seconds: number
  /** Unmeasured rounds. A JVM gets more of them while it is still compiling. */
  readonly warmUpRounds: number
  readonly nodes: readonly number[]
  readonly sides: readonly ServerKind[]
  readonly workloads: readonly Workload[]
  readonly sessions: number
  /** Outstanding requests per session when pipelining. */
  readonly depth: number
  /** Existing znodes per session, for setData and getData. */
  readonly znodes: number
}

/** What the load generator prints after a run. Latencies are measured only with a single caller. */
export interface LoadResult {
  readonly requests: number
  readonly seconds: number
  readonly p50Ms?: number
  readonly p99Ms?: number
}

export interface Row {
  readonly nodes: number
  readonly workload: Workload
  readonly kind: ServerKind
  readonly perSecond: Spread
  /** Logloom's rate relative to this one; only in ZooKeeper's rows, if both were measured. */
  readonly ratio?: Spread
  readonly p50Ms?: number
  readonly p99Ms?: number
  /** CPU time per request, in µs: of all servers without a JVM's compiler, of that compiler, and of the client. */
  readonly serverUs: number
  readonly jitUs: number
  readonly clientUs: number
}

export interface ZooKeeperResult {
  readonly versions: readonly string[]
  readonly rows: readonly Row[]
}
