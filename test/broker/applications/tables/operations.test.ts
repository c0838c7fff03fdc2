// createTable, listTables, lookup and commit on the wire (protocol.md 14).

import { describe, expect, it, onTestFinished, vi } from 'vitest'
import type { StartBrokerOptions } from '../../../../broker/index.ts'
import { tableLimits } from '../../../../wire/tables.ts'
import {
  type Frame,
  pack,
  RawClient,
  rawBatch,
} from '../../../support/broker/gateway/raw-client.ts'
import { useFileBroker } from '../../file-broker.ts'

const files = useFileBroker({ loglet: 'memory', drainMs: 100 })
const { rowKeyBytesMax, rowValueBytesMax, commitWritesMax, commitTablesMax } = tableLimits

async function start(options: Partial<StartBrokerOptions> = {}): Promise<RawClient> {
  await files.start(options)
  const raw = await RawClient.connect(files.broker().url)
  onTestFinished(() => raw.ws.terminate())
  await raw.call('createTable', { table: 't', ifNotExists: true })
  return raw
}

/** Background tasks also write to the log. @returns the number of commits proposed since this call */
function countCommits(): () => number {
  const { mock } = vi.spyOn(files.broker().broker, 'propose')
  return () => mock.calls.filter(([{ type }]) => type === 'publish').length
}

const writing = (...writes: readonly Frame[]): Frame => ({ tables: [{ table: 't', writes }] })
const rowsOf = (page: Frame): Frame[] => page['rows'] as Frame[]
const keysOf = (page: Frame): string[] => rowsOf(page).map(row => String(row['key']))
const times = <T>(length: number, make: (i: number) => T): T[] =>
  Array.from({ length }, (_, i) => make(i))

it('tables are created and listed, and never confused with topics', async () => {
  const raw = await start()
  await raw.call('createTopic', { topic: 'plain' })
  await raw.call('commit', writing({ key: 'ab', value: 'cde' }))
  expect(await raw.call('createTable', { table: 't', ifNotExists: true })).toMatchObject({
    table: 't',
    topicId: 1,
    created: false,
  })
  const codeOf = async (op: string, fields: Frame): Promise<string> =>
    (await raw.errorOf(op, fields)).code
  expect(await codeOf('createTable', { table: 't' })).toBe('TOPIC_EXISTS')
  expect(await codeOf('createTable', { table: 'u', config: { 'cleanup.policy': 'delete' } })).toBe(
    'INVALID_CONFIG',
  )
  for (const ifNotExists of [false, true])
    expect(await codeOf('createTable', { table: 'plain', ifNotExists })).toBe('NOT_A_TABLE')
  for (const [table, code] of [
    ['plain', 'NOT_A_TABLE'],
    ['missing', 'UNKNOWN_TOPIC'],
    ['a/b', 'INVALID_TOPIC_NAME'],
  ]) {
    expect(await codeOf('lookup', { table })).toBe(code)
    expect(
      await codeOf('commit', { tables: [{ table, writes: [{ key: 'k', value: 'v' }] }] }),
    ).toBe(code)
  }
  expect((await raw.call('listTables'))['tables']).toEqual([
    { table: 't', topicId: 1, rows: 1, bytes: 5 },
  ])
})

describe('lookup', () => {
  it('intersects a prefix with a range, in both directions', async () => {
    const raw = await start()
    await raw.call(
      'commit',
      writing(...['a', 'b/1', 'b/2', 'b/3', 'c'].map(key => ({ key, value: '' }))),
    )
    const find = async (fields: Frame): Promise<string> => {
      const page = await raw.call('lookup', { table: 't', ...fields })
      return keysOf(page).join(' ') + (page['more'] === true ? ' …' : '')
    }
    expect(await find({})).toBe('a b/1 b/2 b/3 c')
    expect(await find({ prefix: 'b/', from: 'a', to: 'z' })).toBe('b/1 b/2 b/3')
    expect(await find({ prefix: 'b/', from: 'b/2', to: 'b/3' })).toBe('b/2')
    expect(await find({ prefix: 'b/', from: 'c' })).toBe('')
    expect(await find({ prefix: 'b/', reverse: true, limit: 2 })).toBe('b/3 b/2 …')
    expect(await find({ prefix: 'b/', limit: 3 })).toBe('b/1 b/2 b/3')
    expect(await raw.call('lookup', { table: 't', key: 'c' })).toMatchObject({
      topicId: 1,
      end: 5,
      rows: [{ revision: 4, value: Buffer.alloc(0) }],
    })
  })

  it('ends a page at 1 MiB, and serves more pages at once than fit in the send buffer', async () => {
    const raw = await start()
    for (let i = 0; i < 5; i++)
      await raw.call('commit', writing({ key: `k${i}`, value: Buffer.alloc(rowValueBytesMax) }))
    const pages = await Promise.all(
      raw.inOneWrite(() => times(24, () => raw.call('lookup', { table: 't' }))),
    )
    expect(pages.map(page => [keysOf(page), page['more']])).toEqual(
      times(24, () => [['k0', 'k1', 'k2'], true]),
    )
  })
})

