// Generates requests that pass the first check: a known operation, and protocol fields with mostly valid values. Fields
// are not matched to operations, because the broker ignores unknown fields.

import { encodeBatch } from '../../../wire/batches/batch.ts'
import { joinBytes } from '../../../wire/bytes/join-bytes.ts'
import { MsgpackGenerator } from './msgpack-generator.ts'
import type { FuzzRandom } from './random.ts'

type Field = (generator: MsgpackGenerator, random: FuzzRandom) => void

const text =
  (...words: readonly string[]): Field =>
  (generator, random) =>
    generator.text(random.pick(words))
const number =
  (...values: readonly number[]): Field =>
  (generator, random) =>
    generator.uint(random.oneIn(12) ? random.size(20) : random.pick(values))
const flag: Field = (generator, random) => generator.u8(0xc2 + random.below(2))
const listOf =
  (field: Field): Field =>
  (generator, random) => {
    const items = random.size(4)
    generator.array(items)
    for (let i = 0; i < items; i++) field(generator, random)
  }
const mapOf =
  (fields: Readonly<Record<string, Field>>): Field =>
  (generator, random) => {
    const chosen = Object.entries(fields).filter(() => !random.oneIn(6))
    generator.map(chosen.length)
    for (const [name, field] of chosen) {
      generator.text(name)
      valueOf(field, generator, random)
    }
  }
const bytes: Field = (generator, random) => generator.binary(new Uint8Array(random.size(64)))
const either =
  (...fields: readonly Field[]): Field =>
  (generator, random) =>
    random.pick(fields)(generator, random)

const samples = [
  encodeBatch([{ value: 'v' }], { now: 1 }),
  encodeBatch([{ key: 'k', value: 'v' }, { key: 'l', value: null }], { now: 1 }),
  encodeBatch([{ value: 'p' }], { now: 1, producer: { producerId: 1, producerEpoch: 0, baseSequence: 0 } }),
] // biome-ignore format: one batch a line
const batch: Field = (generator, random) => {
  const sample = random.pick(samples).slice()
  if (random.oneIn(8)) sample[random.below(sample.length)] = random.u32()
  generator.binary(sample)
}

const topic = text(
  't',
  't',
  't',
  't',
  't',
  't',
  'u',
  'u',
  'u',
  'compacted',
  'table',
  'absent',
  '__canary',
  '/s',
  'bad name',
  '..',
  '__proto__',
  'constructor',
)
const partition = number(0, 0, 0, 0, 0, 0, 1, 2, 3, 2 ** 31, 2 ** 53 - 1)
const offset = number(0, 0, 0, 0, 1, 1, 5, 2 ** 32, 2 ** 53 - 1)
const where = either(
  offset,
  text('beginning', 'beginning', 'end', 'no'),
  mapOf({ timestamp: number(0, 2 ** 41) }),
  mapOf({ last: number(0, 3) }),
)
const group = text('g', 'g', 'g', 'h', 's', 's', 's', '__proto__', 'toString', '')
const member = text('m', 'm', 'm', 'n', '__proto__', 'constructor')
const partitionFields = {
  topic,
  partition,
  partitions: number(1, 2),
  offset,
  batch,
  generation: number(0, 1),
  metadata: text('', 'note'),
}
const row = mapOf({
  ...partitionFields,
  value: either(text('v'), bytes),
  key: either(text('k'), bytes),
  headers: mapOf({ a: text('b'), __proto__x: bytes }),
  timestamp: number(0, 2 ** 41),
  type: text('accept', 'release', 'reject'),
  first: offset,
  last: offset,
  from: offset,
  to: offset,
})
const mostlyNil =
  (field: Field): Field =>
  (generator, random) =>
    random.oneIn(4) ? field(generator, random) : generator.u8(0xc0)
const commit = mapOf({ group, memberId: member, generation: number(0, 1), offsets: listOf(row) })

