// The loglet conformance suite on a simulated ensemble. Long tests run the same suite on real servers.

import { describe, it } from 'vitest'
import { runLogletConformance } from '../../../loglets/conformance/index.ts'
import { SimZooKeeper } from '../../simulation/sim-zookeeper.ts'
import { fixtureOf, providerOn, realTime } from '../../support/loglets/zookeeper/sim-loglets.ts'

for (const [name, lagMs] of [
  ['zookeeper', 0],
  ['zookeeper with servers that are behind', 4],
] as const)
  runLogletConformance(
    name,
    () => {
      const ensemble = new SimZooKeeper({ time: realTime(), latencyMs: 0.5, lagMs })
      return fixtureOf(() => providerOn(ensemble))()
    },
    { describe, it },
  )
