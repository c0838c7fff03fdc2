// A cluster of any release is upgraded by stopping all of its nodes, while that release's clients keep running.
//
// Areas: broker/core/state, broker/cluster

import { expect, it, onTestFinished } from 'vitest'
import { featureLevel } from '../../../broker/core/state/feature-level.ts'
import { connect } from '../../../client/index.ts'
import { cliPath } from '../../support/broker-process.ts'
import { ClusterOfProcesses } from '../../support/cluster.ts'
import { temporaryDirectory } from '../../support/test-directory.ts'
import { Clients } from './clients.ts'
import { expectHealth, expectNothingLost, passHashCheck } from './cluster-checks.ts'
import { withRelease } from './releases.ts'

// Between them, the state store, the checkpoints, the peer protocol, the replicas and the metastore have changed.
it.each(['0.2.0', '0.4.0', '0.7.0', '0.10.0', '0.15.0', '0.17.0', '0.23.0'] as const)(
  'a cluster of %s continues after its nodes were stopped or killed under load',
  version =>
    withRelease(version, async before => {
      const cluster = await ClusterOfProcesses.start(temporaryDirectory(), 3, { cli: before.cli })
      onTestFinished(() => cluster.close())
      const clients = new Clients(cluster.urls)
      onTestFinished(() => clients.close())
      const old = await before.client.connect(cluster.urls)
      for (const topic of ['in', 'sums', 'answers'])
        await old.admin().createTopic(topic, { partitions: 4 })
      await old.close()
      await clients.begin(before.client, version, 0)
      await clients.waitForProgress()

      await Promise.all([cluster.kill(0, 'SIGTERM'), cluster.kill(1), cluster.kill(2)])
      await Promise.all([0, 1].map(node => cluster.startNode(node, cliPath)))
      await using client = await connect(cluster.urls)
      expect(await client.admin().createTable('stock')).toMatchObject({ created: true })
      await clients.waitForProgress()

      await cluster.startNode(2, cliPath)
      await expectHealth(cluster)
      await expect.poll(() => client.admin().describeBroker()).toMatchObject({ featureLevel })
      await passHashCheck(client)
      await expectNothingLost(cluster, clients, client)
    }),
)
