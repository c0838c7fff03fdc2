// The previews' estimates against what the broker then deletes, and the notice about undoing.

import { describe, expect, it, onTestFinished } from 'vitest'
import { type StartBrokerOptions, startBroker } from '../../../broker/index.ts'
import { openConnection } from '../../../client/connection/open-connection.ts'
import { connect } from '../../../client/index.ts'
import { undoNotice } from '../../../wire/text/previews/preview.ts'
import { previewSettings } from '../../../wire/text/previews/topic-previews.ts'
import { until } from '../../support/until.ts'

type Config = Record<string, string>

/** Topic `t` has 20 batches of one record, whose timestamps are a month old. */
async function setUp(config: Config, settings: StartBrokerOptions = {}) {
  const options = { loglet: 'memory', port: 0, retentionCheckIntervalMs: 20, ...settings }
  const broker = await startBroker(options)
  const [client, connection] = [await connect(broker.url), await openConnection(broker.url, {})]
  onTestFinished(async () => {
    await Promise.all([client.close(), connection.close()])
    await broker.close()
  })
  const admin = client.admin()
  await admin.createTopic('t', { partitions: 1, config })
  const record = { key: 'k', value: 'x'.repeat(1000), timestamp: Date.now() - 30 * 86_400_000 }
  for (let n = 0; n < 20; n++) await client.producer().send('t', record)
  const writtenAt = Date.now()
  await until(() => Date.now() > writtenAt + 2)
  return { admin, connection }
}

describe('the preview of a setting', () => {
  const small = { logRetentionBytes: 5000 }
  it.each<[string, Config, Config, string[], StartBrokerOptions, number]>([
    ['a short retention', {}, { 'retention.ms': '1ms' }, [], {}, 20],
    ['a size with a unit', {}, { 'retention.bytes': '10KiB' }, [], {}, 11],
    ["the broker's default", { 'retention.bytes': '-1' }, {}, ['retention.bytes'], small, 15],
    ['the end of compaction', { 'cleanup.policy': 'compact' }, {}, ['cleanup.policy'], small, 15],
    ['the end of a job queue', { 'logloom.jobs': 'true' }, {}, ['logloom.jobs'], small, 15],
  ])('counts what %s deletes', async (_, before, config, unset, settings, records) => {
    const { admin, connection } = await setUp(before, settings)
    const preview = await previewSettings(connection, 't', { config, unset })
    expect(preview).toMatchObject({ fields: { records }, isMinor: false })
    await admin.alterTopic('t', config, { unset })
    const start = async () => (await admin.describeTopic('t')).partitions[0]?.startOffset ?? 0
    await until(async () => Math.abs((await start()) - records) <= 1)
  })

  it.each<[string, Config, Config]>([
    ['old timestamps', {}, { 'retention.ms': '1d' }],
    ['unfinished jobs', { 'logloom.jobs': 'true' }, { 'retention.ms': '1ms' }],
    ['a compacted topic', { 'cleanup.policy': 'compact' }, { 'retention.ms': '1ms' }],
    ['another setting', {}, { 'max.message.bytes': '2000' }],
  ])('raises no alarm for %s', async (_, before, config) => {
    const { connection } = await setUp(before)
    const preview = await previewSettings(connection, 't', { config, unset: [] })
    expect(preview).toMatchObject({ fields: { records: 0 }, isMinor: true })
  })

  it('rejects an invalid value', async () => {
    const { connection } = await setUp({})
    const change = (value: string) => ({ config: { 'retention.ms': value }, unset: [] })
    await expect(previewSettings(connection, 't', change('soon'))).rejects.toMatchObject({
      code: 'INVALID_CONFIG',
    })
  })
})

describe('the notice about undoing', () => {
  const off = { windowMs: 0, bytes: 0, oldest: { time: 0, position: 0 } }
  const on = { ...off, windowMs: 86_400_000 }
  const byDefault = { ...off, windowMs: 3_600_000, isDefault: true } as const
  it.each([
    [on, 'yes', 'for 24 h'],
    [{ ...byDefault, bytesMax: 6000 }, 'yes', 'for 60 min, or until the deleted data exceeds'],
    [{ ...byDefault, bytesMax: 4000 }, 'no', 'the default history window keeps at most'],
    [{ ...byDefault, bytesMax: 4000, mirror: on }, 'yes', 'only from the mirror'],
    [off, 'no', 'window is off'],
    [{ ...off, mirror: on }, 'yes', 'only from the mirror'],
    [{ windowMs: 1000, bytes: 0 }, 'no', 'no restore point'],
    [undefined, 'unknown', 'describe permission'],
  ])('for %j is %s', (history, undoable, text) => {
    expect(undoNotice([{ recovery: 'event', fields: { bytes: 5000 } }], history)).toEqual({
      undoable,
      text: expect.stringContaining(text),
    })
    expect(undoNotice([{ recovery: 'none', fields: {} }], history).undoable).toBe('no')
  })
})
