// What a broker keeps in memory for watches. The differential test covers their events.

import { expect, it } from 'vitest'
import { fourLetterCommand } from '../../../support/broker/applications/zookeeper/client.ts'
import { addWatchModes, op } from '../../../support/broker/applications/zookeeper/requests.ts'
import { startZooKeeperBroker } from './start.ts'

it('keeps no watch for a path that is too long to exist', async () => {
  const { connect, port } = await startZooKeeperBroker()
  const client = await connect()
  await client.pipeline([
    op.exists('/'.padEnd(1024, 'a'), true),
    op.exists('/'.padEnd(1025, 'a'), true),
    op.addWatch('/'.padEnd(20_000, 'a'), addWatchModes.recursive),
  ])
  expect(await fourLetterCommand({ port }, 'mntr')).toContain('zk_watch_count\t1\n')
})
