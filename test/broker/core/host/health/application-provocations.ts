// Provokes the findings about tables, jobs, verifiable topics and ZooKeeper.

import { existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished } from 'vitest'
import { createSnapshot } from '../../../../../broker/cli/snapshot/snapshot-create.ts'
import { restoreSnapshot } from '../../../../../broker/cli/snapshot/snapshot-restore.ts'
import { type RunningBroker } from '../../../../../broker/index.ts'
import { verifiableConfigKey } from '../../../../../wire/verifiable.ts'
import { ZooKeeperClient } from '../../../../support/broker/applications/zookeeper/client.ts'
import { op } from '../../../../support/broker/applications/zookeeper/requests.ts'
import { send, withClient } from '../../../../support/broker/cluster/storage-brokers.ts'
import { connected } from '../../../../support/broker/core/snapshot/dump.ts'
import { importRequest } from '../../../../support/broker/core/snapshot/imports.ts'
import { until } from '../../../../support/until.ts'
import { overHttp, type Provocations } from './provocation.ts'
import { startStandalone } from './real-brokers.ts'
import { onNodes } from './sim-nodes.ts'

export const applicationProvocations = {
  TABLE_CHANGELOG_LOST: onNodes(async nodes => {
    await nodes.request('createTable', { table: 'stock' })
    await nodes.request('publish', { records: [{ topic: 'stock', key: 'a', value: '1' }] })
    await nodes.observed?.trimLog(nodes.observed.applied, true)
  }, 1),

  TIME_ZONES_OUTDATED: overHttp(async () => {
    const { tz } = process.versions
    Object.defineProperty(process.versions, 'tz', { value: '2020a' })
    onTestFinished(() => void Object.defineProperty(process.versions, 'tz', { value: tz }))
    const running = await startStandalone()
    await withClient(running, client =>
      client.jobs('reports').repeat('daily', {}, { cron: '0 9 * * *', timeZone: 'Europe/Berlin' }),
    )
    return running
  }),

  UNFINISHED_WORK_KEPT: overHttp(async () => {
    const running = await startStandalone({ logRetentionMs: 1000 })
    await withClient(running, client => client.jobs('reports').add({}))
    return running
  }),

  RESTORE_ABANDONED: overHttp(async () => {
    const running = await startStandalone({ logEraseIntervalMs: 20_000 })
    await connected(running.url, connection =>
      connection.call('importTopic', importRequest('orders', [[0, 0]])),
    )
    return running
  }),

  PROOF_HASHING_STOPPED: overHttp(async () => {
    const running = await startVerifiable()
    // The admin API rejects this switch, unless it races with the creation of the topic.
    await running.broker.switchLog('file,sync=1000ms')
    return running
  }),

  PROOF_SIGNING_FAILING: overHttp(async () => {
    const first = await startVerifiable()
    await until(() => existsSync(join(first.data, 'proof.key')))
    await first.close()
    writeFileSync(join(first.data, 'proof.key'), 'not a key')
    return startStandalone({ data: first.data })
  }),

  ZOOKEEPER_NEAR_LIMIT: overHttp(startWithZooKeeperData),

  ZOOKEEPER_RESTORE_UNFINISHED: overHttp(async () => {
    const source = await startWithZooKeeperData()
    const path = `${source.data}.snapshot`
    await connected(source.url, connection => createSnapshot(connection, path))
    const target = await startStandalone({ zookeeperPort: 0, zookeeperBytesMax: 900_000 })
    const restoring = connected(target.url, connection => restoreSnapshot(connection, path))
    await expect(restoring).rejects.toMatchObject({ code: 'LIMIT_EXCEEDED' })
    return target
  }),
} satisfies Provocations

async function startVerifiable(): Promise<RunningBroker> {
  const running = await startStandalone()
  const config = { [verifiableConfigKey]: 'true' }
  await withClient(running, client => client.admin().createTopic('t', { config }))
  await send(running, 'a')
  return running
}

async function startWithZooKeeperData(): Promise<RunningBroker> {
  const running = await startStandalone({ zookeeperPort: 0, zookeeperBytesMax: 1_000_000 })
  const client = await ZooKeeperClient.connect({ port: running.zookeeperPort as number })
  for (const path of ['/a', '/b', '/c']) await client.call(op.create(path, Buffer.alloc(320_000)))
  await client.disconnect()
  return running
}
