// One round of zookeeper-chaos.ts.

import { spawnSync } from 'node:child_process'
import { expect, it } from 'vitest'
import { testSeed } from '../seed.ts'
import { zookeeperChaos } from './zookeeper-chaos.ts'

// table-chaos.long.test.ts fails in CI if Go is missing.
it.skipIf(spawnSync('go', ['version']).status !== 0)(
  "keeps ZooKeeper's guarantees through log switches, a kill and a pause (needs Go)",
  async ({ annotate }) => {
    const { counts, anomalies } = await zookeeperChaos({ seed: testSeed, rounds: 1 })
    expect(anomalies).toEqual({})
    await annotate(JSON.stringify(counts))
  },
  600_000,
)
