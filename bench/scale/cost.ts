// A broker's cost per acked record: its process CPU time as measured by the kernel.

import type { Server } from '../brokers.ts'
import { type FramesRun, runLoad, runPaced } from '../load/common-loads.ts'

type Load = Omit<FramesRun, 'url'>

export interface Cost {
  readonly recordsPerSecond: number
  readonly mb: number
  /** Broker CPU time per record. */
  readonly cpuUs: number
  readonly p50: number
  readonly p99: number
}

/** Runs a load at full speed and measures its cost. */
export async function costOf(
  server: Server,
  load: Load & { readonly inFlight: number },
): Promise<Cost> {
  const { cpuMs: before } = await server.gauges()
  const result = await runLoad({ ...load, url: server.url })
  const cpuMs = (await server.gauges()).cpuMs - before
  const { records, bytes, seconds, p50, p99 } = result
  return {
    recordsPerSecond: records / seconds,
    mb: bytes / 1e6 / seconds,
    cpuUs: (cpuMs * 1000) / records,
    p50,
    p99,
  }
}

/** Like `costOf` for a fixed-rate load, whose latency counts from when each batch was due. */
export async function pacedCostOf(
  server: Server,
  load: Load & { readonly rate: number },
): Promise<Pick<Cost, 'cpuUs' | 'p99'>> {
  const { cpuMs: before } = await server.gauges()
  const { p99, records } = await runPaced({ ...load, url: server.url })
  const cpuMs = (await server.gauges()).cpuMs - before
  return { cpuUs: (cpuMs * 1000) / records, p99 }
}
