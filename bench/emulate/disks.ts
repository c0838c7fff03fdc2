// Preloaded into a server to make each of several directories behave like a disk of its own, as in the demo.
//
//   BENCH_DISKS     the directories, separated by commas
//   BENCH_DISKS_MB  MB/s of each

import { emulateDisks } from '../../broker/cli/demo/emulated-disks.ts'

const { BENCH_DISKS, BENCH_DISKS_MB } = process.env

if (BENCH_DISKS !== undefined) emulateDisks(BENCH_DISKS.split(','), Number(BENCH_DISKS_MB))
