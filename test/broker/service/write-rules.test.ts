// Tries each rule of docs/develop/write-rules.md on each write path that can break it.

import { randomBytes, randomUUID } from 'node:crypto'
import { expect, it, onTestFinished } from 'vitest'
import { applications } from '../../../broker/applications/index.ts'
import type { Application } from '../../../broker/gateway/application.ts'
import { routes } from '../../../broker/gateway/http/routes.ts'
import { operations } from '../../../broker/gateway/operations.ts'
import { apis } from '../../../broker/kafka/apis.ts'
import { startBrokerWith } from '../../../broker/start/start-broker.ts'
import type { ScopeGrant } from '../../../client/index.ts'
import { application, chat } from '../../support/broker/core/security/end-users.ts'
import type { SecureBroker } from '../../support/broker/core/security/secure-broker.ts'
import { paths, type Write, type WritePath, type Writer, withoutRecords } from './write-paths.ts'

const all: ScopeGrant = { ...chat('*'), operations: ['read', 'write', 'create'] }
const tokens = {
  reader: { grants: [{ ...all, operations: ['read', 'create'] }] },
  subject: { subject: 'ann', grants: [all] },
  keyed: { grants: [{ ...all, key: 'ann' }] },
  worker: { subject: 'ann', grants: [all, { ...all, resource: 'group', operations: ['read'] }] },
} as const
type Role = keyof typeof tokens | 'backend'

const hourMs = 3_600_000
const topics = {
  compacted: { 'cleanup.policy': 'compact' },
  limited: {
    'message.timestamp.after.max.ms': '600000',
    'message.timestamp.before.max.ms': '600000',
  },
  future: { 'message.timestamp.after.max.ms': String(1000 * hourMs) },
  appendTime: { 'message.timestamp.type': 'LogAppendTime' },
  table: { 'logloom.table': 'true' },
  queue: { 'logloom.jobs': 'true' },
  'queue.failed': { 'logloom.jobs': 'failed' },
  older: {},
  'older.failed': { 'logloom.jobs': 'failed' },
}

/** The error's text, or null for a write that is accepted. */
type Outcome = RegExp | null
interface Case extends Partial<Write> {
  readonly by: readonly Role[]
  readonly error: Outcome
  /** The paths with another outcome, and that outcome. */
  readonly except?: readonly [paths: RegExp, error: Outcome]
}

const now = Date.now()
const users = ['subject', 'keyed'] as const
const writers = ['backend', ...users] as const
const denied = /may not write/
const reserved = /are reserved/
const ahead = /ahead of the broker's time/
const keyless = /has no key|needs a key|needs a _key/
const sparse = /sparse batch|last offset delta/
const wrongCount = /the header says|record lengths do not match|ends inside|batchElementsMax/
const jobHeaders = ['logloom.job.id', 'logloom.job.repeat', '__dlq.errors.message']
const batchBytesMax = 16 << 10