describe('commit', () => {
  it('writes tables, topics and offsets together or not at all', async () => {
    const raw = await start()
    await raw.call('createTable', { table: 'u' })
    await raw.call('createTopic', { topic: 'out' })
    const request = (offset: number): Frame => ({
      tables: [
        { table: 't', writes: [{ key: 'a', value: '1' }, { key: 'b' }] },
        {
          table: 'u',
          checks: [
            { key: 'x', revision: null },
            { from: '', count: 0, newest: null },
          ],
        },
        { table: 'u', writes: [{ key: 'a', value: '2' }] },
        { table: 't', writes: [{ key: 'c', value: '3' }] },
      ],
      batches: [{ topic: 'out', partition: 0, batch: rawBatch([{ value: 'v' }]) }],
      commit: { group: 'g', offsets: [{ topic: 'out', partition: 0, offset }] },
    })
    expect(await raw.call('commit', request(0))).toMatchObject({
      revisions: [0, null, 0, 2],
      topicIds: [1, 2, 2, 1],
      offsets: [{ topic: 'out', partition: 0, offset: 0 }],
    })
    expect(await raw.errorOf('commit', request(1))).toMatchObject({
      code: 'CONFLICT',
      table: 'u',
      check: 1,
    })
    expect(await raw.call('lookup', { table: 't' })).toMatchObject({ end: 3 })
    expect(await raw.call('listOffsets', { topic: 'out', at: 'end' })).toMatchObject({
      offsets: [{ offset: 1 }],
    })
    expect(await raw.call('fetchOffsets', { group: 'g' })).toMatchObject({
      offsets: [{ offset: 0 }],
    })
  })

  it('takes effect once on a lane, which a commit without writes does not interrupt', async () => {
    const raw = await start()
    const { producerId: id } = await raw.call('initProducer')
    const checks = [{ key: 'k', revision: null }]
    const send = (sequence: number, writes: readonly Frame[]): Promise<Frame> =>
      raw.request('commit', {
        tables: [{ table: 't', checks, writes }],
        producer: { id, epoch: 0, sequence },
      })
    const put = [{ key: 'k', value: 'v' }]
    expect(
      await Promise.all([send(0, []), send(1, put), send(1, put), send(2, put)]),
    ).toMatchObject([
      { revisions: [null] },
      { revisions: [0] },
      { revisions: [0] },
      { error: { code: 'CONFLICT', decided: true } },
    ])
  })

  it('has an unknown outcome if it is retried after its table was recreated', async () => {
    const raw = await start()
    const { producerId: id } = await raw.call('initProducer')
    const request = {
      ...writing({ key: 'k', value: 'v' }),
      producer: { id, epoch: 0, sequence: 0 },
    }
    await raw.call('commit', request)
    await raw.call('deleteTopic', { topic: 't' })
    await raw.call('createTable', { table: 't' })
    expect(await raw.errorOf('commit', request)).toMatchObject({
      code: 'OUTCOME_UNKNOWN',
      decided: true,
    })
  })

  it('is not logged if it only checks', async () => {
    const raw = await start()
    const commits = countCommits()
    const checking = (revision: number | null): Frame => ({
      tables: [{ table: 't', checks: [{ key: 'k', revision }] }],
    })
    expect(await raw.call('commit', checking(null))).toMatchObject({
      revisions: [null],
      offsets: [],
    })
    expect(await raw.errorOf('commit', checking(0))).toMatchObject({ code: 'CONFLICT', check: 0 })
    expect(commits()).toBe(0)
  })

  it('does not mistake the revisions of a recreated table for those that were read', async () => {
    const raw = await start()
    await raw.call('deleteTopic', { topic: 't' })
    await raw.call('createTable', { table: 't' })
    await raw.call('commit', writing({ key: 'k', value: 'new' }))
    const old = { table: 't', topicId: 1, writes: [{ key: 'k' }] }
    const errors = [
      await raw.errorOf('commit', { tables: [{ ...old, checks: [{ key: 'k', revision: 0 }] }] }),
      await raw.errorOf('commit', { tables: [old] }),
      await raw.errorOf('lookup', old),
    ]
    expect(errors.map(({ code }) => code)).toEqual(['CONFLICT', 'UNKNOWN_TOPIC', 'UNKNOWN_TOPIC'])
  })

  it('keeps the bytes of a key that is sent as a string but is not UTF-8', async () => {
    const raw = await start()
    const frame = Buffer.from(
      pack({ op: 'commit', id: 99, ...writing({ key: '<?>', value: 'v' }) }),
    )
    raw.sendBytes(frame.fill(0xff, frame.indexOf('?'), frame.indexOf('?') + 1))
    await raw.untilPushed(pushes => pushes.length > 0)
    expect(rowsOf(await raw.call('lookup', { table: 't' }))).toMatchObject([
      { key: Buffer.from('<\xff>', 'latin1') },
    ])
  })
})

