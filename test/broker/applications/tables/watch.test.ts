// Watches through the SDK, and through raw frames where a test needs control over credit.

import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { Watcher } from '../../../../broker/applications/tables/watch/watcher.ts'
import { type Frame, RawClient, rawBatch } from '../../../support/broker/gateway/raw-client.ts'
import { metric } from '../../../support/metrics-page.ts'
import { until } from '../../../support/until.ts'
import {
  compactAll,
  eagerCleaner,
  openClient,
  partitionOf,
  startSecuredWorld,
  startWorld,
  tableBehindProxy,
  type World,
  watchAsText,
} from './watch-helpers.ts'

async function rawClient({ broker }: World): Promise<RawClient> {
  const raw = await RawClient.connect(broker.url)
  onTestFinished(() => raw.close())
  return raw
}

const changesOf = (push: Frame): Frame[] => push['changes'] as Frame[]
const keysOf = (pushes: readonly Frame[]): string[] =>
  pushes.flatMap(changesOf).map(({ key }) => String(key))
const offsetOf = (push: Frame | undefined): number =>
  Number(String(push?.['position']).split('-')[2])
const putAll = ({ table }: World, keys: readonly string[], value = ''): Promise<unknown> =>
  Promise.all(keys.map(key => table.put(key, value)))
const numbered = (count: number, prefix = ''): string[] =>
  Array.from({ length: count }, (_, i) => `${prefix}${String(i).padStart(4, '0')}`)

