// Rolling upgrades from earlier releases, as in docs/cluster.md, with clients of both releases. No acked record is
// lost, duplicated or reordered, and the brokers' states agree. test/broker/state tests the feature levels.

import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { Kafka, logLevel } from 'kafkajs'
import { expect, it } from 'vitest'
import { hashCheckEvery } from '../../broker/engine/hash-checks.ts'
import type { Client } from '../../client/index.ts'
import * as thisClient from '../../client/index.ts'
import { cliPath, runCli, withDirectory } from '../acceptance/broker-process.ts'
import { ClusterOfProcesses } from '../acceptance/cluster.ts'
import { connected, dump } from '../broker/snapshot/dump.ts'
import { startBucket } from '../broker/start/bucket.ts'
import { until } from '../until.ts'
import { Clients } from './clients.ts'
import type { Release } from './release.ts'
import { lastRelease, withRelease } from './releases.ts'

it.each(['0.2.0', lastRelease] as const)(
  'upgrades from %s under load, and can roll back until the last node',
  async version => {
    await withRelease(version, before =>
      withDirectory(async directory => {
        const cluster = await ClusterOfProcesses.start(join(directory, 'cluster'), 3, before)
        const client = await thisClient.connect(cluster.urls)
        const clients = new Clients(cluster.urls)
        try {
          await upgrade(before, cluster, client, clients, () => countHeads(directory))
          const { faults, found } = await clients.end(client)
          expect(faults).toEqual([])
          expect(found).toMatchObject({ ...nothingWrong, acked: found.attempted })
          const dumps = await Promise.all(cluster.urls.map(url => connected(url, dump)))
          expect(dumps[1]).toEqual(dumps[0])
          expect(dumps[2]).toEqual(dumps[0])
          await expectAgreement(cluster)
        } finally {
          await clients.close()
          await client.close()
          await cluster.close()
        }
      }),
    )
  },
  300_000,
)

const nothingWrong = {
  lost: 0,
  unseen: 0,
  duplicate: 0,
  inconsistentOffsets: 0,
  phantom: 0,
  reordered: 0,
  pollNonmonotonic: 0,
  pollSkip: 0,
}

async function upgrade(
  before: Release,
  cluster: ClusterOfProcesses,
  client: Client,
  clients: Clients,
  heads: () => number,
): Promise<void> {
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
  expect(heads()).toBe(0)
  const switchToAuto = (): Promise<unknown> =>
    connected(cluster.urls[0] as string, connection =>
      connection.call('switchLog', { spec: 'striped:auto:native' }),
    )
  await expect(switchToAuto()).rejects.toMatchObject({ code: 'UNSUPPORTED_VERSION' })
  const encrypted = `${(await startBucket()).spec}&sse=AES256`
  await expect(
    connected(cluster.urls[0] as string, connection =>
      connection.call('switchLog', { spec: encrypted }),
    ),
  ).rejects.toThrow('needs feature level 16')

  // The last node: the new feature level is finalized under load. downgrade.long.test.ts covers what follows.
  await restart(2, cliPath, 'SIGTERM')
  await passHashCheck(client)
  await until(() => heads() > 0)
  await switchToAuto()
  await restart(1, cliPath, 'SIGKILL')
  await passHashCheck(client)
}

/** The log files with an entry of version 3: the marker of a head, eight bytes, then the entry's magic and version. */
function countHeads(directory: string): number {
  const pattern = '\\xe2HD\\x01[\\x00-\\xff]{8}\\xe1\\x03'
  const env = { ...process.env, LC_ALL: 'C' }
  const { stdout } = spawnSync('grep', ['-rlaP', pattern, directory], { encoding: 'utf8', env })
  return stdout.split('\n').filter(path => path.includes('/loglets/')).length
}

/** The check that an operator runs before upgrading the next node. */
async function expectHealth(cluster: ClusterOfProcesses): Promise<void> {
  const url = cluster.urls.join()
  const { code, stdout } = await runCli(['health', '--wait', '30', '--url', url])
  // Reports the cause if a broker has stopped.
  await expectAgreement(cluster)
  expect(code, stdout).toBe(0)
}

/** No broker has exited or detected state divergence. */
async function expectAgreement(cluster: ClusterOfProcesses): Promise<void> {
  for (const [node, name] of cluster.names.entries()) {
    const stderr = cluster.stderr(node)
    expect(stderr, name).not.toContain('STATE_DIVERGED')
    expect(await cluster.hasEnded(node), `${name} exited: ${stderr}`).toBe(false)
  }
}

/** Waits until the log has passed a position at which the brokers compare state hashes. */
async function passHashCheck(client: Client): Promise<void> {
  const admin = client.admin()
  const { tail } = await admin.describeLog()
  const next = Math.ceil(tail / hashCheckEvery) * hashCheckEvery
  await until(async () => (await admin.describeLog()).tail > next)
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
