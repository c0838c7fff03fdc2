// Names and values of settings: valid ones, oddly written ones, and invalid ones.

import type { Choices } from './choices.ts'

const oddNumbers = [' 20000 ', '+20000', '020000', '2e4', '20000.0', '0x4e20', '20s', '', 'many']
const ints = [
  '-2',
  '-1',
  '0',
  '1',
  '9',
  '14',
  '127',
  '20000',
  '1048576',
  '2147483647',
  '2147483648',
]
const longs = [...ints, '9007199254740993', '9223372036854775807', '9223372036854775808']
const booleans = ['true', 'false', 'TRUE', ' false ', '1', 'yes', '']
const replicas = ['', '*', '0:1', '0:1,1:1', '0:1, 1:1', '0:1,0:1', '1:1', 'all', '0:']

const named = (values: readonly string[], names: string): Record<string, readonly string[]> =>
  Object.fromEntries(names.split(/\s+/).map(name => [name, values]))

const topicValues: Readonly<Record<string, readonly string[]>> = {
  ...named(
    [...longs, ...longs, ...oddNumbers],
    `delete.retention.ms file.delete.delay.ms flush.messages flush.ms local.retention.bytes local.retention.ms
    max.compaction.lag.ms message.timestamp.after.max.ms message.timestamp.before.max.ms min.compaction.lag.ms
    retention.bytes retention.ms segment.jitter.ms segment.ms`,
  ),
  ...named(
    [...ints, ...ints, ...oddNumbers],
    `compression.gzip.level compression.lz4.level compression.zstd.level index.interval.bytes max.message.bytes
    min.insync.replicas segment.bytes segment.index.bytes`,
  ),
  ...named(booleans, 'preallocate unclean.leader.election.enable remote.log.copy.disable'),
  ...named(
    replicas,
    'leader.replication.throttled.replicas follower.replication.throttled.replicas',
  ),
  'cleanup.policy': [
    'delete',
    'compact',
    'compact,delete',
    'delete,compact',
    ' compact , delete ',
    'compact,compact',
    'compact,',
    'Compact',
    'com pact',
    'none',
    '',
  ],
  'compression.type': ['producer', 'gzip', 'zstd', 'uncompressed', ' lz4 ', 'GZIP', 'none', ''],
  'message.timestamp.type': [
    'CreateTime',
    'LogAppendTime',
    ' CreateTime',
    'createtime',
    'Create Time',
  ],
  'min.cleanable.dirty.ratio': [
    '0',
    '1',
    '0.5',
    '.25',
    '0.50',
    '1e-2',
    '0.0001',
    '1.1',
    '-0.1',
    '0x1',
    '',
  ],
  'no.such.setting': ['1'],
}

const groupValues: Readonly<Record<string, readonly string[]>> = {
  ...named(
    [
      '0',
      '-1',
      '5000',
      '10000',
      '15000',
      '45000',
      '50000',
      '60000',
      '2147483648',
      ' 50000 ',
      '+10000',
      '050000',
      '5e4',
      '',
    ],
    `consumer.session.timeout.ms consumer.heartbeat.interval.ms share.session.timeout.ms share.heartbeat.interval.ms
    share.record.lock.duration.ms`,
  ),
  'share.delivery.count.limit': ['1', '2', '7', '10', '11', '101', ' 3', 'many'],
  'share.partition.max.record.locks': ['99', '100', '2000', '4000', '4001'],
  'share.renew.acknowledge.enable': booleans,
  'share.isolation.level': [
    'read_committed',
    'read_uncommitted',
    'READ_COMMITTED',
    ' read_committed',
    '',
  ],
  'share.auto.offset.reset': [
    'earliest',
    'latest',
    ' latest ',
    'Earliest',
    'none',
    'by_duration',
    'by_duration:PT1H',
    'by_duration:P2DT3M',
    'by_duration:pt1h',
    'by_duration:-PT1H',
    'by_duration:1h',
  ],
  'no.such.setting': ['1'],
}

/** Those that interact with others, or that tools often set, are chosen more often. */
const commonTopicSettings = [
  'cleanup.policy',
  'cleanup.policy',
  'retention.ms',
  'leader.replication.throttled.replicas',
  'min.compaction.lag.ms',
  'max.compaction.lag.ms',
]

export function anySetting(
  random: Choices,
  type: 'topic' | 'group',
): readonly [string, string | null] {
  const all = type === 'topic' ? topicValues : groupValues
  const isCommon = type === 'topic' && random.oneIn(3)
  const name = random.pick(isCommon ? commonTopicSettings : Object.keys(all))
  return [name, random.oneIn(40) ? null : random.pick(all[name] ?? [])]
}

/** A valid setting that changes which batches a topic accepts, or how it stores them, but deletes no records. */
export function writeSetting(random: Choices): readonly [string, string] {
  return random.pick([
    ['cleanup.policy', 'compact'],
    ['cleanup.policy', 'delete'],
    ['message.timestamp.type', 'LogAppendTime'],
    ['message.timestamp.type', 'CreateTime'],
    ['message.timestamp.after.max.ms', '60000'],
    ['max.message.bytes', String(random.between(128, 300))],
    ['retention.ms', '-1'],
  ] as const)
}
