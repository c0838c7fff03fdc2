import { expect, it } from 'vitest'
import {
  connectFrame,
  exchange,
  requestFrame,
} from '../../../support/broker/applications/zookeeper/client.ts'
import {
  addWatchModes,
  createModes,
  op,
  request,
} from '../../../support/broker/applications/zookeeper/requests.ts'
import { until } from '../../../support/until.ts'
import { startZooKeeperBroker } from './start.ts'

const ephemeral = { mode: createModes.ephemeral }

it('expires silent and disconnected sessions, and keeps those that ping or only read', async () => {
  const { connect } = await startZooKeeperBroker()
  const watcher = await connect()
  await watcher.call(op.addWatch('/', addWatchModes.recursive))
  const open = async (path: string, pings: boolean) => {
    const client = await connect({ timeoutMs: 2000, pings })
    await client.call(op.create(path, '', ephemeral))
    return client
  }
  // Without renewals these two would expire first.
  const [pinging, reading] = [await open('/pinging', true), await open('/reading', false)]
  const [silent, gone] = [await open('/silent', false), await open('/gone', false)]
  await gone.disconnect()
  await until(async () => (await reading.call(op.getChildren('/'))).length <= 3)
  await silent.closed
  expect((await pinging.call(op.getChildren('/'))).sort()).toEqual([
    'pinging',
    'reading',
    'zookeeper',
  ])
  await watcher.call(op.exists('/'))
  expect(watcher.events.slice(4).sort()).toEqual(['NodeDeleted /gone', 'NodeDeleted /silent'])
  for (const { session } of [silent, gone])
    await expect(connect({ session })).rejects.toThrow('SessionExpired')
})

it('resumes a session with its ephemeral nodes, but without its watches and identities', async () => {
  const { connect } = await startZooKeeperBroker()
  const first = await connect()
  await first.call(op.auth('digest', 'ann:secret'))
  await first.call(op.create('/e', '', ephemeral))
  await first.call(op.exists('/e', true))
  await first.disconnect()
  const second = await connect({ session: first.session, lastZxid: first.lastZxid })
  expect([second.session, second.timeoutMs]).toEqual([first.session, first.timeoutMs])
  expect(await second.call(op.setData('/e', ''))).toMatchObject({
    ephemeralOwner: first.session.id,
  })
  expect(await second.call(op.getEphemerals())).toEqual(['/e'])
  expect(await second.call(op.whoAmI())).toEqual([{ scheme: 'ip', user: '127.0.0.1' }])
  expect(second.events).toEqual([])
})

it('closes the old connection of a resumed session, and keeps the session', async () => {
  const { connect } = await startZooKeeperBroker()
  const first = await connect()
  await first.call(op.create('/e', '', ephemeral))
  const second = await connect({ session: first.session })
  for (const late of [op.create('/late'), op.closeSession()])
    expect((await first.send(late)).error).toMatch(/^(ConnectionLoss|SessionMoved)$/)
  await first.closed
  expect((await second.call(op.getChildren('/'))).sort()).toEqual(['e', 'zookeeper'])
})

it('reports a wrong password or an unknown id as an expired session, without disturbing the owner', async () => {
  const { connect } = await startZooKeeperBroker()
  const [owner, other] = [await connect(), await connect()]
  const { id, password } = owner.session
  expect(password).toHaveLength(16)
  for (const session of [
    { id, password: other.session.password },
    { id, password: new Uint8Array(16) },
    { id, password: new Uint8Array(0) },
    { id, password: password.subarray(0, 15) },
    { id: id ^ (1n << 40n), password },
    { id: -1n, password },
  ])
    await expect(connect({ session })).rejects.toThrow('SessionExpired')
  expect(await owner.call(op.create('/a', '', ephemeral))).toBe('/a')
})

it('deletes the ephemeral nodes of a closed session in one change, before the response', async () => {
  const { connect } = await startZooKeeperBroker()
  const [client, other] = [await connect(), await connect()]
  await other.call(op.create('/p'))
  await other.call(op.create('/p/other', '', ephemeral))
  const [, , closed] = await client.pipeline([
    op.create('/e', '', ephemeral),
    op.create('/p/e', '', ephemeral),
    op.closeSession(),
  ])
  expect(closed?.error).toBe('Ok')
  const [root, parent] = [await other.call(op.exists('/')), await other.call(op.getChildren2('/p'))]
  expect(parent).toMatchObject({ children: ['other'], stat: { cversion: 3, pzxid: root.pzxid } })
  await client.closed
  await expect(connect({ session: client.session })).rejects.toThrow('SessionExpired')
})

it('keeps a node that replaced an ephemeral one when the first owner closes its session', async () => {
  const { connect } = await startZooKeeperBroker()
  const [first, second] = [await connect(), await connect()]
  await first.call(op.create('/e', '', ephemeral))
  await second.call(op.multi(op.delete('/e'), op.create('/e', '', ephemeral)))
  await first.close()
  expect(await second.call(op.exists('/e'))).toMatchObject({ ephemeralOwner: second.session.id })
})

it('accepts requests right behind a connect request, also one without the read-only flag', async () => {
  const { port, connect } = await startZooKeeperBroker()
  const short = connectFrame().subarray(0, -1)
  short.writeInt32BE(short.length - 4)
  const requests = [requestFrame(op.create('/a'), 1), requestFrame(op.closeSession(), 2)]
  await exchange({ port }, Buffer.concat([short, ...requests]))
  expect(await (await connect()).send(op.exists('/a'))).toMatchObject({ error: 'Ok' })
})

it('responds to reconfig, TTL nodes, SASL and unknown operations with Unimplemented', async () => {
  const { connect } = await startZooKeeperBroker()
  const none = (): void => {}
  for (const unsupported of [
    request(16, out => out.string('').string('').string('').long(-1n), none),
    request(21, out => [op.create('/t', '', { mode: 5 }).write(out), out.long(1000n)], none),
    request(102, out => out.string(''), none),
    request(999, none, none),
  ])
    expect(await (await connect()).send(unsupported)).toMatchObject({ error: 'Unimplemented' })
})
