// Removing a node while brokers or clients still run 0.9.1, which cannot drain.
//
// Areas: broker/cluster

import { join } from 'node:path'
import { expect, it } from 'vitest'
import { withClient } from '../../support/broker/cluster/storage-brokers.ts'
import { read, write } from '../../support/broker/start/bucket.ts'
import { cliPath, runCli } from '../../support/broker-process.ts'
import { ClusterOfProcesses } from '../../support/cluster.ts'
import { withDirectory } from '../../support/temp-directory.ts'
import { until } from '../../support/until.ts'
import { expectOldChain, readStoredChain } from './operations-gates.ts'
import type { Release } from './release.ts'
import { withRelease } from './releases.ts'

interface Scenario {
  readonly cluster: ClusterOfProcesses
  readonly old: Release
  /** The URL and data directory of n1. */
  readonly url: string
  readonly data: string
}

/** Upgrades the first nodes of a 0.9.1 cluster. After `work`, n1 must have the old record and accept a new one. */
function withUpgraded(count: number, work: (scenario: Scenario) => Promise<void>): Promise<void> {
  return withRelease('0.9.1', old =>
    withDirectory(async directory => {
      const cluster = await ClusterOfProcesses.start(directory, 3, { cli: old.cli })
      const url = cluster.urls[0] as string
      try {
        await write({ url }, 'before')
        for (let node = 0; node < count; node++) {
          await cluster.kill(node, 'SIGTERM')
          await cluster.startNode(node, cliPath)
          await until(() => cluster.isHealthy())
        }
        await work({ cluster, old, url, data: join(directory, 'n1/data') })
        await write({ url }, 'after')
        expect(await read({ url })).toEqual(['before', 'after'])
      } finally {
        await cluster.close()
      }
    }),
  )
}

const remove = (node: string, url = '') => runCli(['cluster', 'remove', node, '--url', url])

/** Without a drain, the CLI must not say that the machine can be wiped. */
const removed = (node: string) => ({
  code: 0,
  stdout: `removed ${node}; stop it if it is still running\n`,
})

it('the CLI removes a node of a cluster that is not upgraded', () =>
  withUpgraded(0, async ({ cluster, url }) => {
    expect(await remove('n3', url)).toMatchObject(removed('n3'))
    await cluster.kill(2)
  }))

it('the CLI removes an upgraded node of a mixed cluster, which can still be rolled back', () =>
  withUpgraded(2, async ({ cluster, old, url, data }) => {
    expect(await remove('n2', url)).toMatchObject(removed('n2'))
    await cluster.kill(1)
    expectOldChain(data)
    await cluster.kill(0, 'SIGTERM')
    await cluster.startNode(0, old.cli)
  }))

it('removing the last old node, which is down, completes the upgrade', () =>
  withUpgraded(2, async ({ cluster, url, data }) => {
    await cluster.kill(2)
    expectOldChain(data)
    expect(await remove('n3', url)).toMatchObject(removed('n3'))
    await until(() => 'kafkaNodeIds' in readStoredChain(data))
  }))

it('the CLI rejects a removal that loses records, even if it is given an old broker', () =>
  withUpgraded(1, async ({ cluster, url }) => {
    // Each stripe has one replica.
    await withClient({ url }, client =>
      client.admin().switchLog('striped:3,servers=disjoint:native,replicas=1'),
    )
    const { code, stderr } = await remove('n3', cluster.urls[1])
    expect(stderr).toContain('--force')
    expect(code).not.toBe(0)
  }))

it('the old SDK removes a running node of an upgraded cluster', () =>
  withUpgraded(3, async ({ cluster, old, url }) => {
    await using client = await old.client.connect(url)
    await client.admin().removeNode('n3')
    const { nodes } = await client.admin().describeCluster()
    expect(nodes.map(({ node }) => node)).toEqual(['n1', 'n2'])
    await cluster.kill(2)
  }))
