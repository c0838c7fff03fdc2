import { expect, it } from 'vitest'
import {
  type TopicSettings,
  translateSettings,
} from '../../../../broker/cli/import/topic-settings.ts'
import { configSources } from '../../../../wire/kafka/messages/configs.ts'

type Values = Readonly<Record<string, string>>

const unlimited = '9223372036854775807'
const defaults: Values = {
  'cleanup.policy': 'delete',
  'delete.retention.ms': '86400000',
  'message.timestamp.after.max.ms': '3600000',
  'min.insync.replicas': '1',
  'retention.ms': '604800000',
  'retention.bytes': '-1',
  'segment.bytes': '1073741824',
  'segment.index.bytes': '10485760',
}

function translate(own: Values, inherited: Values = {}): TopicSettings {
  return translateSettings(
    Object.entries({ ...defaults, ...inherited, ...own }).map(([name, value]) => {
      return { name, value, source: name in own ? configSources.topic : configSources.static }
    }),
  )
}

it('sets an inherited value unless it is a fixed default here, or concerns segments', () => {
  expect(translate({}, { 'delete.retention.ms': '5', 'segment.bytes': '1000000' })).toEqual({
    config: { 'delete.retention.ms': '5', 'retention.bytes': '-1', 'retention.ms': '604800000' },
    ineffective: [],
    assumed: [],
    isReported: true,
    retentionMs: 604_800_000,
    agesFromArrival: false,
    tombstoneMs: Infinity,
  })
})

it('reports own settings without effect, and stores those that name no Kafka nodes', () => {
  const own = { 'min.insync.replicas': '2', 'leader.replication.throttled.replicas': '0:1', x: 'y' }
  const { config, ineffective } = translate(own)
  expect(config).toEqual({
    'min.insync.replicas': '2',
    'retention.bytes': '-1',
    'retention.ms': '604800000',
  })
  expect(ineffective).toEqual(Object.entries(own).map(each => each.join('=')))
})

it.each([
  ['compact', 'compact', Infinity, 86_400_000],
  ['compact, delete,compact', 'compact,delete', 604_800_000, 86_400_000],
  ['Compact', 'compact', Infinity, 86_400_000],
  ['', 'delete', Infinity, Infinity],
  ['none', 'delete', Infinity, Infinity],
  ['archive', 'delete', Infinity, 86_400_000],
])('translates the policy "%s"', (policy, translated, retentionMs, tombstoneMs) => {
  const settings = translate({ 'cleanup.policy': policy })
  expect(settings).toMatchObject({
    config: {
      'cleanup.policy': translated,
      'retention.ms': translated === 'delete' ? '-1' : '604800000',
    },
    retentionMs,
    tombstoneMs,
  })
})

it.each([
  ['-5', '-1'],
  ['9223372036854775806', unlimited],
  ['18446744073709551615', unlimited],
  [unlimited, unlimited],
])('translates retention.bytes=%s to %s', (value, translated) => {
  expect(translate({ 'retention.bytes': value }).config['retention.bytes']).toBe(translated)
})

it('takes both timestamp limits from the setting that they replaced', () => {
  const own = { 'message.timestamp.difference.max.ms': '1000' }
  expect(translate(own, { 'message.timestamp.after.max.ms': unlimited })).toMatchObject({
    config: { 'message.timestamp.after.max.ms': '1000', 'message.timestamp.before.max.ms': '1000' },
    ineffective: [],
  })
})

it('keeps all records of a topic without settings, and says so', () => {
  expect(translateSettings([])).toMatchObject({
    config: { 'retention.ms': '-1', 'retention.bytes': '-1' },
    assumed: ['cleanup.policy=delete', 'retention.ms=-1', 'retention.bytes=-1'],
    isReported: false,
  })
})

it("reports Redpanda's values that Kafka does not have, without storing them", () => {
  const own = { 'compression.type': 'none', 'segment.ms': '-1', 'min.cleanable.dirty.ratio': '-1' }
  const { config, ineffective } = translate(own)
  expect(Object.keys(config).sort()).toEqual(['retention.bytes', 'retention.ms'])
  expect(ineffective).toEqual(Object.entries(own).map(each => each.join('=')))
})

it.each([
  [{}, false],
  [{ 'redpanda.remote.write': 'false' }, true],
  [{ 'redpanda.remote.write': 'false', 'message.timestamp.type': 'LogAppendTime' }, false],
])('with %j, ages records from their arrival: %s', (inherited, agesFromArrival) => {
  expect(translate({}, inherited)).toMatchObject({ agesFromArrival })
})

it.each([
  [{ 'redpanda.remote.write': 'true' }, '604800000'],
  [{ 'redpanda.remote.readreplica': 'bucket' }, '-1'],
])('keeps what Redpanda keeps despite its settings, with %j', (own, retentionMs) => {
  expect(translate({ ...own, 'cleanup.policy': 'compact,delete' }).config).toMatchObject({
    'delete.retention.ms': unlimited,
    'retention.ms': retentionMs,
  })
})
