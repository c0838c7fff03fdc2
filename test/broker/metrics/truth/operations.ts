// The metrics of security, maintenance and storage backends. The brokers have TLS, authentication, a canary, tiered
// storage and a mirror. Their bucket works at first, and then denies each request.

import { execFileSync } from 'node:child_process'
import { randomBytes, X509Certificate } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { getCACertificates, setDefaultCACertificates } from 'node:tls'
import { expect, onTestFinished } from 'vitest'
import { type Client, connect, type LogDescription } from '../../../../client/index.ts'
import { type Bucket, startBucket } from '../../../support/broker/start/bucket.ts'
import { errorResponse, type FakeRequest, fakeS3Env } from '../../../support/loglets/s3/fake-s3.ts'
import { until } from '../../../support/until.ts'
import { type Node, startBrokers } from './brokers.ts'
import {
  each,
  lasting,
  near,
  only,
  type Scenario,
  sum,
  type Table,
  total,
  zero,
} from './compare.ts'

const valueBytes = 200_000
/** The sizes of parts of the log are estimates. */
const errorBytes = 65_536
const flags = `--tier-after-ms 2s --history-ms 0 --canary-interval-ms 250ms --log-cleaner-backoff-ms 200ms
  --metrics-topics-max 2 --retention-check-interval-ms 1s --state-commit-interval-ms 1s`

interface Truth {
  readonly nodes: readonly Node[]
  readonly certificate: X509Certificate
  readonly log: LogDescription
  /** The requests that the bucket has received, and those that it has denied. A broker may cancel one meanwhile. */
  readonly requests: readonly FakeRequest[]
  readonly denied: number
  /** The acknowledged produce requests, and how long their clients waited in total. */
  readonly sends: number
  readonly sendSeconds: number
  /** The records that are left of 60 in the compacted topic. */
  readonly kept: number
  readonly canaries: number
  readonly topics: number
  readonly upSeconds: number
  readonly deniedSeconds: number
}

export async function runOperations(directory: string, count: number): Promise<Scenario<Truth>> {
  const bucket = await startBucket()
  const { args, ca, token } = secure(directory)
  const startedAt = performance.now()
  const { nodes } = await startBrokers(directory, count, {
    env: fakeS3Env,
    args: [...args, '--tier-to', specOf(bucket, 'tier'), ...flags.split(/\s+/)],
  })
  const urls = nodes.map(({ port }) => `https://127.0.0.1:${port}`)
  const open = async (node: number, token: string): Promise<Client> => {
    const url = urls[node % count]?.replace('http', 'ws') ?? ''
    const client = await connect(url, { token, tls: { ca }, brokerTimeoutMs: 60_000 })
    onTestFinished(() => client.close({ timeoutMs: 0 }))
    return client
  }
  const client = await open(0, token)
  const admin = client.admin()
  let [sends, sendSeconds] = [0, 0]
  const send = async (from: Client, topic: string, key: string, bytes: number): Promise<void> => {
    await using producer = from.producer()
    const start = performance.now()
    await producer.send(topic, { key, value: randomBytes(bytes) })
    sendSeconds += (performance.now() - start) / 1000
    sends++
  }

  // The dead record's segment can be deleted only once the small record has been relocated.
  await send(client, 'early', 'relocated', 100)
  await send(client, 'deleted', 'dead', valueBytes)
  await admin.deleteTopic('deleted')
  await until(async () => {
    const { segments } = await admin.describeLog()
    return total(segments.map(({ bytes }) => bytes)) < valueBytes
  })

  await expect(open(1, `lla_${'x'.repeat(43)}`)).rejects.toMatchObject({
    code: 'AUTHENTICATION_FAILED',
  })
  const principal = 'User:slow'
  await admin.createTopic('bulk')
  await admin.setQuota(principal, { producerByteRate: valueBytes / 4 })
  await admin.createAcls([
    {
      principal,
      permission: 'allow',
      operation: 'write',
      resource: 'topic',
      pattern: 'literal',
      name: 'bulk',
    },
  ])
  const slow = await open(2, (await admin.createToken({ principal })).token)
  await send(slow, 'bulk', 'throttled', valueBytes)
  await expect(slow.admin().deleteTopic('bulk')).rejects.toMatchObject({
    code: 'AUTHORIZATION_FAILED',
  })

  await admin.createTopic('keyed', { config: { 'logloom.key.index': 'true' } })
  for (let n = 0; n < 60; n++) await send(client, 'keyed', `k${n % 4}`, 10)
  // A small index is stored only when compaction changes it. A read by key builds it first, on each node.
  for (const node of nodes.keys())
    await Array.fromAsync(
      (await open(node, token)).read('keyed', { key: 'k0', until: 'end', as: 'bytes' }),
    )
  await admin.alterTopic('keyed', { 'cleanup.policy': 'compact', 'segment.ms': '100ms' })
  const countKept = async (): Promise<number> =>
    (await Array.fromAsync(client.read('keyed', { until: 'end', as: 'bytes' }))).length
  await until(async () => (await countKept()) < 60)

  await admin.mirrorLog(specOf(bucket, 'mirror'))
  await until(async () => (await admin.describeLog()).mirror?.state === 'asynchronous')
  await until(async () => {
    const { segments } = await admin.describeLog()
    return (
      total(segments.map(({ bytes, tiered }) => (tiered ? bytes : 0))) >= valueBytes - errorBytes
    )
  })
  let denied = 0
  bucket.before = ({ method }) => {
    if (method !== 'PUT') return undefined
    denied++
    return errorResponse(403, 'AccessDenied')
  }
  const deniedAt = performance.now()
  await send(client, 'bulk', 'waiting', 2 * valueBytes)

  const observe = async (): Promise<Truth> => ({
    nodes,
    certificate: new X509Certificate(ca),
    kept: await countKept(),
    topics: (await admin.listTopics()).length,
    log: await admin.describeLog(),
    canaries: (await admin.describeTopic('__canary')).partitions[0]?.endOffset ?? 0,
    requests: [...bucket.requests],
    denied,
    sends,
    sendSeconds,
    upSeconds: (performance.now() - startedAt) / 1000,
    deniedSeconds: (performance.now() - deniedAt) / 1000,
  })
  return { table: operationTable, observe, urls, token }
}

