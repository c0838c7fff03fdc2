// The rolling upgrade from the last release, as in UPGRADING.md, with clients of both releases.
//
// CI: gate

import { Kafka, logLevel } from 'kafkajs'
import { expect, it, onTestFinished } from 'vitest'
import type { Connection } from '../../../client/connection/connection.ts'
import { openConnection } from '../../../client/connection/open-connection.ts'
import type { Client } from '../../../client/index.ts'
import * as thisClient from '../../../client/index.ts'
import {
  type Endpoint,
  fourLetterCommand,
  ZooKeeperClient,
} from '../../support/broker/applications/zookeeper/client.ts'
import { createModes, op } from '../../support/broker/applications/zookeeper/requests.ts'
import { cliPath } from '../../support/broker-process.ts'
import { ClusterOfProcesses } from '../../support/cluster.ts'
import { temporaryDirectory } from '../../support/test-directory.ts'
import { Clients } from './clients.ts'
import {
  expectAgreement,
  expectHealth,
  expectNothingLost,
  passHashCheck,
} from './cluster-checks.ts'
import { newestLevel } from './newest-level.ts'
import { lastRelease, withRelease } from './releases.ts'

it(`upgrades from ${lastRelease} under load, and can roll back until the last node`, () =>
  withRelease(lastRelease, async before => {
    const cluster = await ClusterOfProcesses.start(temporaryDirectory(), 3, {
      cli: before.cli,
      zookeeper: true,
    })
    onTestFinished(() => cluster.close())
    await using client = await thisClient.connect(cluster.urls)
    const clients = new Clients(cluster.urls)
    onTestFinished(() => clients.close())
    const restart = async (node: number, cli: string, signal: NodeJS.Signals): Promise<void> => {
      await expectAgreement(cluster)
      await cluster.kill(node, signal)
      await cluster.startNode(node, cli)
      await expectHealth(cluster)
      await clients.waitForProgress()
    }
    for (const topic of ['in', 'sums', 'answers'])
      await client.admin().createTopic(topic, { partitions: 4 })
    await clients.begin(before.client, 'the earlier release', 0)
    await clients.begin(thisClient, 'this build', 1)
    const connections = await Promise.all(cluster.urls.map(url => openConnection(url, {})))
    for (const connection of connections) onTestFinished(() => connection.close())
    await clients.waitForProgress()

    await restart(0, cliPath, 'SIGTERM')
    await client.admin().createTopic('of-kafka', { partitions: 1 })
    // Written through a broker of either release, and readable by both.
    await writeAsKafka(cluster.urls[0] as string)
    await writeAsKafka(cluster.urls[1] as string)
    await restart(1, cliPath, 'SIGKILL')
    await restart(0, before.cli, 'SIGTERM')
    await restart(0, cliPath, 'SIGTERM')
    await passHashCheck(client)
    expect(await endOf(client, 'of-kafka')).toBe(2)
    await expectSessionsWork(cluster, client, connections)
    await newestLevel.expectClosed(cluster.urls)

    // The last node: the new feature level is finalized under load. downgrade.long.test.ts covers what follows.
    await restart(2, cliPath, 'SIGTERM')
    await passHashCheck(client)
    await expectSessionsWork(cluster, client, connections)
    await newestLevel.expectOpen(cluster.urls)
    await expectHealth(cluster)
    await restart(1, cliPath, 'SIGKILL')
    await passHashCheck(client)
    await expectNothingLost(cluster, clients, client)
  }))

/** A ZooKeeper session moves between nodes, log time can be confirmed, and no connection takes the upgrade for a loss. */
async function expectSessionsWork(
  { zookeeperPorts }: ClusterOfProcesses,
  client: Client,
  connections: readonly Connection[],
): Promise<void> {
  const [first, , last] = zookeeperPorts.map(port => ({ port })) as [Endpoint, Endpoint, Endpoint]
  for (const endpoint of [first, last])
    await expect.poll(() => fourLetterCommand(endpoint, 'isro')).toBe('rw')
  const zk = await ZooKeeperClient.connect(first)
  await zk.call(op.create('/lock', '', { mode: createModes.ephemeral }))
  const moved = await ZooKeeperClient.connect({ ...last, session: zk.session })
  expect(await moved.call(op.getEphemerals())).toEqual(['/lock'])
  await moved.close()

  const now = Date.now()
  expect((await client.admin().confirmTime(now)).time).toBeGreaterThanOrEqual(now)

  for (const connection of connections) {
    await expect.poll(() => connection.call('initProducer')).toHaveProperty('producerId')
    expect(connection.divergence).toBeUndefined()
  }
}

async function endOf(client: Client, topic: string): Promise<number | undefined> {
  const { partitions } = await client.admin().describeTopic(topic)
  return partitions[0]?.endOffset
}

/** Writes one record with a Kafka client. */
async function writeAsKafka(url: string): Promise<void> {
  const kafka = new Kafka({ brokers: [new URL(url).host], logLevel: logLevel.NOTHING })
  const producer = kafka.producer()
  await producer.connect()
  await producer.send({ topic: 'of-kafka', messages: [{ value: 'new' }] })
  await producer.disconnect()
}
