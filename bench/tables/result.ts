// The parameters and results of the comparison of tables with other key-value stores.

import type { Spread } from '../stats.ts'

export const operations = ['put', 'get', 'cas'] as const
export type Operation = (typeof operations)[number]

export const storeKinds = ['logloom', 'etcd', 'nats'] as const
export type StoreKind = (typeof storeKinds)[number]

export const valueBytes = 100

export interface CallsParams {
  readonly rounds: number
  /** Per operation and round. */
  readonly seconds: number
  readonly nodes: readonly number[]
  readonly callers: number
  /** Per caller. */
  readonly keys: number
}

export interface Figures {
  readonly perSecond: Spread
  /** Logloom's rate relative to this one. */
  readonly ratio: Spread
  /** CPU time per call, in µs: of all servers, and of the callers. */
  readonly serverUs: number
  readonly clientUs: number
}

export interface CallsResult {
  readonly rows: readonly ({
    readonly kind: StoreKind
    readonly nodes: number
    readonly version: string
  } & Readonly<Record<Operation, Figures>>)[]
  /** Why stores are missing. */
  readonly notRun: readonly string[]
}
