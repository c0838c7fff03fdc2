// The replicas that Kafka's tools see in other clusters than three equal nodes.

import { expect, it, onTestFinished } from 'vitest'
import { resolveSettings } from '../../../broker/applications/settings.ts'
import { silentLogger } from '../../../broker/core/host/logger.ts'
import { startLogServer } from '../../../broker/start/start-log-server.ts'
import { lastRelease, withRelease } from '../../compatibility/upgrade/releases.ts'
import { freePorts } from '../../harness/free-port.ts'
import { clusterSecret, storageBrokers } from '../../support/broker/cluster/storage-brokers.ts'
import { cliPath } from '../../support/broker-process.ts'
import { ClusterOfProcesses } from '../../support/cluster.ts'
import { makeTopic, write } from '../../support/kafka/steps.ts'
import { withDirectory } from '../../support/temp-directory.ts'
import {
  addressesAt,
  configsOf,
  connect,
  partitionsOf,
  prepare,
  replication,
  sideAt,
  soon,
} from './cluster-view.ts'
import { fetchFrom } from './raw-fetch.ts'

it('brokers on a bucket lack no replica when one of them stops', async () => {
  const storage = await storageBrokers()
  const start = (node: string) => storage.start({ node, clusterSecret })
  const brokers = [await start('n1'), await start('n2'), await start('n3')]
  const side = connect(brokers[0]?.port)
  const topic = await makeTopic(side, 'orders', 6)
  await expect
    .poll(() => replication(side, topic), soon)
    .toEqual(['replicas 1,2,3; isr 1,2,3; offline '])
  expect(await configsOf(side, 2, topic.name)).toMatchObject({ 'min.insync.replicas': '1' })
  await brokers[2]?.close()
  await expect
    .poll(() => replication(side, topic), soon)
    .toEqual(['replicas 1,2; isr 1,2; offline '])
})

it('a log server without a broker is named when its replica is missing', async () => {
  const nodes = await prepare(6)
  const peers = nodes.peersOf(...nodes.names)
  const starting = ['n4', 'n5', 'n6'].map(node => {
    const flags = { node, peers, clusterSecret, data: nodes.data(node), roles: ['logserver'] }
    const settings = resolveSettings({ flags })
    return startLogServer({
      settings,
      logger: silentLogger,
      onFatal: error => expect.fail(error.message),
    })
  })
  const options = { roles: ['broker'], loglet: 'native', clusterSecret }
  await Promise.all(['n1', 'n2', 'n3'].map(node => nodes.start(node, options)))
  const servers = await Promise.all(starting)
  onTestFinished(async () => void (await Promise.all(servers.map(server => server.close()))))
  const side = sideAt(nodes, 'n1')
  const topic = await makeTopic(side, 'orders', 6)
  await expect
    .poll(() => replication(side, topic), soon)
    .toEqual(['replicas 1,2,3; isr 1,2,3; offline '])
  const partitions = await partitionsOf(side, topic)
  const leaders = partitions.map(({ leaderId }) => leaderId)
  expect(partitions.map(({ replicaNodes }) => replicaNodes[0])).toEqual(leaders)
  expect(leaders.toSorted((a, b) => a - b)).toEqual([1, 1, 2, 2, 3, 3])
  await servers[2]?.close()
  const missing = expect.stringMatching(/^replicas ([1-3],[1-3]),6; isr \1; offline 6$/)
  await expect.poll(() => replication(side, topic), soon).toContainEqual(missing)
  for (const state of await replication(side, topic)) expect(state).toEqual(missing)
})

it('a removed node is a missing replica only until the repair', async () => {
  const nodes = await prepare(4)
  await nodes.startAll(() => ({ loglet: 'striped:auto:native' }))
  const side = sideAt(nodes, 'n1')
  const topic = await makeTopic(side, 'orders', 8)
  const inSync = async () =>
    (await partitionsOf(side, topic)).map(({ isrNodes }) => isrNodes.length)
  await expect.poll(inSync, soon).toEqual(Array(8).fill(3))
  await expect.poll(() => nodes.running.get('n1')?.broker.health().status, soon).toBe('ok')
  await nodes.withClient(client => client.admin().switchLog('striped:auto:native'))
  for (let index = 0; index < 8; index++)
    await write(side, { name: topic.name, index }, { count: 10 })
  await nodes.stop('n4')
  await expect.poll(inSync, soon).toEqual(Array(8).fill(2))
  for (const state of await replication(side, topic)) expect(state).toMatch(/offline 4$/)
  await nodes.withClient(client => client.admin().removeNode('n4'))
  await expect
    .poll(() => replication(side, topic), soon)
    .toEqual(['replicas 1,2,3; isr 1,2,3; offline '])
})

it('a node of the last release is a replica, serves its rack, and applies a long retention', () =>
  withRelease(lastRelease, release =>
    withDirectory(async directory => {
      const kafkaPorts = await freePorts(3)
      const cluster = await ClusterOfProcesses.start(directory, 3, {
        cli: release.cli,
        nodeArgs: i => [
          '--rack=new',
          `--kafka-port=${kafkaPorts[i]}`,
          `--kafka-advertised-address=localhost:${kafkaPorts[i]}`,
        ],
        args: ['--rack=old'],
      })
      try {
        await cluster.kill(0, 'SIGTERM')
        await cluster.startNode(0, cliPath)
        const [, second, third] = cluster.urls.map(url => Number(new URL(url).port))
        const [side, old] = [connect(kafkaPorts[0]), connect(second)]
        const config = { 'retention.ms': '9223372036854775807' }
        const topic = await makeTopic(side, 'orders', 1, config)
        await write(side, { name: topic.name, index: 0 }, { count: 10 })
        await expect
          .poll(() => replication(side, topic), soon)
          .toEqual(['replicas 1,2,3; isr 1,2,3; offline '])
        expect(await addressesAt(kafkaPorts[0])).toEqual([
          `localhost ${kafkaPorts[0]}`,
          `127.0.0.1 ${second}`,
          `127.0.0.1 ${third}`,
        ])
        expect(cluster.stderr(0)).toContain('has no --kafka-advertised-address')
        expect(await configsOf(old, 2, topic.name)).toMatchObject(config)
        const { partitions } = await fetchFrom(side, topic, { 0: 0 }, { rackId: 'old' })
        expect([2, 3]).toContain(partitions[0]?.preferredReadReplica)
        expect((await fetchFrom(old, topic, { 0: 0 }, { rackId: 'old' })).partitions[0]?.next).toBe(
          10,
        )
        await expect.poll(() => cluster.isHealthy(), soon).toBe(true)
      } finally {
        await cluster.close()
      }
    }),
  ))
