// Rolling upgrades from earlier releases, as in UPGRADING.md, with clients of both releases. No acked
// record is lost, duplicated or reordered, and the brokers' states agree. test/broker/core/state tests the feature
// levels.

import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { Kafka, logLevel } from 'kafkajs'
import { expect } from 'vitest'
import { hashCheckEvery } from '../../../broker/core/engine/hash-checks.ts'
import type { Client } from '../../../client/index.ts'
import * as thisClient from '../../../client/index.ts'
import type { Frame } from '../../../wire/index.ts'
import { tableConfigKey } from '../../../wire/tables.ts'
import { connected, dump } from '../../support/broker/core/snapshot/dump.ts'
import { startBucket } from '../../support/broker/start/bucket.ts'
import { cliPath, runCli } from '../../support/broker-process.ts'
import { ClusterOfProcesses } from '../../support/cluster.ts'
import { withDirectory } from '../../support/temp-directory.ts'
import { until } from '../../support/until.ts'
import { Clients } from './clients.ts'
import { filteredReads, keyIndex } from './filter-gates.ts'
import { groupGate } from './group-gates.ts'
import { history } from './history-gates.ts'
import { imports } from './import-gates.ts'
import { JobControlsGate, jobSchedules } from './job-control-gates.ts'
import { jobs } from './job-gates.ts'
import { mirrors } from './mirror-gates.ts'
import { draining, kafkaNodeIds } from './operations-gates.ts'
import { placementGate, topologyArgs } from './placement-gates.ts'
import { deletionProtection } from './protection-gate.ts'
import type { Release } from './release.ts'
import { lastRelease, withRelease } from './releases.ts'
import { replays } from './replay-gates.ts'
import { securityGate } from './security-gates.ts'
import { groupConfigs, shareConsumers } from './share-gates.ts'
import { declaredColumns } from './sql-gates.ts'
import { streams, streamWriters } from './stream-gates.ts'
import { confirmedTime } from './time-gates.ts'
import { timelinesGate } from './timeline-gates.ts'
import { largeBatches } from './topic-gates.ts'
import { unfinishedWork } from './unfinished-work-gate.ts'
import { verifiableTopics } from './verifiable-gates.ts'
import { zookeeperSessions } from './zookeeper-gates.ts'

export async function checkRollingUpgrade(
  version:
    | '0.2.0'
    | '0.6.0'
    | '0.7.0'
    | '0.8.1'
    | '0.9.1'
    | 'level 21'
    | '0.10.0'
    | '0.11.1'
    | '0.12.0'
    | '0.13.0'
    | '0.14.0'
    | '0.15.0'
    | '0.16.0'
    | '0.17.0'
    | '0.18.0'
    | '0.19.0'
    | '0.20.0'
    | '0.21.0'
    | '0.22.0'
    | '0.23.0'
    | typeof lastRelease,
): Promise<void> {
  await withRelease(version, before =>
    withDirectory(async directory => {
      const cluster = await ClusterOfProcesses.start(join(directory, 'cluster'), 3, {
        ...before,
        ...(version === '0.14.0' && { nodeArgs: topologyArgs }),
        zookeeper: ['0.2.0', '0.6.0', '0.7.0', '0.8.1'].includes(version) ? 'upgraded' : true,
      })
      const client = await thisClient.connect(cluster.urls)
      const clients = new Clients(cluster.urls)
      const jobControls = new JobControlsGate(before)
      try {
        const data = join(directory, 'cluster/n1/data')
        const working = [zookeeperSessions(cluster), confirmedTime, timelinesGate()].map(ungated)
        const gates = {
          '0.2.0': [tables, ...storageGates(directory)],
          '0.6.0': [securityGate, groupGate, groupConfigs, shareConsumers, largeBatches],
          '0.7.0': [declaredColumns],
          '0.8.1': [verifiableTopics(directory), zookeeperSessions(cluster)],
          '0.9.1': [
            streams,
            ungated(zookeeperSessions(cluster)),
            kafkaNodeIds(data),
            draining(data),
            jobs,
          ],
          'level 21': [jobs, streams],
          '0.10.0': [ungated(zookeeperSessions(cluster)), confirmedTime, jobControls],
          '0.11.1': [jobControls],
          '0.12.0': [filteredReads, streamWriters],
          '0.13.0': [],
          '0.14.0': [placementGate(data), mirrors, imports],
          '0.15.0': [timelinesGate()],
          '0.16.0': working,
          '0.17.0': working,
          '0.18.0': working,
          '0.19.0': working,
          '0.20.0': [...working, keyIndex, jobSchedules],
          '0.21.0': working,
          '0.22.0': working,
          '0.23.0': [...working, replays, history, deletionProtection],
          [lastRelease]: [...working, unfinishedWork],
        }[version]
        await upgrade(before, cluster, client, clients, gates)
        const { faults, found } = await clients.end(client)
        expect(faults).toEqual([])
        expect(found).toMatchObject({ ...nothingWrong, acked: found.attempted })
        const dumps = await Promise.all(cluster.urls.map(url => connected(url, dump)))
        expect(dumps[1]).toEqual(dumps[0])
        expect(dumps[2]).toEqual(dumps[0])
        await expectAgreement(cluster)
      } finally {
        await jobControls.close()
        await clients.close()
        await client.close()
        await cluster.close()
      }
    }),
  )
}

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
  gates: readonly Gate[],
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
  for (const gate of gates) await gate.start?.(cluster.urls)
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
  for (const gate of gates) await gate.expectClosed(cluster.urls)

  // The last node: the new feature level is finalized under load. downgrade.long.test.ts covers what follows.
  await restart(2, cliPath, 'SIGTERM')
  await passHashCheck(client)
  for (const gate of gates) await gate.expectOpen(cluster.urls)
  await expectHealth(cluster)
  await restart(1, cliPath, 'SIGKILL')
  await passHashCheck(client)
}

