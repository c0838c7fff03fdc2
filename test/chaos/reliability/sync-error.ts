// Injects EIO into an fsync of a real broker (with strace), at several points in a series of records. The broker must
// exit without acking unsynced data, and have all acked data after a restart. acceptance/chaos covers the same in a
// cluster.

import { syncError } from '../acceptance/fsync-order.ts'
import { type Suite, suiteMain } from './suite.ts'

const stopMsMax = 1000
/** Allows for strace, which adds overhead and exits slightly after the broker. */
const graceMs = 1000

export const run: Suite = async ({ form }) => {
  const begun = performance.now()
  const failingSyncs = form === 'short' ? [30] : [10, 20, 30, 45, 60, 80, 100, 150, 200, 300]
  const reports: Awaited<ReturnType<typeof syncError>>[] = []
  for (const nth of failingSyncs) reports.push(await syncError(nth))
  const sum = (pick: (report: (typeof reports)[number]) => number): number =>
    reports.reduce((total, report) => total + pick(report), 0)
  const counts = {
    faults: reports.length,
    acked: sum(r => r.ackedBefore),
    ackedAfterError: sum(r => r.ackedAfterError),
    read: sum(r => r.readableAfterRestart),
    lost: sum(r => r.missing),
    endedWithOne: reports.filter(({ exitCode }) => exitCode === 1).length,
  }
  const longestStopMs = Math.round(Math.max(...reports.map(({ stopMs }) => stopMs)))
  const wrong = [
    counts.lost > 0 && `${counts.lost} acked records are lost`,
    counts.ackedAfterError > 0 && `${counts.ackedAfterError} acks after the error`,
    counts.endedWithOne !== counts.faults && 'a broker did not exit with 1',
    form === 'long' && longestStopMs > stopMsMax + graceMs && `a stop took ${longestStopMs} ms`,
  ].filter(Boolean)
  return {
    name: 'sync-error',
    command: `node dist/test/chaos/reliability/sync-error.js${form === 'short' ? ' --short' : ''}`,
    seconds: Math.round((performance.now() - begun) / 1000),
    counts,
    figures: { longestStopMs },
    passed: wrong.length === 0,
    ...(wrong.length === 0 ? {} : { notes: wrong.join('; ') }),
  }
}

await suiteMain(import.meta.url, run)
