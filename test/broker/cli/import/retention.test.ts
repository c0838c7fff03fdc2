// Generated settings of a source topic: a broker with short defaults accepts their translation, and deletes nothing
// earlier than the source may.

import * as fc from 'fast-check'
import { expect, it, onTestFinished } from 'vitest'
import { HiddenTopic } from '../../../../broker/cli/import/hidden-topic.ts'
import {
  type KafkaSetting,
  translateSettings,
} from '../../../../broker/cli/import/topic-settings.ts'
import { withTopicSettings } from '../../../../broker/core/config/topic-settings.ts'
import { startBroker } from '../../../../broker/index.ts'
import { openConnection } from '../../../../client/connection/open-connection.ts'
import { connect } from '../../../../client/index.ts'
import { configSources } from '../../../../wire/kafka/messages/configs.ts'
import { testSeed } from '../../../support/seed.ts'

const policies = [
  'delete',
  'compact',
  'compact,delete',
  ' Delete, COMPACT',
  'none',
  '',
  'tier',
  'delete,tier',
  null,
]
const limits = ['retention.ms', 'retention.bytes', 'delete.retention.ms', 'min.compaction.lag.ms']
const foreign = [
  'redpanda.remote.write',
  'retention.local.target.ms',
  'confluent.tier.local.hotset.ms',
  'constructor',
]

const value = fc.oneof(
  fc.constantFrom(
    null,
    '',
    'none',
    'null',
    'true',
    'Infinity',
    '7d',
    '1e3',
    '0x10',
    '0.5',
    '1.5',
    'logappendtime',
  ),
  fc.constantFrom(
    '-1',
    '-2',
    '0',
    '1',
    '2147483648',
    '9223372036854775807',
    '18446744073709551615',
  ),
  fc.bigInt(-(2n ** 63n), 2n ** 64n).map(String),
  fc.nat().map(String),
)
const source = fc.constantFrom(configSources.topic, configSources.static, configSources.default)
const setting = (name: fc.Arbitrary<string>, text = value) =>
  fc.record({ name, value: text, source })
const sometimes = (each: fc.Arbitrary<KafkaSetting>) => fc.option(each, { freq: 6 })
const others = [...Object.keys(withTopicSettings([])), ...foreign].filter(
  name => name !== 'cleanup.policy' && !limits.includes(name),
)
const sourceSettings = fc
  .tuple(
    fc.uniqueArray(setting(fc.constantFrom(...others)), {
      selector: ({ name }) => name,
      maxLength: 8,
    }),
    sometimes(setting(fc.constant('cleanup.policy'), fc.constantFrom(...policies))),
    ...limits.map(name => sometimes(setting(fc.constant(name)))),
  )
  .map(parts => parts.flat().filter(each => each !== null))

/** No time or size gets near it. */
const forever = Number.MAX_SAFE_INTEGER

/** The limit that a value stands for, if only a plain number is trusted. */
const limitOf = (text: string | null | undefined): number =>
  /^\d+$/.test(text ?? '') ? Math.min(Number(text), forever) : forever

/** For each way to lose a record, the age or size from which it may happen. */
function deletionsOf(values: ReadonlyMap<string, string | null>): readonly number[] {
  const words = (values.get('cleanup.policy') ?? '').toLowerCase().split(/[ ,]+/)
  const isKnown = words.every(word => ['', 'delete', 'compact'].includes(word))
  const under = (policy: string, text: string | null | undefined): number =>
    isKnown && words.includes(policy) ? limitOf(text) : forever
  return [
    under('delete', values.get('retention.ms')),
    under('delete', values.get('retention.bytes')),
    under('compact', values.get('delete.retention.ms')),
    under(
      'compact',
      values.has('min.compaction.lag.ms') ? values.get('min.compaction.lag.ms') : '0',
    ),
  ]
}

it('accepts any settings, and keeps data exactly as long as the source, or forever', async () => {
  const broker = await startBroker({
    loglet: 'memory',
    port: 0,
    logRetentionMs: 1000,
    logRetentionBytes: 1000,
  })
  const [connection, client] = [await openConnection(broker.url, {}), await connect(broker.url)]
  onTestFinished(() => Promise.all([connection.close(), client.close()]).then(() => broker.close()))
  let count = 0
  await fc.assert(
    fc.property(sourceSettings, async settings => {
      const target = new HiddenTopic(connection, 'c', `t${count++}`)
      const { config } = translateSettings(settings)
      await target.write(
        { sourceId: 'id', config, copiedAt: 0, partitions: [{ start: 0, end: 0, leaderEpoch: 0 }] },
        [0],
      )
      await target.finish()
      const described = await client.admin().describeTopic(target.name)
      const [original, copy] = [settings, described.settings ?? []].map(each =>
        deletionsOf(new Map(each.map(({ name, value }) => [name, value]))),
      )
      const isTiered = settings.some(({ name }) => name === 'redpanda.remote.write')
      const expected = original?.map((limit, i) =>
        isTiered && copy?.[i] === forever ? forever : limit,
      )
      expect(copy).toEqual(expected)
    }),
    { seed: testSeed, numRuns: 150 },
  )
})
