// A retention of a few milliseconds or bytes needs a unit in each of Logloom's own interfaces.

import { expect, it } from 'vitest'
import { resolveSettings } from '../../../../broker/applications/settings.ts'
import { environmentName } from '../../../../broker/core/config/settings.ts'
import { parseSettings } from '../../../../broker/core/host/settings-file.ts'
import { startBroker } from '../../../../broker/index.ts'
import { useMemoryBroker } from '../../../client/memory-broker.ts'
import { httpUrl } from '../../../support/metrics-page.ts'

const { broker, client } = useMemoryBroker()
const rejection = {
  code: 'INVALID_CONFIG',
  message: expect.stringContaining('needs a unit') as string,
}

it.each([
  ['logRetentionMs', 'ms'],
  ['offsetsRetentionMs', 'ms'],
  ['historyMs', 'ms'],
  ['logRetentionBytes', 'B'],
] as const)('the setting %s', async (name, unit) => {
  for (const sources of [
    { flags: { [name]: '30' } },
    { env: { [environmentName(name)]: '30' } },
    { file: { [name]: 30 } },
  ])
    expect(() => resolveSettings(sources)).toThrow(expect.objectContaining(rejection))
  await expect(startBroker({ loglet: 'memory', port: 0, [name]: 30 })).rejects.toMatchObject(
    rejection,
  )
  expect(resolveSettings({ file: { [name]: `30${unit}` } })[name]).toBe(30)
  expect(resolveSettings({ file: { [name]: 1000 } })[name]).toBe(1000)
})

it.each([
  ['retention.ms', 'ms'],
  ['delete.retention.ms', 'ms'],
  ['retention.bytes', 'B'],
])('the topic setting %s', async (key, unit) => {
  const admin = (await client()).admin()
  await expect(admin.createTopic('t', { config: { [key]: '30' } })).rejects.toMatchObject(rejection)
  const body = JSON.stringify({ config: { [key]: 30 } })
  const response = await fetch(httpUrl(broker(), '/topics/t'), { method: 'PUT', body })
  expect(await response.json()).toMatchObject({ error: rejection })
  await admin.createTopic('t', { config: { [key]: '0' } })
  await expect(admin.alterTopic('t', { [key]: '999' })).rejects.toMatchObject(rejection)
  expect((await admin.alterTopic('t', { [key]: `30${unit}` })).config).toEqual({ [key]: '30' })
})

it('a settings file cannot repeat a key', () => {
  const parse = (text: string) => () => parseSettings(Buffer.from(text))
  expect(parse('{ "logRetentionMs": -1, "logRetention\\u004ds" : "1h" }')).toThrow(
    'logRetentionMs twice',
  )
  expect(parse('{ "host": "\\"host\\": }", // "host": 1\n "label": ["host"] }')()).toHaveProperty(
    'label',
  )
})
