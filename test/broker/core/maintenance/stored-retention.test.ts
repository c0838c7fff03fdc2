// A retention that is longer than the default outlives the flag that has set it.

import { join } from 'node:path'
import { expect, it } from 'vitest'
import { createSnapshot } from '../../../../broker/cli/snapshot/snapshot-create.ts'
import { restoreSnapshot } from '../../../../broker/cli/snapshot/snapshot-restore.ts'
import type { StartBrokerOptions } from '../../../../broker/index.ts'
import { connect } from '../../../../client/index.ts'
import { connected } from '../../../support/broker/core/snapshot/dump.ts'
import { type StoredBroker, storedBroker } from '../../../support/broker/data-copies.ts'
import { temporaryDirectory } from '../../../support/test-directory.ts'

const dayMs = 86_400_000

async function retentionOf({ url }: StoredBroker): Promise<string | undefined> {
  await using client = await connect(url)
  await client.admin().createTopic('orders', { ifNotExists: true })
  const { settings = [] } = await client.admin().describeTopic('orders')
  return settings.find(({ name }) => name === 'retention.ms')?.value
}

it('applies to later starts without the setting, until a shorter one is set', async () => {
  const data = temporaryDirectory()
  const starts: readonly (readonly [StartBrokerOptions, logMs: number, offsetsMs: number])[] = [
    [{ logRetentionMs: -1, offsetsRetentionMs: 30 * dayMs }, -1, 30 * dayMs],
    [{}, -1, 30 * dayMs],
    [{ logRetentionMs: dayMs }, dayMs, 30 * dayMs],
    [{ offsetsRetentionMs: 7 * dayMs }, 7 * dayMs, 7 * dayMs],
    [{}, 7 * dayMs, 7 * dayMs],
  ]
  for (const [settings, logRetentionMs, offsetsRetentionMs] of starts) {
    const broker = await storedBroker({ data, loglet: 'file', settings })
    expect(await retentionOf(broker)).toBe(String(logRetentionMs))
    expect(broker.broker.settings).toMatchObject({ logRetentionMs, offsetsRetentionMs })
    await broker.close()
  }
})

it.each([
  [{}, '-1'],
  [{ logRetentionMs: 2 * dayMs }, String(2 * dayMs)],
])('follows a snapshot to a broker with %j', async (settings, expected) => {
  const source = await storedBroker({ settings: { logRetentionMs: -1 } })
  await retentionOf(source)
  const file = join(temporaryDirectory(), 'one.snapshot')
  await connected(source.url, connection => createSnapshot(connection, file))
  const target = await storedBroker({ settings })
  await connected(target.url, connection => restoreSnapshot(connection, file))
  expect(await retentionOf(target)).toBe(expected)
})
