// The lines that clients and monitoring tools parse: kazoo reads the version from `envi`, exporters read `mntr`.

import { expect, it, onTestFinished, vi } from 'vitest'
import { Proposer } from '../../../../broker/core/engine/proposer.ts'
import { fourLetterCommand } from '../../../support/broker/applications/zookeeper/client.ts'
import {
  addWatchModes,
  createModes,
  op,
} from '../../../support/broker/applications/zookeeper/requests.ts'
import { startZooKeeperBroker } from './start.ts'

it('responds to four-letter commands in the format of ZooKeeper, and closes the connection', async () => {
  const { port, connect } = await startZooKeeperBroker()
  const run = (command: string): Promise<string> => fourLetterCommand({ port }, command)
  const client = await connect()
  await client.call(op.create('/a', '', { mode: createModes.ephemeral }))
  await client.call(op.addWatch('/a', addWatchModes.recursive))

  expect(await run('ruok')).toBe('imok')
  // As from `echo ruok | nc`.
  expect(await run('ruok\n')).toBe('imok')
  expect(await run('isro')).toBe('rw')
  expect(await run('envi')).toMatch(/^Environment:\n(.*\n)*zookeeper\.version=3\.9\.\d+/)
  for (const text of [await run('srvr'), await run('stat')]) {
    expect(text).toMatch(/^Zookeeper version: 3\.9\.\d+/)
    expect(text).toMatch(/^Mode: (standalone|leader|follower)$/m)
    expect(text).toMatch(/^Connections: \d+$/m)
    expect(text).toContain(`\nZxid: 0x${client.lastZxid.toString(16)}\n`)
  }
  expect(await run('stat')).toMatch(/^Clients:\n \/127\.0\.0\.1:\d+/m)

  const monitor = async (): Promise<Record<string, string>> =>
    Object.fromEntries(
      (await run('mntr')).split('\n').map(line => line.split('\t') as [string, string]),
    )
  const before = await monitor()
  expect(before).toMatchObject({ zk_ephemerals_count: '1', zk_watch_count: '1' })
  expect(before['zk_server_state']).toMatch(/^(standalone|leader|follower)$/)
  await client.call(op.create('/b'))
  const nodes = Number(before['zk_znode_count']) + 1
  expect(await monitor()).toMatchObject({ zk_znode_count: `${nodes}` })
  expect(await run('srvr')).toContain(`\nNode count: ${nodes}\n`)
})

it('closes a connection that sends another protocol', async () => {
  const { port } = await startZooKeeperBroker()
  expect(await fourLetterCommand({ port }, 'GET / HTTP/1.1\r\n\r\n')).not.toContain('HTTP')
  expect(await fourLetterCommand({ port }, 'ruok')).toBe('imok')
})

it('does not report rw while writes hang', async () => {
  const { port } = await startZooKeeperBroker()
  const stalled = vi.spyOn(Proposer.prototype, 'stalledMs', 'get').mockReturnValue(60_000)
  onTestFinished(() => stalled.mockRestore())
  expect(await fourLetterCommand({ port }, 'isro')).toBe('null')
  expect(await fourLetterCommand({ port }, 'mntr')).toContain('zk_version')
})
