// Runs each activity once per round. All rounds do the same under new names, so the live data soon stops growing.

import { zookeeperState } from '../../../../broker/applications/zookeeper/state/machine.ts'
import { rememberedTopicsMax } from '../../../../broker/core/state/groups/subscription-history.ts'
import { type Client, connect } from '../../../../client/index.ts'
import { nodeNames } from '../../../support/broker/cluster/three-nodes.ts'
import { type AgingCluster, adminToken } from '../cluster.ts'
import { dayMs } from '../process-clock.ts'
import * as applications from './applications.ts'
import * as core from './core.ts'
import { history } from './history.ts'
import * as kafka from './kafka.ts'
import { type Activity, connectRaw, permanent } from './round.ts'
import { snapshots } from './snapshots.ts'

export const daysPerRound = 4

/** Snapshots come before the table repair and the abandoned snapshot of `zookeeper`, which they would wait for. */
const activities: Readonly<Record<string, Activity>> = {
  ...core,
  snapshots,
  history,
  ...applications,
  ...kafka,
}

/** Creates the permanent topics, and returns the permanent client. */
export async function prepareWorkload(cluster: AgingCluster): Promise<Client> {
  await cluster.advance(0)
  const client = await connect(cluster.node('n1').url, { token: adminToken })
  const admin = client.admin()
  await admin.createTopic(permanent.topic)
  await admin.createTopic(permanent.compacted, { config: { 'cleanup.policy': 'compact' } })
  await client.jobs(permanent.jobs).add('first')
  await admin.createTable(permanent.table)
  // The log can be trimmed only if the cleaner keeps relocating this row.
  await client.table(permanent.table).put('permanent', 'row')
  await fillSubscriptionHistories(cluster)
  // These readers see topics and rows come and go. An error ends the process.
  void drain(
    client.consumer({
      groupId: 'audit',
      pattern: 'topics-.*',
      autoOffsetReset: 'earliest',
      as: 'bytes',
    }),
  )
  void drain(client.table(permanent.table).watch())
  return client
}

/** A group remembers the names that it has subscribed to, and the test has too few rounds to reach that limit. */
async function fillSubscriptionHistories(cluster: AgingCluster): Promise<void> {
  const raw = await connectRaw(cluster, 'history')
  const member = { group: permanent.group, memberId: 'history' }
  for (let from = 0; from < rememberedTopicsMax; from += 500) {
    const names = Array.from({ length: 500 }, (_, i) => `an-earlier-topic-${from + i}`)
    await raw.call('joinGroup', { ...member, topics: names, autoOffsetReset: 'earliest' })
    await raw.call('leaveGroup', member)
    const queue = { group: permanent.queue, topics: [permanent.topic], autoOffsetReset: 'earliest' }
    await raw.call('openShareGroup', { ...queue, awaited: names })
  }
  await raw.close()
}

async function drain(source: AsyncIterable<unknown>): Promise<void> {
  for await (const _ of source) continue
}

export async function runRound(
  cluster: AgingCluster,
  client: Client,
  index: number,
): Promise<void> {
  // The other nodes keep their heap and their metrics.
  await cluster.restart('n3', { fromCopy: index === 0 })
  await cluster.advance(0)
  await client.admin().confirmTime(Date.now())
  const cleanups: Awaited<ReturnType<Activity>>[] = []
  for (const [kind, activity] of Object.entries(activities)) {
    const name = `${kind}-${1000 + index}`
    const raw = await connectRaw(cluster, name)
    cleanups.push(await activity({ cluster, client, name, raw }))
    await raw.close()
  }
  // Some series are created by a scrape.
  for (const node of nodeNames) await cluster.http(node, '/metrics')
  await cluster.advance(0)
  await cluster.advance((daysPerRound / 2) * dayMs)
  for (const cleanup of cleanups) await cleanup?.()
  // One expiry can lead to another: a session, then its nodes, then their container.
  for (let day = 0; day < daysPerRound / 2; day++) await cluster.advance(dayMs)
  await waitForContainer(cluster, `/zookeeper-${1000 + index}`)
}

/** The last skip usually deletes it. If its session has expired one skip late, it needs the next check. */
async function waitForContainer(cluster: AgingCluster, path: string): Promise<void> {
  const { nodes } = cluster.node('n1').broker.machineOf(zookeeperState)
  for (let minutes = 0; nodes.get(path) !== undefined; minutes++) {
    if (minutes === 3) throw new Error(`the container ${path} was not deleted`)
    await cluster.advance(60_000)
  }
}