/** A feature that waits for the last node. While it is closed, only the last of `urls` runs the earlier release. */
interface Gate {
  /** Called before the first node is upgraded. */
  start?(urls: readonly string[]): Promise<void>
  expectClosed(urls: readonly string[]): Promise<void>
  expectOpen(urls: readonly string[]): Promise<void>
}

/** A feature that the earlier release has too, so it works while the releases are mixed. */
const ungated = (gate: Gate): Gate => ({ ...gate, expectClosed: urls => gate.expectOpen(urls) })

const unsupported = { code: 'UNSUPPORTED_VERSION' }

const call = (url: string | undefined, op: string, fields: Frame): Promise<Frame> =>
  connected(url as string, connection => connection.call(op, fields))

const tables: Gate = {
  expectClosed: async ([upgraded, , old]) => {
    const asTopic = { topic: 'stock', partitions: 1, config: { [tableConfigKey]: 'true' } }
    for (const [op, fields] of [
      ['createTable', { table: 'stock' }],
      ['createTopic', asTopic],
      ['grantLease', { ttlMs: 10_000 }],
    ] as const)
      await expect(call(upgraded, op, fields)).rejects.toMatchObject(unsupported)
    // An old broker ignores unknown fields, so it must never mistake these for a plain topic or publish.
    await expect(call(old, 'createTopic', asTopic)).rejects.toMatchObject({
      code: 'INVALID_CONFIG',
    })
    await expect(call(old, 'commit', { tables: [] })).rejects.toMatchObject({ code: 'UNKNOWN_OP' })
  },
  expectOpen: async urls => {
    const create = (): Promise<Frame> => call(urls[0], 'createTable', { table: 'stock' })
    await expect.poll(create).toMatchObject({ created: true })
    for (const [n, url] of urls.entries()) {
      const client = await thisClient.connect(url)
      const stock = client.table<number>('stock', { as: 'json' })
      await stock.update('apples', (count = 0) => count + 1)
      expect(await stock.get('apples')).toMatchObject({ value: n + 1 })
      await client.close()
    }
  },
}

/** Entries with heads, and new loglet specs. */
function storageGates(directory: string): readonly Gate[] {
  const switchToAuto = ([url]: readonly string[]): Promise<Frame> =>
    call(url, 'switchLog', { spec: 'striped:auto:native' })
  const heads: Gate = {
    expectClosed: async () => expect(countHeads(directory)).toBe(0),
    expectOpen: async () => void (await until(() => countHeads(directory) > 0)),
  }
  const specs: Gate = {
    expectClosed: async urls => {
      await expect(switchToAuto(urls)).rejects.toMatchObject(unsupported)
      const spec = `${(await startBucket()).spec}&sse=AES256`
      await expect(call(urls[0], 'switchLog', { spec })).rejects.toThrow('needs feature level 16')
    },
    expectOpen: async urls => void (await switchToAuto(urls)),
  }
  return [heads, specs]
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
  const next = Math.ceil(tail / hashCheckEvery.value) * hashCheckEvery.value
  // Only a log that stops growing times out, not a slow one.
  for (let reached = tail; reached <= next; ) {
    const previous = reached
    reached = await until(async () => {
      const log = await admin.describeLog()
      return log.tail > previous && log.tail
    })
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
