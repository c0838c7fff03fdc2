// One round of zookeeper-chaos.ts.
//
// Areas: broker/applications/zookeeper
// CI: timing

import { spawnSync } from 'node:child_process'
import { expect, it } from 'vitest'
import { testSeed } from '../../support/seed.ts'
import { zookeeperChaos } from './zookeeper-chaos.ts'

// table-chaos.long.test.ts fails in CI if Go is missing.
it.skipIf(spawnSync('go', ['version']).status !== 0)(
  "keeps ZooKeeper's guarantees through log switches and node failures (needs Go)",
  async ({ annotate }) => {
    const faults = ['switchLog', 'kill', 'pause', 'partition', 'switchLog'] as const
    const { counts, anomalies } = await zookeeperChaos({ seed: testSeed, rounds: 1, faults })
    expect(anomalies).toEqual({})
    await annotate(JSON.stringify(counts))
  },
)
