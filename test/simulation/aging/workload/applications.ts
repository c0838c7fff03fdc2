// Tables, leases, streams, jobs, verifiable topics and ZooKeeper's protocol.

import type { Job } from '../../../../client/index.ts'
import { failedTopicName } from '../../../../wire/jobs.ts'
import { verifiableConfigKey } from '../../../../wire/verifiable.ts'
import { ZooKeeperClient } from '../../../support/broker/applications/zookeeper/client.ts'
import {
  addWatchModes,
  createModes,
  op,
} from '../../../support/broker/applications/zookeeper/requests.ts'
import { until } from '../../../support/until.ts'
import { adminToken } from '../cluster.ts'
import { dayMs } from '../process-clock.ts'
import { type Activity, permanent } from './round.ts'
import { readPages } from './snapshots.ts'

export const tables: Activity = async ({ client, name, raw }) => {
  await client.admin().createTable(name)
  for (const table of [client.table(name), client.table(permanent.table)]) {
    await raw.call('watch', { table: table.name, prefix: name, credit: 1 << 20 })
    await table.put(`${name}.abandoned`, name, { ttlMs: dayMs })
    await table.update(name, () => name)
    await table.delete(name)
    await table.lock(`${name}.lock`, () => table.get(name))
  }
  const { lease } = await raw.call('grantLease', { ttlMs: 60_000 })
  await raw.call('renewLease', { lease })
  await raw.call('commit', {
    tables: [{ table: permanent.table, writes: [{ key: name, value: name, lease }] }],
  })
  return () => client.admin().deleteTopic(name)
}

/** Trims a changelog as after a loss of records, so that its rows are written again. */
export const tableRepair: Activity = async ({ client, cluster, name }) => {
  const { topicId } = await client.admin().createTable(name)
  await client.table(name).put(name, name)
  await cluster
    .node('n1')
    .broker.propose({ type: 'deleteRecords', topicId, partition: 0, before: 1, forced: true })
  await cluster.advance(0)
  return () => client.admin().deleteTopic(name)
}

export const streams: Activity = async ({ client, name, raw }) => {
  for (const ending of ['deleted', 'closed', 'abandoned']) {
    const stream = client.stream(`${name}/${ending}`)
    await stream.create({ ttlMs: 5 * dayMs })
    await stream.append(name)
    if (ending === 'deleted') await stream.delete()
    if (ending === 'closed') await stream.pipeFrom([name])
    if (ending === 'abandoned') await raw.call('appendStream', { stream: stream.name, pipe: name })
  }
  // A read extends the TTL.
  return async () => {
    for await (const _ of client.stream(`${name}/closed`).read()) break
  }
}

export const jobs: Activity = async ({ client, name }) => {
  for (const topic of [name, permanent.jobs]) {
    const queue = client.jobs<string>(topic)
    await queue.limit({ rate: 1000, concurrency: 10 })
    if (topic === name) {
      await queue.add('cleared', { id: name })
      await queue.clear()
    }
    await queue.add('later', { id: `${name}.later`, delayMs: dayMs })
    await queue.add('never', { id: `${name}.cancelled` })
    await queue.cancel(`${name}.cancelled`)
    await queue.repeat(`${name}.repeating`, 'again', { everyMs: dayMs, overlap: false })
    await queue.runNow(`${name}.repeating`)
    await queue.add('fail', { id: `${name}.failing` })
    await queue.add('replaced', { id: name })
    await queue.add('now', { id: name, ifExists: 'replace', maxDelayMs: dayMs })
    let isDeferred = false
    const handle = ({ value, retryLater }: Job<string>): unknown => {
      if (value === 'fail') throw new Error(name)
      if (isDeferred) return value
      isDeferred = true
      return retryLater(0)
    }
    const working = queue.work(handle, { attempts: 1, onError: () => {} })
    await queue.result(name)
    await queue.removeFinished({ id: `${name}.cancelled` })
    await until(async () => (await queue.counts()).failed > 0)
    await queue.discard('all')
    await queue.close()
    await working
  }
  return async () => {
    const queue = client.jobs(permanent.jobs)
    await queue.cancel(`${name}.repeating`)
    await client.admin().deleteTopic(name)
    await client.admin().deleteTopic(failedTopicName(name))
  }
}

export const verifiableTopics: Activity = async ({ client, name: topic, raw }) => {
  await client.admin().createTopic(topic, { config: { [verifiableConfigKey]: 'true' } })
  await raw.call('publish', { records: [{ topic, value: topic }] })
  await raw.call('fetchCheckpoint', { topic, partition: 0 })
  await raw.call('resetOrigin', { topic, partition: 0 })
  return () => client.admin().deleteTopic(topic)
}

export const zookeeper: Activity = async ({ cluster, name, raw }) => {
  const connect = async (): Promise<ZooKeeperClient> => {
    const session = await ZooKeeperClient.connect({
      port: cluster.node('n1').zookeeperPort as number,
    })
    await session.call(op.auth('digest', `${name}:${adminToken}`))
    return session
  }
  const path = `/${name}`
  const closed = await connect()
  await closed.call(op.create(path, name))
  const pages = await readPages(raw, 'application')
  await closed.call(op.delete(path))
  await closed.close()
  // A restore needs an empty tree, so the nodes of the last round must have expired.
  for (const page of pages)
    await raw.call('restoreState', { restore: name, kind: 'application', page })
  await raw.call('finishRestore', { restore: name, topics: 0 })
  await cluster.sync()
  const abandoned = await connect()
  await abandoned.call(op.delete(path))
  await abandoned.call(op.createContainer(path))
  await abandoned.call(op.create(`${path}/lock-`, name, { mode: createModes.ephemeralSequential }))
  await abandoned.call(op.addWatch(path, addWatchModes.recursive))
  await abandoned.call(op.getChildren(path, true))
  await abandoned.disconnect()
}
