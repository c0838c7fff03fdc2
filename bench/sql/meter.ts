// Measures work that several short-lived processes share.

import { readFileSync } from 'node:fs'
import { anonymousBytesOf, machineCpuMs, samplePeak } from '../process-usage.ts'

export interface Cost {
  readonly seconds: number
  /** The CPU time of the whole machine, which should be otherwise idle. */
  readonly cpuSeconds: number
  /** The peak anonymous memory of this process's descendants, which include the broker. */
  readonly peakBytes: number
}

export async function costOf(work: () => Promise<void>): Promise<Cost> {
  const stopSampling = samplePeak(() => bytesBelow(process.pid))
  const [startedAt, cpuBefore] = [performance.now(), machineCpuMs()]
  await work().finally(stopSampling)
  const seconds = (performance.now() - startedAt) / 1000
  return { seconds, cpuSeconds: (machineCpuMs() - cpuBefore) / 1000, peakBytes: stopSampling() }
}

function bytesBelow(pid: number): number {
  let bytes = 0
  try {
    // A zombie has no memory figures.
    for (const child of readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').match(/\d+/g) ??
      [])
      bytes += (anonymousBytesOf(Number(child)) || 0) + bytesBelow(Number(child))
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    const hasExited = code === 'ENOENT' || code === 'ESRCH'
    if (!hasExited) throw error
  }
  return bytes
}
