// The brokers scenario with clients of tables (table-clients.ts). Every fourth seed runs on an object store.

import { runBrokers } from './brokers-scenario.ts'
import { bucketScenario } from './bucket-scenario.ts'
import type { RunResult } from './log-scenario.ts'
import { withStoppedSlices } from './stopped-slices.ts'
import { World } from './world.ts'

/** Runs the scenario of one seed. @throws InvariantError, StalledError */
export function tablesScenario(seed: number): Promise<RunResult> {
  return withStoppedSlices(() =>
    seed % 4 === 0 ? bucketScenario(seed, true) : runBrokers(new World(seed), { hasTables: true }),
  )
}