const fields: Readonly<Record<string, Field>> = {
  topic,
  partition,
  partitions: either(number(1, 2, 3, 20_000), listOf(row)),
  topics: listOf(topic),
  except: listOf(topic),
  batch,
  batches: listOf(row),
  records: listOf(row),
  offsets: listOf(row),
  acks: either(text('all'), number(1, 0)),
  expect: either(mapOf({ offset }), listOf(row)),
  producer: mapOf({ id: number(0, 1, 2), epoch: number(0, 1), sequence: number(0, 1, 2, 3) }),
  producerId: number(0, 1),
  from: where,
  to: where,
  at: where,
  asOf: mostlyNil(offset),
  until: mostlyNil(offset),
  before: offset,
  lsn: offset,
  maxBytes: number(0, 1, 1000, 2 ** 40),
  minBytes: number(0, 1),
  maxWaitMs: number(0, 0, 0, 1),
  maxRecords: number(1, 2, 5000),
  credit: number(0, 1, 1 << 20, 2 ** 53 - 1),
  bytes: number(0, 1, 1 << 20),
  sub: number(0, 1, 2),
  slots: mostlyNil(listOf(number(0, 1, 2))),
  format: text('batch', 'batches', 'records', 'other'),
  codecs: listOf(text('none', 'gzip', 'zstd', 'other')),
  group,
  memberId: member,
  groupInstanceId: member,
  generation: number(0, 1, 2),
  shift: number(0, 1, 3),
  timestamp: number(0, 2 ** 41),
  pattern: text('t.*', '(', '^[a-z]+$', '(a*)*b', 'x{1000}', '\\1'),
  assignor: text('sticky', 'range', 'roundrobin', 'constructor'),
  sessionTimeoutMs: number(1, 6000, 2 ** 40),
  rebalanceTimeoutMs: number(1, 6000, 2 ** 40),
  recordLockDurationMs: number(1, 6000, 2 ** 40),
  deliveryCountLimit: number(1, 5, 1000),
  autoOffsetReset: text('earliest', 'latest', 'other'),
  keepsDead: flag,
  stay: flag,
  dryRun: flag,
  force: flag,
  allowStale: flag,
  brief: flag,
  steps: flag,
  ifNotExists: flag,
  commit,
  ack: mapOf({ group, memberId: member, acks: listOf(row), topics: listOf(row), partitions: listOf(row) }),
  config: mapOf({ 'cleanup.policy': text('compact', 'delete', 'no'), 'retention.ms': either(text('1000', '-1', 'x'), number(1, 2)), 'max.message.bytes': text('1000', '1e3', ''), '__proto__': text('x') }),
  transactionalId: text('tx', '__proto__'),
  expectedIndex: number(0, 1, 2),
  spec: text('memory', 'file', 'striped:2:memory', 'striped:99:memory', 'nats://x', 'striped:2:striped:2:memory'),
  limit: number(0, 1, 1000),
  node: text('n1', ''),
  peerUrl: text('ws://127.0.0.1:1', 'no'),
  type: text('accept', 'release', 'reject', 'renew'),
  principal: text('User:a', 'User:*', 'x'),
  acls: listOf(mapOf({ principal: text('User:a', 'User:*'), permission: text('allow', 'deny'), resource: text('topic', 'group', 'cluster'), pattern: text('literal', 'prefix'), name: topic, operation: text('read', 'write', 'all') })),
  quota: mapOf({ producerByteRate: number(1, 2 ** 40), connections: number(1) }),
  token: text('llk_aaaaaaaaaaaaaaaa_x', ''),
  description: text('d'),
  expiresAt: number(0, 2 ** 42),
} // biome-ignore format: one field a line

const rowKey = either(text('', 'k', 'k', 'k', 'k/1', 'l', 'k'.repeat(1025)), text('k', 'l'), bytes)
const table = text(
  'table',
  'table',
  'table',
  'table',
  'table',
  'table',
  'table',
  'compacted',
  'absent',
  '__proto__',
)
const lease = text('absent', '', 'ü', 'x'.repeat(65))
const ttlMs = number(0, 1, 1, 2000, 2000, 2 ** 40, 2 ** 53 - 1)
const check = either(
  mapOf({ key: rowKey, revision: offset }),
  mapOf({ from: rowKey, to: rowKey, count: offset, newest: offset }),
)
const write = mapOf({ key: rowKey, value: bytes, ttlMs: mostlyNil(ttlMs), lease: mostlyNil(lease) })
const topicId = mostlyNil(number(1, 4, 2 ** 32, 2 ** 53 - 1))

