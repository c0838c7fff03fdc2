// Preloaded into a server to make each of several directories behave like a disk of its own, as in the demo.
//
//   BENCH_DISKS         the directories, separated by commas
//   BENCH_DISKS_MB      MB/s of each
//   BENCH_DISKS_FAULTS  optional: a JSON file with the `DiskFault` of some directories, which is read again and again

import fs from 'node:fs'
import { emulateDisks } from '../../../broker/cli/demo/emulated-disks.ts'

/** A number is the share of the usual speed. A full disk reports no free space, although writes to it succeed. */
export type DiskFault = number | 'hung' | 'full'

const { BENCH_DISKS, BENCH_DISKS_MB, BENCH_DISKS_FAULTS } = process.env
const pollMs = 100
let faults: Readonly<Record<string, DiskFault>> = {}

if (BENCH_DISKS_FAULTS !== undefined) {
  const read = (): void => {
    faults = JSON.parse(fs.readFileSync(BENCH_DISKS_FAULTS, 'utf8')) as typeof faults
  }
  setInterval(read, pollMs).unref()
  const { statfs } = fs.promises
  fs.promises.statfs = (async (path: string) => {
    const stats = await statfs(path)
    const isFull = Object.entries(faults).some(
      ([dir, fault]) => fault === 'full' && path.startsWith(dir),
    )
    return isFull ? Object.assign(stats, { bavail: 0 }) : stats
  }) as typeof statfs
}

if (BENCH_DISKS !== undefined) {
  emulateDisks(BENCH_DISKS.split(','), directory => {
    const fault = faults[directory]
    if (fault === 'hung') return 0
    return Number(BENCH_DISKS_MB) * (typeof fault === 'number' ? fault : 1)
  })
}
