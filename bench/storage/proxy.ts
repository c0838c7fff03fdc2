// Controls the proxy between brokers and the S3 server (proxy-server.ts). Its counts do not rely on broker metrics.

import { scriptOf, startProcess } from '../../test/harness/processes.ts'
import type { BenchContext } from '../context.ts'

export const requestKinds = ['put', 'get', 'list', 'delete'] as const
export type RequestKind = (typeof requestKinds)[number]

export interface Traffic {
  readonly requests: Record<RequestKind, number>
  readonly uploadedBytes: number
  readonly downloadedBytes: number
}

export interface DelayProxy {
  readonly endpoint: string
  readonly pid: number
  /** Returns the traffic since the previous call. `delayMs` applies to all later requests. */
  takeTraffic(delayMs?: number): Promise<Traffic>
}

export const requestsOf = ({ requests }: Traffic): number =>
  requestKinds.reduce((sum, kind) => sum + requests[kind], 0)

/** Starts a proxy for a port on 127.0.0.1, without a delay. */
export async function startProxy(context: BenchContext, port: number): Promise<DelayProxy> {
  const server = startProcess(scriptOf('bench/storage/proxy-server.js'), [String(port)])
  context.defer(() => server.stop('SIGKILL'))
  let currentMs = 0
  return {
    endpoint: `http://127.0.0.1:${await server.line()}`,
    pid: server.pid,
    takeTraffic: async (delayMs = currentMs) => {
      currentMs = delayMs
      server.writeLine(String(delayMs))
      return JSON.parse(await server.line()) as Traffic
    },
  }
}
