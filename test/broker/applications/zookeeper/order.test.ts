// The order of responses and watch events on one connection, with pipelined requests.

import { expect, it } from 'vitest'
import {
  type Response,
  requestFrame,
} from '../../../support/broker/applications/zookeeper/client.ts'
import {
  addWatchModes,
  createModes,
  op,
  type Stat,
} from '../../../support/broker/applications/zookeeper/requests.ts'
import { range } from '../../../support/client/table/setup.ts'
import { until } from '../../../support/until.ts'
import { startZooKeeperBroker } from './start.ts'

const dataOf = ({ value }: Response): string => String((value as { data: Buffer }).data)

it('a pipelined read sees the writes before it and none after it', async () => {
  const client = await (await startZooKeeperBroker()).connect()
  await client.call(op.create('/a'))
  const responses = await client.pipeline(
    range(100).flatMap(n => [
      op.setData('/a', 'skipped'),
      op.setData('/a', `${n}`),
      op.getData('/a'),
    ]),
  )
  expect(responses.filter((_, i) => i % 3 === 2).map(dataOf)).toEqual(range(100).map(String))
  const zxids = responses.map(({ zxid }) => Number(zxid))
  expect(zxids).toEqual(zxids.toSorted((a, b) => a - b))
})

it('applies pipelined writes in order, also after one that fails', async () => {
  const client = await (await startZooKeeperBroker()).connect()
  await client.call(op.create('/a'))
  const responses = await client.pipeline(
    range(300).flatMap(version => [op.setData('/a', '', version), op.setData('/a', '', version)]),
  )
  expect(responses.map(({ error }) => error)).toEqual(
    range(300).flatMap(() => ['Ok', 'BadVersion']),
  )
  const zxids = responses.flatMap(({ value }) => (value as Stat | undefined)?.mzxid ?? [])
  expect(new Set(zxids).size).toBe(300)
})

it('responds in request order, whether a request is a write, a read, a sync or invalid', async () => {
  const client = await (await startZooKeeperBroker()).connect()
  const responses = await client.pipeline([
    op.create('/a'),
    op.create('invalid'),
    op.sync(),
    op.create('/b', '', { acl: [] }),
    op.exists('/a'),
    op.delete('/a'),
    op.whoAmI(),
    op.exists('/a'),
    op.create('/c'),
    op.closeSession(),
  ])
  expect(responses.map(({ error }) => error).join(' ')).toBe(
    'Ok BadArguments Ok InvalidACL Ok Ok Ok NoNode Ok Ok',
  )
})

it('a new ACL applies to the pipelined writes after it', async () => {
  const client = await (await startZooKeeperBroker()).connect()
  const readOnly = [{ perms: 1, scheme: 'world', id: 'anyone' }]
  const responses = await client.pipeline([
    op.create('/a'),
    op.setAcl('/a', readOnly),
    op.setData('/a', ''),
  ])
  expect(responses.map(({ error }) => error)).toEqual(['Ok', 'Ok', 'NoAuth'])
})

it('an auth request applies to the pipelined requests after it', async () => {
  const { connect } = await startZooKeeperBroker()
  const [owner, other] = [await connect(), await connect()]
  const acl = [{ perms: 31, scheme: 'auth', id: '' }]
  const login = op.auth('digest', 'ann:secret')
  const created = await owner.pipeline([op.create('/a'), login, op.create('/b', '', { acl })])
  expect(created.map(({ error }) => error)).toEqual(['Ok', 'Ok', 'Ok'])
  expect(await other.send(op.getData('/b'))).toMatchObject({ error: 'NoAuth' })
  const read = await other.pipeline([op.setData('/a', ''), login, op.getData('/b')])
  expect(read.map(({ error }) => error)).toEqual(['Ok', 'Ok', 'Ok'])
})

it('sends an event after the response that set its watch, and before any that shows the change', async () => {
  const { connect } = await startZooKeeperBroker()
  const [reader, writer] = [await connect(), await connect()]
  await writer.call(op.create('/a', '0'))
  let written = 0
  const isWriting = (): boolean => written < 200
  await Promise.all([
    (async () => {
      while (isWriting()) await writer.call(op.setData('/a', `${++written}`))
    })(),
    ...range(4).map(async () => {
      while (isWriting()) await reader.call(op.getData('/a', true))
    }),
  ])
  await reader.call(op.getData('/a', true))
  // Each read leaves a watch, so there is exactly one event between two reads that differ, and none otherwise.
  let last: string | undefined
  let events = 0
  for (const one of reader.received)
    if ('event' in one) events++
    else {
      expect(events).toBe(last === undefined || last === dataOf(one) ? 0 : 1)
      last = dataOf(one)
      events = 0
    }
  expect(last).toBe('200')
  expect(reader.events.length).toBeGreaterThan(1)
})

it("sends the event of a session's own pipelined write between the read and the write's response", async () => {
  const client = await (await startZooKeeperBroker()).connect()
  await client.call(op.create('/a'))
  client.received.length = 0
  await client.pipeline(range(50).flatMap(() => [op.getData('/a', true), op.setData('/a', '')]))
  const kinds = client.received.map(one =>
    'event' in one ? 'event' : 'data' in (one.value as object) ? 'read' : 'write',
  )
  expect(kinds).toEqual(range(50).flatMap(() => ['read', 'event', 'write']))
})

it('gives all watchers the events of concurrent writers in the order of the changes', async () => {
  const { connect } = await startZooKeeperBroker()
  const clients = await Promise.all(range(3).map(() => connect()))
  for (const client of clients) await client.call(op.addWatch('/', addWatchModes.recursive))
  const create = op.create('/n', '', { mode: createModes.sequential })
  const responses = await Promise.all(
    clients.map(each => each.pipeline(range(100).map(() => create))),
  )
  const paths = responses.flat().map(({ value }) => value as string)
  expect(new Set(paths).size).toBe(300)
  for (const client of clients) {
    await client.call(op.exists('/'))
    expect(client.events).toEqual(paths.sort().map(path => `NodeCreated ${path}`))
  }
})

it('reads a request that arrives one byte at a time', async () => {
  const { connect } = await startZooKeeperBroker()
  const [client, other] = [await connect({ pings: false }), await connect()]
  for (const byte of requestFrame(op.create('/a', 'slow'))) {
    client.socket.write(Uint8Array.of(byte))
    await other.call(op.ping())
  }
  await until(async () => (await other.send(op.exists('/a'))).error === 'Ok')
  expect(dataOf(await other.send(op.getData('/a')))).toBe('slow')
})
