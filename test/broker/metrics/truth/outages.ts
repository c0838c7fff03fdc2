// The metrics that are 0 while all is well: a cluster loses a node, and a standalone broker loses its bucket.

import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { createConnection } from 'node:net'
import { onTestFinished } from 'vitest'
import { connect } from '../../../../client/index.ts'
import { startBucket } from '../../../support/broker/start/bucket.ts'
import { fakeS3Env } from '../../../support/loglets/s3/fake-s3.ts'
import { type Brokers, type Node, startBrokers } from './brokers.ts'
import { each, near, only, type Scenario, sum, type Table, zero } from './compare.ts'

const valueBytes = 50_000
const httpUrl = ({ port }: Node): string => `http://127.0.0.1:${port}`

/** The log has several sealed segments and two stripes, all of which have a replica on `n3`. */
export async function stopNode({ nodes, cluster }: Brokers): Promise<Scenario<readonly Node[]>> {
  await using client = await connect(cluster?.urls ?? [], { brokerTimeoutMs: 60_000 })
  for (const spec of ['native', 'native', 'striped:2,servers=shared:native']) {
    await client.producer().send('orders', { value: 'x' })
    await client.admin().switchLog(spec)
  }
  await cluster?.kill(2)
  const left = nodes.slice(0, 2)
  return { table: stoppedNodeTable, observe: async () => left, urls: left.map(httpUrl) }
}

// biome-ignore format: one line for each family
export const stoppedNodeTable: Table<readonly Node[]> = {
  logloom_loglet_replicas: left => each(left, { 'loglet_kind=native state=sealed': 3, 'state=open': 3 }),
  logloom_loglet_replicas_in_sync: left => each(left, { 'loglet_kind=native state=sealed': 2, 'state=open': 2 }),
  kafka_brokers: () => sum(2),
  kafka_topic_partition_in_sync_replica: () => only({ orders: 2 }, 'topic'),
  kafka_topic_partition_under_replicated_partition: () => only({ orders: 1 }, 'topic'),
  logloom_peer_link_state: left => each(left, { 'peer=n3 state=down': 1, 'state=up': 1 }),
  logloom_peer_condition: left => each(left, { 'peer=n3 condition=down': 1, 'condition=healthy': 1 }),
  logloom_peer_link_failures_total: left => each(left, { 'peer=n3': 1 }),
  logloom_health_finding: left => each(left, { 'code=NODE_UNREACHABLE': 1 }),
}

/** `n3` returns after it has missed a write. The other log servers scrub their replicas a minute after their start. */
export async function restartNode({ nodes, cluster }: Brokers): Promise<Scenario<readonly Node[]>> {
  await using client = await connect(cluster?.urls.slice(0, 2) ?? [], { brokerTimeoutMs: 60_000 })
  await client.producer().send('orders', { value: randomBytes(10 * valueBytes) })
  await client.admin().sealLog()
  await cluster?.startNode(2)
  return { table: restartedNodeTable, observe: async () => nodes, urls: nodes.map(httpUrl) }
}

// biome-ignore format: one line for each family
export const restartedNodeTable: Table<readonly Node[]> = {
  logloom_loglet_replicas_in_sync: nodes => each(nodes, { 'loglet_kind=native state=sealed': 3, 'state=open': 3 }),
  logloom_repair_copied_bytes_total: nodes => each(nodes, { 'server=n3': near(10 * valueBytes, 0.1), 'server=n1': [0, valueBytes] }),
  logloom_scrub_read_bytes_total: nodes => each(nodes, { 'server=n1': near(10 * valueBytes, 0.1) }),
  logloom_scrub_passes_total: nodes => each(nodes, { 'server=n1': 1 }),
}

/** The log is on a bucket that stops responding, with one write in flight. Three connections have sent nothing. */
export async function silenceBucket(directory: string): Promise<Scenario<number>> {
  const bucket = await startBucket()
  const args = ['--storage', bucket.spec, '--hello-timeout-ms', '10m']
  const { nodes } = await startBrokers(directory, 1, { args, env: fakeS3Env })
  const port = nodes[0]?.port ?? 0
  const client = await connect(`ws://127.0.0.1:${port}`, { brokerTimeoutMs: 600_000 })
  onTestFinished(() => client.close({ timeoutMs: 0 }))
  const producer = client.producer({ onRejected: () => {} })
  await producer.send('orders', { value: randomBytes(3 * valueBytes) })
  bucket.before = () => 'silence'
  const silentAt = performance.now()
  producer.enqueue('orders', { value: randomBytes(valueBytes) })
  for (let n = 0; n < 3; n++) {
    const socket = createConnection(port, '127.0.0.1')
    onTestFinished(() => void socket.destroy())
    await once(socket, 'connect')
  }
  const observe = async (): Promise<number> => (performance.now() - silentAt) / 1000
  return { table: silentBucketTable, observe, urls: nodes.map(httpUrl) }
}

// biome-ignore format: one line for each family
export const silentBucketTable: Table<number> = {
  logloom_engine_silent_seconds: seconds => only({ s3: [Math.max(1, seconds - 2), seconds] }, 'engine'),
  logloom_log_available: zero,
  logloom_backlog_bytes: () => sum(near(valueBytes, 0.05)),
  logloom_writes_under_way_bytes: () => sum(near(valueBytes, 0.05)),
  logloom_checkpoint_lag_bytes: () => sum(near(3 * valueBytes, 0.05)),
  logloom_checkpoint_uploaded_bytes_total: zero,
  logloom_ws_strangers: () => sum([3, 4]),
}