describe('table.watch', () => {
  it('yields the rows of a prefix in byte order, then each transaction as a whole', async () => {
    const world = await startWorld()
    const { client, table } = world
    await putAll(world, ['a/😀', 'a/\uffee', 'a', 'a0', 'b/1'], '1')
    const next = watchAsText(table, { prefix: 'a/' })
    const rows = ['a/\uffee=1', 'a/😀=1']
    expect(await next()).toEqual({ rows, changes: rows, isSnapshot: true })
    await table.put('b/1', '2')
    await table.delete('a/absent')
    await client.transaction(tx => {
      tx.put(table, 'a/', '')
      tx.put(table, 'b/2', '2')
      tx.delete(table, 'a/\uffee')
    })
    expect(await next()).toEqual({
      rows: ['a/=', 'a/😀=1'],
      changes: ['a/=', '-a/\uffee'],
      isSnapshot: false,
    })
  })

  it('watches one key, which need not exist, and reports every change', async () => {
    const { table } = await startWorld()
    const states = table.watch({ key: 'k' })
    expect((await states.next()).value).toMatchObject({ changes: [], isSnapshot: true })
    await table.put('kk', 'other')
    await table.put('k', '1', { ttlMs: 3_600_000 })
    await table.delete('k')
    const changes = []
    for await (const state of states) if (changes.push(...state.changes) === 2) break
    expect(changes).toEqual([
      { type: 'put', key: 'k', value: '1', revision: 1, expiresAt: expect.any(Number) },
      { type: 'delete', key: 'k', revision: 2 },
    ])
  })

  it('resumes after a disconnect without a snapshot', async () => {
    const world = await startWorld()
    const { proxy, remote } = await tableBehindProxy(world)
    const next = watchAsText(remote, { prefix: 'a' })
    await next()
    proxy.cut()
    for (const key of ['az', 'b', 'a', '`']) await world.table.put(key, '1')
    await world.table.delete('a')
    proxy.restore()
    expect(await next()).toEqual({
      rows: ['az=1'],
      changes: ['az=1', 'a=1', '-a'],
      isSnapshot: false,
    })
  })

  it.each([
    ['a whole batch', []],
    ['part of a batch', ['c']],
  ])(
    'yields the difference after compaction has removed a tombstone that was %s',
    async (_, others) => {
      const world = await startWorld(eagerCleaner)
      const { client, table } = world
      await putAll(world, ['a', 'b'], '1')
      const { proxy, remote } = await tableBehindProxy(world)
      const next = watchAsText(remote)
      await next()
      proxy.cut()
      await client.transaction(tx => {
        tx.delete(table, 'a')
        for (const key of others) tx.put(table, key, '1')
      })
      await compactAll(world)
      proxy.restore()
      const added = [...others.map(key => `${key}=1`), '~=']
      expect(await next()).toEqual({
        rows: ['b=1', ...added],
        changes: ['-a', ...added],
        isSnapshot: true,
      })
    },
  )

  it('yields the difference after a forced trim of the log', async () => {
    const world = await startWorld()
    await putAll(world, ['a', 'b'], '1')
    const { proxy, remote } = await tableBehindProxy(world)
    const next = watchAsText(remote, { key: 'a' })
    await next()
    proxy.cut()
    await world.table.delete('a')
    await world.client.admin().trimLog(world.broker.broker.applied, { force: true })
    proxy.restore()
    expect(await next()).toEqual({ rows: [], changes: ['-a'], isSnapshot: true })
  })

  it('agrees with readers about expired rows', async () => {
    const { table } = await startWorld()
    const putExpired = async (key: string): Promise<void> => {
      await table.put(key, '1', { ttlMs: 1 })
      const writtenAt = Date.now()
      await until(() => Date.now() > writtenAt + 2)
    }
    await putExpired('a')
    const states = table.watch()
    expect((await states.next()).value).toMatchObject({ changes: [], isSnapshot: true })
    await putExpired('b')
    expect(await table.get('b')).toBeUndefined()
    const types = []
    for await (const { changes } of states)
      if (types.push(...changes.map(({ type }) => type)) === 2) break
    expect(types).toEqual(['put', 'delete'])
  })

  it('ends when the table is deleted, also if it was recreated during a disconnect', async () => {
    const world = await startWorld()
    const { proxy, remote } = await tableBehindProxy(world)
    const [connected, disconnected] = [watchAsText(world.table), watchAsText(remote)]
    await Promise.all([connected(), disconnected()])
    proxy.cut()
    await world.client.admin().deleteTopic('t')
    await expect(connected()).rejects.toMatchObject({
      code: 'UNKNOWN_TOPIC',
      message: 'table t was deleted',
    })
    await world.client.admin().createTable('t')
    proxy.restore()
    await expect(disconnected()).rejects.toMatchObject({
      code: 'UNKNOWN_TOPIC',
      message: 'table t was deleted and recreated',
    })
  })

  it('unsubscribes on abort and on break, and ends when the client closes', async () => {
    const { client, table } = await startWorld()
    const abort = new AbortController()
    const [aborted, closed] = [watchAsText(table, { signal: abort.signal }), watchAsText(table)]
    await Promise.all([aborted(), closed()])
    for await (const _ of table.watch()) break
    abort.abort(new Error('enough'))
    await until(
      async () => (await client.admin().listConnections()).connections[0]?.subscriptions === 1,
    )
    await expect(aborted()).rejects.toThrow('enough')
    const last = closed()
    await client.close()
    expect(await last).toBeUndefined()
    expect(() => table.watch()).toThrow('the client is closed')
  })

  it('rejects bad options, missing tables and plain topics', async () => {
    const { client, table } = await startWorld()
    await client.admin().createTopic('plain')
    expect(() => table.watch({ key: 'a', prefix: 'a' })).toThrow('key or prefix, not both')
    expect(() => table.watch({ key: undefined as never })).toThrow('key is undefined')
    expect(() => table.watch({ prefix: 'x'.repeat(2000) })).toThrow('rowKeyBytesMax')
    await expect(client.table('none').watch().next()).rejects.toMatchObject({
      code: 'UNKNOWN_TOPIC',
    })
    await expect(client.table('plain').watch().next()).rejects.toMatchObject({
      code: 'NOT_A_TABLE',
    })
  })

  it('shows a row token only its prefix, and ends when the ACL is deleted or the key is revoked', async () => {
    const world = await startSecuredWorld()
    const admin = world.client.admin()
    await putAll(world, ['ann/1', 'bob/1'])
    const acl = { principal: 'User:shop', resource: 'topic', name: 't', operation: 'read' } as const
    await admin.createAcls([acl])
    const key = await admin.createToken({ principal: 'User:shop' })
    const shop = await openClient(world.broker.url, { token: key.token })
    const { token } = await shop.admin().mintToken({
      grants: [{ resource: 'row', pattern: 'prefixed', name: 't/ann/', operations: ['read'] }],
    })
    const table = (await openClient(world.broker.url, { token })).table('t')
    const denied = { code: 'AUTHORIZATION_FAILED' }
    for (const options of [{}, { prefix: 'ann' }, { key: 'bob/1' }])
      await expect(table.watch(options).next()).rejects.toMatchObject(denied)
    const first = watchAsText(table, { prefix: 'ann/' })
    expect((await first())?.rows).toEqual(['ann/1='])
    await admin.deleteAcls({ principal: 'User:shop' })
    await expect(first()).rejects.toMatchObject(denied)

    await admin.createAcls([acl])
    const second = watchAsText(table, { prefix: 'ann/' })
    await second()
    await admin.revokeToken(key.tokenId)
    await expect(second()).rejects.toMatchObject({ code: 'AUTHENTICATION_FAILED' })
  })
})

