// A read-only broker serves a bucket as of a past moment.

import { join } from 'node:path'
import { expect, it } from 'vitest'
import { withConnection } from '../../../broker/cli/base/broker-client.ts'
import { createSnapshot } from '../../../broker/cli/snapshot/snapshot-create.ts'
import { type RunningBroker, startBroker } from '../../../broker/index.ts'
import { formatIsoSeconds } from '../../../wire/text/iso-time.ts'
import {
  readAll,
  send,
  storageBrokers,
  withClient,
} from '../../support/broker/cluster/storage-brokers.ts'
import {
  deleteAndTrim,
  deleteTopic,
  mirrorWindowOf,
  withMirrorWindow,
} from '../../support/broker/start/mirror-history.ts'
import { until } from '../../support/until.ts'

const readOnly = true

function readRow(broker: RunningBroker): Promise<unknown> {
  return withClient(broker, async client => (await client.table('offers').get('a'))?.value)
}

it('serves a mirror without its primary, with the rows that had not expired then', async () => {
  const { primary, root, start } = await withMirrorWindow()
  await send(primary, 'a')
  await withClient(primary, async client => {
    await client.admin().createTable('offers')
    await client.table('offers').put('a', 'open', { ttlMs: 1000 })
  })
  const position = primary.broker.applied
  await send(primary, 'b')
  await until(async () => (await readRow(primary)) === undefined)
  await withClient(primary, client => client.admin().deleteTopic('offers'))
  const asOf = await deleteAndTrim(primary)
  await primary.close()

  const past = await start({ readOnly, asOf: String(position) })
  expect([await readAll(past), await readRow(past)]).toEqual([['a'], 'open'])
  const { time = 0 } = past.broker.undo.servedMoment ?? {}
  expect(past.broker.health().findings).toMatchObject([
    { text: expect.stringContaining(`position ${position} (${formatIsoSeconds(time)})`) },
  ])
  const path = join(root, 'past.snapshot')
  expect(await withConnection(past.url, each => createSnapshot(each, path, {}))).toMatchObject({
    time,
  })
  const later = withConnection(past.url, each =>
    createSnapshot(each, join(root, 'later.snapshot'), { past: { asOf: { time: time + 1 } } }),
  )
  await expect(later).rejects.toThrow("is after the end of this read-only broker's log")
  expect(await readAll(await start({ readOnly, asOf: `before:${asOf.event}` }))).toEqual(['a', 'b'])

  const latest = await start({ readOnly })
  expect(latest.broker.undo.describe()).toMatchObject({ oldest: mirrorWindowOf(primary)?.oldest })
  const snapshot = await withConnection(latest.url, each =>
    createSnapshot(each, join(root, 'before.snapshot'), { past: { asOf } }),
  )
  expect(snapshot).toMatchObject({ totals: { records: 2 } })
})

it('finds a time in an earlier segment of a log, and rejects what it cannot serve whole', async () => {
  const { spec, start } = await storageBrokers()
  const production = await start()
  const { broker } = production
  await send(production, 'trimmed')
  const trimmed = await deleteTopic(production)
  await broker.trimLog(broker.applied, true)
  await broker.undo.setWindow({ windowMs: 3_600_000 }, { kind: 'setWindow' })
  await send(production, 'a')
  const time = broker.now
  await until(() => Date.now() > time)
  await send(production, 'b')
  await broker.switchLog(`striped:2:${spec()}`)
  await send(production, 'c')
  expect(await readAll(await start({ readOnly, asOf: new Date(time).toISOString() }))).toEqual([
    'a',
  ])
  await expect(start({ readOnly, asOf: `before:${trimmed.event}` })).rejects.toMatchObject({
    code: 'HISTORY_UNAVAILABLE',
    message: expect.stringContaining('the oldest restorable time is'),
  })
  await expect(start({ readOnly, asOf: '+1h' })).rejects.toThrow('is in the future')
})

it("has today's API keys and ACLs", async () => {
  const { secretFile, start } = await storageBrokers()
  const admin = `lla_${'a'.repeat(43)}`
  const secured = {
    authentication: 'required',
    adminTokenFile: await secretFile('admin.token', admin),
  }
  const production = await start(secured)
  const { position, tokens } = await withClient(
    production,
    async client => {
      const create = (principal: string) => client.admin().createToken({ principal })
      const reader = (principal: string) =>
        ({
          principal,
          resource: 'topic',
          name: 't',
          operation: 'read',
        }) as const
      await client.producer().send('t', { value: 'a' })
      const [revoked, demoted] = [await create('User:new'), await create('User:demoted')]
      await client.admin().createAcls([reader('User:demoted')])
      const { applied } = production.broker
      await client.admin().revokeToken(revoked.tokenId)
      await client.admin().deleteAcls({ principal: 'User:demoted' })
      await client.admin().createAcls([reader('User:new')])
      const all = [revoked, demoted, await create('User:new')]
      return { position: applied, tokens: all.map(({ token }) => token) }
    },
    admin,
  )
  const past = await start({ ...secured, readOnly, asOf: String(position) })
  const outcomes = tokens.map(token => readAll(past, token).catch(({ code }) => code))
  expect(await Promise.all(outcomes)).toEqual([
    'AUTHENTICATION_FAILED',
    'AUTHORIZATION_FAILED',
    ['a'],
  ])
})

it.each([
  [{ asOf: '-10m' }, 'asOf needs readOnly'],
  [{ asOf: 'yesterday', readOnly, storage: 's3://logs/log' }, 'asOf=yesterday is not a moment'],
])('rejects the settings %j', async (settings, message) => {
  await expect(startBroker({ port: 0, ...settings })).rejects.toThrow(message)
})