function specOf({ spec }: Bucket, prefix: string): string {
  return spec.replace('/log?', `/${prefix}?`)
}

/** Writes a certificate, which this process trusts until the test ends, and an admin token. */
function secure(directory: string): { args: readonly string[]; ca: string; token: string } {
  const request =
    'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -days 90 -subj /CN=localhost ' +
    '-addext subjectAltName=IP:127.0.0.1 -keyout tls-key -out tls-cert'
  execFileSync('openssl', request.split(' '), { cwd: directory, stdio: 'pipe' })
  const ca = readFileSync(join(directory, 'tls-cert'), 'utf8')
  const trusted = getCACertificates()
  setDefaultCACertificates([ca])
  onTestFinished(() => setDefaultCACertificates(trusted))
  const token = `lla_${randomBytes(32).toString('base64url')}`
  writeFileSync(join(directory, 'admin-token'), token, { mode: 0o600 })
  const files = ['tls-cert', 'tls-key', 'admin-token'].flatMap(name => [
    `--${name}-file`,
    join(directory, name),
  ])
  return { args: ['--authentication', 'required', ...files], ca, token }
}

const bodyBytes = ({ requests }: Truth, prefix = ''): number =>
  total(requests.filter(({ key }) => key.startsWith(prefix)).map(({ body }) => body.length))
const countOf = ({ requests }: Truth, method: string, isList = false): number =>
  requests.filter(it => it.method === method && it.query.has('list-type') === isList).length

// biome-ignore format: one line for each family
export const operationTable: Table<Truth> = {
  logloom_requests_total: t => sum({ 'api=produce': t.sends, 'api=produce code=ok': t.sends, 'code=AUTHORIZATION_FAILED': 1 }),
  logloom_request_duration_seconds: t => sum(lasting(t.sends, t.sendSeconds, 'api=produce')),
  logloom_request_stage_duration_seconds: t => sum({ ...lasting(near(t.sends + t.canaries, 0.1), t.nodes.length * t.upSeconds, 'stage=append'), ...lasting(t.sends, t.sendSeconds, 'stage=reply') }),
  logloom_metrics_overflow_topics: t => sum(t.topics - 2),
  logloom_auth_failures_total: () => sum(1),
  logloom_ws_rejected_total: () => only({ AUTHENTICATION_FAILED: 1 }, 'reason'),
  logloom_authorization_denied_total: () => only({ 'operation=delete resource=topic': 1 }),
  logloom_quota_throttle_seconds_total: () => only({ produce: [2, 4.1] }, 'kind'),
  logloom_tls_cert_expiry_timestamp_seconds: t => each(t.nodes, { 'listener=clients': t.certificate.validToDate.getTime() / 1000 }),
  logloom_canary_roundtrip_seconds: t => sum(lasting(t.canaries, t.nodes.length * t.upSeconds)),
  logloom_canary_lost_total: zero,
  logloom_canary_failed_total: zero,
  logloom_compaction_runs_total: () => sum([1, 60]),
  logloom_compaction_removed_records_total: t => sum(60 - t.kept),
  logloom_relocated_batches_total: t => sum([1, 3 * (t.sends + t.canaries)]),
  logloom_relocated_bytes_total: t => sum([100, 300 * (t.sends + t.canaries)]),
  logloom_key_index_bytes: t => each(t.nodes, [4 * t.kept, 200 * 60]),
  logloom_key_index_lag_records: zero,
  logloom_log_trim_position: t => each(t.nodes, t.log.trim),
  logloom_s3_requests_total: t => sum({ 'kind=put': near(countOf(t, 'PUT'), 0.03), 'kind=get': near(countOf(t, 'GET'), 0.03), 'kind=list': near(countOf(t, 'GET', true), 0.03), 'kind=put outcome=error': [t.denied / 2, t.denied], 'kind=get outcome=error': 0, 'kind=list outcome=error': 0, 'kind=delete': countOf(t, 'DELETE') + countOf(t, 'POST') }),
  logloom_s3_bytes_total: t => sum({ 'direction=sent': near(bodyBytes(t), 0.03), 'direction=received': [valueBytes, 10 * bodyBytes(t)] }),
  logloom_tier_moved_bytes_total: t => sum([valueBytes - errorBytes, bodyBytes(t, 'tier')]),
  logloom_tier_failures_total: t => sum([1, t.denied]),
  logloom_tier_waiting_bytes: t => sum([2 * valueBytes - errorBytes, 2 * valueBytes + errorBytes + 300 * t.canaries]),
  logloom_tier_oldest_wait_seconds: t => sum([1, t.deniedSeconds + 2]),
  logloom_mirror_lag_seconds: t => each(t.nodes, [t.deniedSeconds - 1, t.deniedSeconds + 5]),
  logloom_mirror_lag_bytes: t => each(t.nodes, [2 * valueBytes - errorBytes, 2 * valueBytes + errorBytes + 300 * t.canaries]),
  logloom_mirror_failing: t => each(t.nodes, 1),
  logloom_mirror_state: t => each(t.nodes, { '': 1, 'state=asynchronous acks=primary': 1 }),
}