describe('the watch operation', () => {
  it('gives a position only once the changes since the first page are sent', async () => {
    const world = await startWorld()
    await putAll(world, numbered(1500))
    const raw = await rawClient(world)
    const { sub } = await raw.call('watch', { table: 't', credit: 1 })
    await raw.untilPushed(pushes => pushes.length === 1)
    await world.table.delete('0000')
    await world.table.put('1499', 'new')
    raw.send({ op: 'credit', sub, bytes: 1 << 20 })
    const pushes = await raw.untilPushed(all => all.some(push => 'position' in push))
    expect(pushes.map(push => [push['reset'], changesOf(push).length, offsetOf(push)])).toEqual([
      [true, 1000, Number.NaN],
      [undefined, 500, Number.NaN],
      [undefined, 2, 1502],
    ])
  })

  it('stops at its credit, then catches up from the log without splitting a transaction', async () => {
    const world = await startWorld()
    const raw = await rawClient(world)
    const { sub } = await raw.call('watch', { table: 't', credit: 1 })
    await raw.untilPushed(pushes => pushes.length === 1)
    const value = 'x'.repeat(100_000)
    const ends = [0]
    // Transactions of several batches, both smaller and larger than one read of the log.
    for (const count of [1, 2, 7, 1, 3, 3]) {
      const keys = numbered(count, `${ends.length}/`)
      const batches = keys.map(key => ({
        topic: 't',
        partition: 0,
        batch: rawBatch([{ key, value }]),
      }))
      await raw.call('publish', { batches })
      ends.push(partitionOf(world).next)
    }
    expect(raw.pushes).toHaveLength(1)
    raw.send({ op: 'credit', sub, bytes: 4 << 20 })
    const pushes = await raw.untilPushed(all => offsetOf(all.at(-1)) === ends.at(-1))
    expect(pushes.flatMap(changesOf).map(({ revision }) => revision)).toEqual(
      numbered(17).map(Number),
    )
    // A periodic progress report may repeat a position.
    expect([...new Set(pushes.filter(push => 'position' in push).map(offsetOf))]).toEqual(ends)
    expect(Math.max(...pushes.map(push => changesOf(push).length))).toBe(2)
  })

  it('keeps many watches that catch up together within the send buffer of their connection', async () => {
    const world = await startWorld()
    const raw = await rawClient(world)
    await raw.call('watch', { table: 't', prefix: 'none', credit: 1 })
    const [first] = await raw.untilPushed(pushes => pushes.length === 1)
    await world.table.put('k', 'x'.repeat(250_000))
    // Half of them resume, and half load a snapshot: 25 MB each.
    const requests = numbered(100).flatMap(() => [{ after: first?.['position'] }, {}])
    await raw.inOneWrite(() =>
      Promise.all(requests.map(from => raw.call('watch', { table: 't', credit: 1, ...from }))),
    )
    expect(keysOf(await raw.untilPushed(pushes => pushes.length === 201))).toHaveLength(200)
  })

  it('rejects a position that is malformed or beyond the end', async () => {
    const raw = await rawClient(await startWorld())
    await raw.call('watch', { table: 't', credit: 1 })
    const [first] = await raw.untilPushed(pushes => pushes.length === 1)
    const errorFor = (after: string) => raw.errorOf('watch', { table: 't', credit: 1, after })
    expect(await errorFor('7')).toMatchObject({ code: 'INVALID_REQUEST', field: 'after' })
    const ahead = String(first?.['position']).replace(/0$/, '5')
    expect(await errorFor(ahead)).toMatchObject({ code: 'OFFSET_OUT_OF_RANGE', end: 0, actual: 5 })
  })

  it('hands a write only to its matching watchers among 5,000, as one shared change', async () => {
    const world = await startWorld({ subscriptionsMax: 5000 })
    const raw = await rawClient(world)
    const selectors = [
      ...numbered(2495, 'user/').flatMap(key => [{ key }, { prefix: `${key}/` }]),
      ...numbered(10).map(() => ({ prefix: 'user/00' })),
    ]
    await Promise.all(
      selectors.map(keys => raw.call('watch', { table: 't', credit: 1 << 20, ...keys })),
    )
    await raw.untilPushed(pushes => pushes.length === 5000)
    expect(await raw.errorOf('watch', { table: 't', credit: 1 })).toMatchObject({
      code: 'LIMIT_EXCEEDED',
    })
    expect(await metric(world.broker, 'logloom_table_watchers')).toBe(5000)
    const onChange = vi.spyOn(Watcher.prototype, 'onChange')
    onTestFinished(() => onChange.mockRestore())
    for (const key of ['nobody', 'user/1234', 'user/0007/cart']) await world.table.put(key, '')
    expect(onChange).toHaveBeenCalledTimes(12)
    expect(new Set(onChange.mock.calls.map(([change]) => change)).size).toBe(2)
    const pushes = await raw.untilPushed(all => keysOf(all).length === 12)
    expect(keysOf(pushes)).toEqual(['user/1234', ...numbered(11).fill('user/0007/cart')])
  })
})