/** Separate, because these operations give `from` and `to` another type, and reject some fields of others. */
const tableFields: Readonly<Record<string, Field>> = {
  table,
  topicId,
  key: mostlyNil(rowKey),
  prefix: mostlyNil(rowKey),
  from: mostlyNil(rowKey),
  to: mostlyNil(rowKey),
  reverse: flag,
  limit: number(0, 1, 2, 1000, 1001),
  tables: listOf(
    mapOf({ table, topicId, checks: mostlyNil(listOf(check)), writes: listOf(write) }),
  ),
  leases: mostlyNil(listOf(lease)),
  lease,
  ttlMs,
  after: mostlyNil(text('', '4-0', '4-1', '1-0', '4-9007199254740992', 'x')),
  ...Object.fromEntries(
    ['batches', 'commit', 'ack', 'producer', 'config'].map(name => [
      name,
      mostlyNil(fields[name] as Field),
    ]),
  ),
  credit: fields['credit'] as Field,
  ifNotExists: flag,
}

export const tableOperations: readonly string[] = [
  'createTable',
  'listTables',
  'lookup',
  'commit',
  'watch',
  'grantLease',
  'renewLease',
  'endLease',
]

const sqlFields: Readonly<Record<string, Field>> = {
  text: text('', 'select 1', "'"),
  values: listOf(bytes),
  asOf: mostlyNil(number(0, 2 ** 53 - 1)),
  bulk: flag,
  cursor: number(0, 1),
}

export const sqlOperations: readonly string[] = ['sql', 'sqlFetch', 'sqlClose']

const queue = either(text('work'), text('work'), text('work', 'work.failed', 't'), topic)
const jobId = either(text('a', 'b', 'c'), text('a', '', 'ü', '__proto__', 'x'.repeat(257)))
const duration = number(0, 1, 10, 2000, 2 ** 41, 2 ** 47 + 2 ** 46, 2 ** 53 - 1)
const newJob = {
  topic: queue,
  id: jobId,
  value: bytes,
  headers: mostlyNil(listOf(listOf(either(text('a', 'logloom.job.id'), bytes)))),
  keepMs: mostlyNil(duration),
}
const jobAction = either(
  mapOf({
    type: text('add', 'replace'),
    ...newJob,
    delayMs: mostlyNil(duration),
    at: mostlyNil(duration),
  }),
  mapOf({ type: text('replaceWithMaxDelay'), ...newJob, delayMs: duration, maxDelayMs: duration }),
  mapOf({ type: text('repeat', 'repeatExclusive'), ...newJob, everyMs: duration }),
  mapOf({
    type: text('repeat'),
    ...newJob,
    cron: text(
      '* * * * * *',
      '0 9 * * 1',
      '0 0 30 2 *',
      '*/0 * * * *',
      '5/15 0/5 * * *',
      '0 0 L * 5#5',
      '@daily',
      '',
    ),
    timeZone: mostlyNil(text('UTC', 'Europe/Berlin', '+01:00', '__proto__', '')),
  }),
  mapOf({
    type: text('cancel', 'cancel', 'runNow', 'start', 'progress', 'complete', 'fail', 'other'),
    topic: queue,
    id: jobId,
    partition,
    offset,
    progress: text('1', ''),
    result: text('1', '{'),
    error: text('e'),
  }),
)

const jobFields: Readonly<Record<string, Field>> = {
  topic: queue,
  worker: flag,
  jobs: listOf(jobAction),
  ids: listOf(jobId),
  maxWaitMs: fields['maxWaitMs'] as Field,
  state: text('scheduled', 'waiting', 'running', 'failed', 'other'),
  cursor: mostlyNil(
    text('0-1', '1-0', '0-999999999999999', '211106232532992-211106232532992', '-'),
  ),
  limit: number(0, 1, 2, 501),
  jobId: mostlyNil(jobId),
  all: flag,
  from: mostlyNil(offset),
  to: mostlyNil(offset),
  producer: mostlyNil(fields['producer'] as Field),
}

export const deadLetterOperations: readonly string[] = [
  'openDeadLetters',
  'keepDeadLetters',
  'listDeadLetters',
  'replayDeadLetters',
]

export const jobOperations: readonly string[] = [
  'openJobs',
  'commitJobs',
  'getJobs',
  'describeJobs',
  'listJobs',
  'retryJobs',
  'discardJobs',
  'clearJobs',
  'removeFinishedJobs',
]

const streamName = either(
  text('s', 's', 's', 'json', 's/new'),
  text('', '/s', 's/..', 'ü', '__proto__', 'x'.repeat(249)),
)
const shortText = text('a', 'a', 'b', '', 'ü', '__proto__', 'x'.repeat(257))
const counter = number(0, 0, 0, 1, 2, 2 ** 53 - 1)

