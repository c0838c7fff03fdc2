// The model for bad networks: each reader, hook and writer of the SDK runs in a browser on a slow link.
//
//   safety     readers get exactly the values that were written; a write's outcome is truthful
//   progress   all is done within `recoveryMs` of the last fault, without help from the application
//   no faults  a link that is only slow causes no error and no reconnect

import { check, checkEqual } from '../../service/checks.ts'
import { hooks } from './hooks.ts'
import { simulatePage } from './page.ts'
import { readers } from './readers.ts'
import { Run } from './run.ts'
import { writers } from './writers.ts'

const workloads = { ...readers, ...hooks, ...writers }
/** The longest workload pauses for four minutes, and transfers 4 MB at 30 kB/s. */
const recoveryMs = 480_000

export type WorkloadName = keyof typeof workloads
export const workloadNames = Object.keys(workloads) as readonly WorkloadName[]

export function runNetworkModel(
  name: WorkloadName,
  seed: number,
  hasFaults: boolean,
): Promise<void> {
  // Each workload meets other faults.
  return simulatePage(seed * 100 + workloadNames.indexOf(name), async page => {
    const run = new Run(page, hasFaults)
    const overdue = run.calm.then(() => page.simulation.sleep(recoveryMs)).then(() => false)
    try {
      const isDone = await Promise.race([workloads[name](run).then(() => true), overdue])
      check(isDone, `not done ${recoveryMs} ms after the last fault`)
      if (!hasFaults) checkEqual('the number of connections', page.process.connections, 1)
    } catch (cause) {
      throw new Error(`${String(cause)}\n${run.trace.join('\n')}`, { cause })
    }
  })
}