it('input beyond a limit is rejected by its name, and nothing is logged', async () => {
  const raw = await start()
  await raw.call('createTable', { table: 'small', config: { 'max.message.bytes': 200 } })
  const commits = countCommits()
  const put = { key: 'k', value: 'v' }
  const long = 'x'.repeat(rowKeyBytesMax + 1)
  const checking = (check: Frame): Frame => ({
    tables: [{ table: 't', checks: [check], writes: [put] }],
  })
  const cases: readonly (readonly [string, Frame, string])[] = [
    ['lookup', { key: long }, 'rowKeyBytesMax'],
    ['lookup', { prefix: long.repeat(2) }, 'rowKeyBytesMax'],
    ['lookup', { key: '' }, 'cannot be empty'],
    ['lookup', { key: 'k', prefix: '' }, 'cannot be combined'],
    ['lookup', { limit: 1001 }, 'pageRowsMax'],
    ['lookup', { from: 7 }, 'text or binary'],
    ['commit', writing(put, { key: long }), 'rowKeyBytesMax'],
    ['commit', writing({ key: '' }), 'cannot be empty'],
    [
      'commit',
      writing({ key: 'k', value: Buffer.alloc(rowValueBytesMax + 1) }),
      'rowValueBytesMax',
    ],
    [
      'commit',
      writing(...times(4, () => ({ key: 'k', value: Buffer.alloc(rowValueBytesMax) }))),
      'tableBatchBytesMax',
    ],
    ['commit', writing(...times(commitWritesMax + 1, () => put)), 'commitWritesMax'],
    [
      'commit',
      { tables: times(commitTablesMax + 1, () => ({ table: 't', writes: [put] })) },
      'commitTablesMax',
    ],
    [
      'commit',
      { tables: [{ table: 'small', writes: [{ key: 'k', value: long }] }] },
      'max.message.bytes',
    ],
    ['commit', checking({ key: long }), 'rowKeyBytesMax'],
    ['commit', checking({ from: '', count: 1001 }), 'commitCheckedRowsMax'],
    ['commit', writing({ ...put, ttlMs: 0 }), 'ttlMsMax'],
    ['commit', writing({ ...put, ttlMs: 2 ** 52 }), 'ttlMsMax'],
    ['commit', writing({ ...put, ttlMs: 1, lease: 'x' }), 'either a TTL or a lease'],
    ['commit', writing({ key: 'k', ttlMs: 1 }), 'a delete cannot expire'],
    ['commit', writing({ ...put, lease: long }), 'grantLease'],
    ['commit', writing(), 'checks or writes'],
    ['commit', { ...writing(put), records: [] }, 'records is not supported'],
  ]
  for (const [op, fields, reason] of cases)
    expect((await raw.errorOf(op, { table: 't', ...fields })).message).toContain(reason)
  expect(commits()).toBe(0)
})

it('full tables accept only writes that add no bytes', async () => {
  const raw = await start({ tablesBytesMax: 2 * (32 + 100) })
  const put = (key: string, bytes = 99): Frame => ({ key, value: Buffer.alloc(bytes) })
  await raw.call('commit', writing(put('a'), put('b')))
  for (const writes of [
    [put('c', 0)],
    [put('a', 100)],
    [{ key: 'a' }, { key: 'a' }, put('c', 100)],
  ]) {
    const { code, message } = await raw.errorOf('commit', writing(...writes))
    expect(`${code} ${message}`).toMatch(/^LIMIT_EXCEEDED .*tablesBytesMax/)
  }
  await raw.call('commit', writing(put('a')))
  await raw.call('commit', writing({ key: 'a' }, put('c')))
  await raw.call('deleteTopic', { topic: 't' })
  await raw.call('createTable', { table: 't' })
  await raw.call('commit', writing(put('d'), put('e')))
  expect(keysOf(await raw.call('lookup', { table: 't' }))).toEqual(['d', 'e'])
})

it('the largest row survives a restart, and can be deleted above a lowered size limit', async () => {
  const row = { key: Buffer.alloc(rowKeyBytesMax, 0xff), value: Buffer.alloc(rowValueBytesMax, 1) }
  await (await start({ loglet: 'file' })).call('commit', writing({ ...row, ttlMs: 86_400_000 }))
  await files.stop()
  const raw = await start({ loglet: 'file', tablesBytesMax: 1 })
  const [found] = rowsOf(await raw.call('lookup', { table: 't', prefix: row.key }))
  expect(row.value.equals(found?.['value'] as Buffer)).toBe(true)
  expect(await raw.call('commit', writing({ key: row.key }))).toMatchObject({ revisions: [1] })
})

it('admission control sheds a commit that writes, but not one that only checks', async () => {
  const raw = await start({ memoryBudgetBytes: 256 * 1024, fetchBytesMax: 1024 })
  const checks = times(220, () => ({ key: Buffer.alloc(rowKeyBytesMax), revision: null }))
  const writes = [{ key: 'k', value: 'v' }]
  const shed = await raw.errorOf('commit', {
    tables: [{ table: 't', checks, writes }],
    batches: [],
  })
  expect(shed).toMatchObject({ code: 'THROTTLED', retriable: true })
  expect(await raw.call('commit', { tables: [{ table: 't', checks }] })).toMatchObject({
    revisions: [null],
  })
})