const cases: readonly Case[] = [
  { by: writers, error: null },
  { by: ['reader'], error: denied },
  ...['bob', 'anna'].map(
    (key): Case => ({ by: ['keyed'], key, error: /except records with the key/ }),
  ),
  {
    by: writers,
    value: JSON.stringify(randomBytes(batchBytesMax).toString('hex')),
    error: /the limit is|TOO_LARGE/,
    except: [/^DELETE/, null],
  },
  { by: ['backend', 'subject'], topic: 'compacted', key: null, error: keyless },
  { by: ['subject'], topic: 'compacted', key: null, keyed: true, error: keyless },

  { by: users, span: 2, error: sparse },
  { by: writers, span: 1e9, error: sparse },
  { by: ['backend'], span: 100, error: null, except: [/^Kafka/, sparse] },
  { by: users, count: 2, error: wrongCount },
  { by: writers, count: 1e9, error: wrongCount },
  { by: ['backend'], count: 1000, error: wrongCount, except: [/gzip/, null] },

  { by: writers, topic: 'limited', timestamp: now + hourMs, error: ahead },
  { by: writers, topic: 'limited', timestamp: now - hourMs, error: /behind the broker's time/ },
  { by: writers, topic: 'future', timestamp: now + 100 * hourMs, error: null },
  { by: users, timestamp: now + 25 * hourMs, error: ahead },
  { by: users, timestamp: now + 12 * hourMs, error: null, except: [/^Kafka/, ahead] },
  { by: ['backend'], timestamp: now + 25 * hourMs, error: null, except: [/^Kafka/, ahead] },
  { by: users, topic: 'appendTime', timestamp: now + 25 * hourMs, error: null },
  { by: users, maxTimestamp: now + 25 * hourMs, error: /the header says/ },
  { by: writers, topic: 'limited', maxTimestamp: now + hourMs, error: /the header says/ },
  // The broker corrects a Kafka batch.
  { by: users, maxTimestamp: now - 100, error: /the header says/, except: [/^Kafka/, null] },

  { by: ['keyed'], topic: 'older', headers: { 'logloom.job.id': 'a' }, error: reserved },
  ...['queue', 'older', 'queue.failed'].flatMap((topic): Case[] => [
    { by: ['keyed'], topic, error: topic === 'older' ? null : /its grant has a key/ },
    { by: ['subject'], topic, error: null },
    {
      by: ['backend'],
      topic,
      headers: Object.fromEntries(jobHeaders.map(name => [name, 'a'])),
      error: null,
    },
    ...jobHeaders.flatMap((name): Case[] => {
      const write = { topic, headers: { [name]: 'a' } }
      const [isFailed, isJobHeader] = [topic.endsWith('.failed'), name.startsWith('logloom')]
      return [
        { by: ['subject'], ...write, error: isFailed || isJobHeader ? reserved : null },
        { by: ['worker'], ...write, error: !isFailed && isJobHeader ? reserved : null },
      ]
    }),
  ]),
  {
    by: writers,
    topic: 't',
    headers: { 'logloom.job.id': 'a', '__dlq.errors.topic': 'a' },
    error: null,
  },
  { by: users, topic: 'table', headers: { 'logloom.expires': String(now + hourMs) }, error: null },
  ...['logloom.expires', 'logloom.lease'].map(
    (name): Case => ({
      by: users,
      topic: 'table',
      headers: { [name]: '' },
      error: /the header .* must be/,
    }),
  ),
]

function canExpress(
  { fields, only }: WritePath,
  { topic, value: _value, ...chosen }: Partial<Write>,
): boolean {
  if (only !== undefined && topic !== undefined && topic !== only) return false
  return Object.keys(chosen).every(field => fields.includes(field as keyof Write))
}

function outcomeOn(
  name: string,
  { denies }: WritePath,
  role: Role,
  { error, except }: Case,
): Outcome {
  if (denies === 'scopes' && role !== 'backend') return /may not run SQL/
  if (denies === 'keys' && role === 'keyed') return /may not write|TOO_LARGE/
  return except?.[0].test(name) ? except[1] : error
}

/** Without the markers of idempotency keys. */
async function producedRecords({ adminToken, httpUrl }: SecureBroker): Promise<number> {
  const headers = { authorization: `Bearer ${adminToken}` }
  const metrics = await (await fetch(`${httpUrl}/metrics`, { headers })).text()
  const counts = [...metrics.matchAll(/^logloom_produce_records_total\{topic="[^_].*\} (\d+)$/gm)]
  return counts.reduce((sum, [, count]) => sum + Number(count), 0)
}

const roles = ['backend', ...Object.keys(tokens)] as Role[]

it.each(roles)(
  'each path enforces each rule for the %s token, and counts what it accepts',
  async role => {
    const { admin, backend, broker, dial, key, login, port } = await application({
      batchBytesMax,
      sql: true,
      sqlPrincipals: ['User:app'],
    })
    for (const [name, config] of Object.entries(topics))
      await admin.createTopic(name, { partitions: 1, config })
    const root = await dial(broker.adminToken)
    await root.call('createStream', { stream: 's', contentType: 'text/plain' })
    const endOffset = async (topic: string): Promise<number> => {
      if (!topic.startsWith('/'))
        return broker.running?.broker.topicByName(topic)?.partitions[0]?.next as number
      return Number(
        (await root.request('describeStream', { stream: topic.slice(1) }))['endOffset'] ?? 0,
      )
    }
    let accepted = 0
    const token = role === 'backend' ? key : (await backend.mintToken(tokens[role])).token
    const writer: Writer = {
      token,
      port,
      client: await broker.connect(token),
      raw: await dial(token),
      kafka: await login(token),
    }
    for (const [name, path] of Object.entries(paths)) {
      for (const each of cases) {
        const { by, error: _error, except: _except, ...chosen } = each
        if (!by.includes(role) || !canExpress(path, chosen)) continue
        const { only = 't' } = path
        const topic = only === 'stream' ? '/s' : only === 'new stream' ? `/${randomUUID()}` : only
        const write = { topic, key: 'ann', value: '1', headers: {}, timestamp: now, ...chosen }
        // SQL samples its topic, so a corrupt batch that is accepted goes to another one.
        if (write.count !== undefined) write.topic = 'appendTime'
        const label = `${name} by ${role}: ${JSON.stringify(chosen).slice(0, 100)}`
        const expected = outcomeOn(name, path, role, each)
        const before = await endOffset(write.topic)
        const error = await path.send(writer, write).catch(String)
        expect.soft(error ?? 'accepted', label).toMatch(expected ?? /^accepted$/)
        const offsets = expected === null ? (write.span ?? write.count ?? 1) : 0
        expect.soft(await endOffset(write.topic), label).toBe(before + offsets)
        if (error === undefined) accepted += write.count ?? 1
      }
    }
    expect(await producedRecords(broker)).toBe(accepted)
  },
)

it('does not count a job that is scheduled, or whose id exists', async () => {
  const { broker, dial, key } = await application()
  const job = { type: 'add', topic: 't', value: Buffer.from('1') }
  const jobs = [
    { ...job, delayMs: hourMs },
    { ...job, id: 'a' },
    { ...job, id: 'a' },
  ]
  await (await dial(key)).call('commitJobs', { jobs })
  expect(await producedRecords(broker)).toBe(1)
})

it('has a path for each operation, route, Kafka API and protocol that may write records', async () => {
  const found = [...operations].flatMap(([name, { api }]) => (api === 'produce' ? name : []))
  for (const { api, category } of apis.values())
    if (category === 'produce') found.push(`Kafka ${api.name}`)
  const allRoutes = [...routes]
  const observed = applications.map(
    (each): Application => ({
      ...each,
      start(context) {
        const service = each.start(context)
        const { transaction, protocols = [], listeners = [] } = service
        const names = Object.keys(service.operations ?? {})
        found.push(...names, ...(transaction ? [transaction.operation] : []))
        found.push(
          ...[...protocols, ...listeners].map(() => `protocol of ${each.state?.name ?? names[0]}`),
        )
        allRoutes.push(...(service.routes ?? []))
        return service
      },
    }),
  )
  const running = await startBrokerWith(observed, { loglet: 'memory', port: 0, zookeeperPort: 0 })
  onTestFinished(() => running.close())
  for (const { method, path } of allRoutes) if (method !== 'GET') found.push(`${method} ${path}`)
  const tried = new Set(Object.keys(paths).map(name => name.split(',')[0] as string))
  expect(found.sort()).toEqual([...tried, ...withoutRecords].sort())
})
