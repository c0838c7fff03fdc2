// What keeps an unfinished restore or import. topic-roles.long.test.ts checks that an abandoned one is dropped.

import { expect, it, onTestFinished } from 'vitest'
import { whileRenewing } from '../../../../broker/cli/base/renew-restores.ts'
import { startBroker } from '../../../../broker/index.ts'
import { openConnection } from '../../../../client/connection/open-connection.ts'
import { importRequest } from '../../../support/broker/core/snapshot/imports.ts'
import { until } from '../../../support/until.ts'

async function start(logEraseIntervalMs: number, names: readonly string[]) {
  const running = await startBroker({ loglet: 'memory', port: 0, logEraseIntervalMs })
  const connection = await openConnection(running.url, {})
  onTestFinished(() => connection.close().then(() => running.close()))
  for (const name of names) await connection.call('importTopic', importRequest(name, [[0, 0]]))
  const hidden = (): readonly string[] => [...running.broker.hiddenTopics()].map(({ name }) => name)
  return { broker: running.broker, connection, hidden }
}

it('keeps an idle import whose client renews it, and drops a later one without a client', async () => {
  const { connection, hidden } = await start(10_000, ['followed', 'abandoned'])
  await whileRenewing(
    connection,
    () => ['followed'],
    () => until(() => !hidden().includes('abandoned')),
  )
  expect(hidden()).toEqual(['followed'])
})

it('warns once of a renewal that is rejected, and not of one without topics', async () => {
  const { connection } = await start(10_000, [])
  const warnings: string[] = []
  let rounds = 0
  const restores = (): readonly string[] => {
    rounds++
    return ['not-created-yet', '']
  }
  const work = () => until(() => rounds > 2)
  await whileRenewing(connection, restores, work, warning => warnings.push(warning))
  expect(warnings).toEqual([expect.stringMatching(/^could not renew the restore.*restore/)])
})

it('does not apply the drop of a restore whose client has returned', async () => {
  const { broker, hidden } = await start(-1, ['resumed'])
  await broker.propose({ type: 'dropRestore', restore: 'resumed', idleMs: 3_600_000 })
  expect(hidden()).toEqual(['resumed'])
  await broker.propose({ type: 'dropRestore', restore: 'resumed', idleMs: 0 })
  expect(hidden()).toEqual([])
})
