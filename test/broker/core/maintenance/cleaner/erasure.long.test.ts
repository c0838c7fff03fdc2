// With `max.compaction.lag.ms` and `logEraseIntervalMs`, a replaced value leaves the disk of an idle broker.

import { randomBytes } from 'node:crypto'
import { readdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { startBroker } from '../../../../../broker/index.ts'
import { connect } from '../../../../../client/index.ts'
import { withDirectory } from '../../../../support/temp-directory.ts'

async function isStored(directory: string, text: string): Promise<boolean> {
  // Files and directories may be deleted at any time.
  const files = await readdir(directory, { recursive: true }).catch(() => undefined)
  if (files === undefined) return isStored(directory, text)
  const contents = await Promise.all(
    files.map(file => readFile(join(directory, file)).catch(() => '')),
  )
  return contents.some(content => content.includes(text))
}

it('erases a replaced value from all files, and keeps the other records', async () => {
  await withDirectory(async data => {
    const large = randomBytes(10 << 20)
    const settings = { data, port: 0, logCleanerBackoffMs: 100, retentionCheckIntervalMs: 100 }
    const before = await startBroker(settings)
    const writer = await connect(before.url)
    const config = { 'cleanup.policy': 'compact', 'max.message.bytes': '11MiB' }
    await writer.admin().createTopic({ topic: 'users', config })
    const producer = writer.producer()
    await producer.send('users', { key: 'large', value: large })
    for (const value of ['personal data', 'redacted'])
      await producer.send('users', { key: 'user', value })
    await writer.admin().alterTopic('users', { 'max.compaction.lag.ms': '1' })
    await writer.close()
    await before.close()
    expect(await isStored(data, 'personal data')).toBe(true)

    const broker = await startBroker({ ...settings, logEraseIntervalMs: 1000 })
    await expect
      .poll(() => isStored(data, 'personal data'), { timeout: 100_000, interval: 250 })
      .toBe(false)
    await broker.close()

    const after = await startBroker(settings)
    const reader = await connect(after.url)
    const values: Buffer[] = []
    for await (const { value } of reader.read('users', {
      as: 'bytes',
      from: 'beginning',
      until: 'end',
    }))
      values.push(Buffer.from(value ?? []))
    await reader.close()
    await after.close()
    expect(values.map(value => value.equals(large) || value.toString())).toEqual([true, 'redacted'])
  })
})