const streamFields: Readonly<Record<string, Field>> = {
  stream: streamName,
  topicId: mostlyNil(number(1, 7, 8, 9, 2 ** 32, 2 ** 53 - 1)),
  contentType: mostlyNil(text('text/plain', 'application/json', 'a/b; c="\r\n"', '')),
  ttlMs: mostlyNil(duration),
  expiresAt: mostlyNil(duration),
  requestId: mostlyNil(shortText),
  ifNotExists: flag,
  values: listOf(either(bytes, generator => generator.binary(Uint8Array.of(0x31)))),
  key: mostlyNil(bytes),
  close: mostlyNil(mostlyNil(text('ended', 'failed', 'deleted'))),
  reason: shortText,
  writer: either(mostlyNil(flag), mapOf({ id: shortText, epoch: counter, sequence: counter })),
  pipe: mostlyNil(shortText),
  topicIds: listOf(number(1, 7, 8, 9, 2 ** 32, 2 ** 53 - 1)),
  prefix: mostlyNil(streamName),
  after: mostlyNil(offset),
}

export const streamOperations: readonly string[] = [
  'createStream',
  'appendStream',
  'heartbeatStreams',
  'describeStream',
  'deleteStream',
  'listStreams',
]

/** Usually as many batches as partitions are listed, since other requests are rejected by the parser. */
function produceManyFields(random: FuzzRandom): Readonly<Record<string, Field>> {
  const counts = Array.from({ length: 1 + random.below(3) }, () => random.size(8))
  const total = counts.reduce((sum, count) => sum + count, random.oneIn(10) ? 1 : 0)
  const batches = joinBytes(Array.from({ length: total }, () => random.pick(samples))).slice()
  if (total > 0 && random.oneIn(4)) batches[random.below(batches.length)] = random.u32()
  const topics: Field = generator => {
    generator.array(counts.length)
    for (const count of counts) {
      const to: Field = () => {
        generator.array(count)
        for (let i = 0; i < count; i++) valueOf(partition, generator, random)
      }
      const partitions = mostlyNil(number(0, 1, 3))
      const row = { topic, to, partitions, expect: mostlyNil(mapOf({ offset })) }
      generator.map(Object.keys(row).length)
      for (const [name, field] of Object.entries(row)) {
        generator.text(name)
        valueOf(field, generator, random)
      }
    }
  }
  return { topics, batches: generator => generator.binary(batches), acks: fields['acks'] as Field }
}

const subscribeManyFields: Readonly<Record<string, Field>> = {
  sub: mostlyNil(number(1, 2)),
  credit: fields['credit'] as Field,
  asOf: mostlyNil(offset),
  format: mostlyNil(fields['format'] as Field),
  partitions: listOf(
    mapOf({ slot: number(0, 1, 2, 3, 4, 2 ** 53 - 1), topic, partition, from: where }),
  ),
}

let generator: MsgpackGenerator | undefined

/** A request for one of the operations; valid until the next call. */
export function requestFrom(random: FuzzRandom, operations: readonly string[]): Uint8Array {
  if (generator?.random !== random) generator = new MsgpackGenerator(random, 5000)
  const absent = random.below(6)
  const operation = random.pick(operations)
  const own = fieldsOf(operation, random)
  const chosen = Object.keys(own).filter(() => random.below(40) >= absent)
  generator.begin()
  generator.map(chosen.length + 2)
  generator.text('op')
  generator.text(operation)
  generator.text('id')
  generator.uint(random.below(2 ** 31))
  for (const name of chosen) {
    generator.text(name)
    valueOf(own[name] as Field, generator, random)
  }
  return generator.end()
}

function fieldsOf(operation: string, random: FuzzRandom): Readonly<Record<string, Field>> {
  if (tableOperations.includes(operation)) return tableFields
  if (sqlOperations.includes(operation)) return sqlFields
  if (jobOperations.includes(operation)) return jobFields
  if (streamOperations.includes(operation)) return streamFields
  if (operation === 'produceMany') return produceManyFields(random)
  return operation === 'subscribeMany' ? subscribeManyFields : fields
}

function valueOf(field: Field, to: MsgpackGenerator, random: FuzzRandom): void {
  if (random.oneIn(120)) to.value(3)
  else field(to, random)
}
