// Areas: broker/applications/tables

import * as fc from 'fast-check'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { RequestChannel } from '../../../wire/transport/channel.ts'
import { application, denied } from '../../support/broker/core/security/end-users.ts'
import { RawClient } from '../../support/broker/gateway/raw-client.ts'
import {
  connectForTest,
  countRequests,
  errorWith,
  numbers,
  range,
} from '../../support/client/table/setup.ts'
import { useMemoryBroker } from '../memory-broker.ts'

const { broker, client } = useMemoryBroker()

describe('concurrent gets', () => {
  it('share one request for each table, also with those of transactions', async () => {
    const one = await client()
    const [a, b] = [await numbers(one, 'a'), await numbers(one, 'b')]
    await Promise.all(range(32).map(i => a.put(`k${i}`, i)))
    const requests = countRequests()
    const rows = await Promise.all([
      ...range(64).map(i => a.get(`k${i}`)),
      b.get('k0'),
      b.get('k1'),
    ])
    expect(rows.map(row => row?.value)).toEqual([...range(32), ...range(34).map(() => undefined)])
    expect(requests()).toEqual({ lookup: 2 })
    await Promise.all(range(8).map(i => one.transaction(tx => tx.get(a, `k${i}`))))
    expect(requests()['lookup']).toBe(3)
  })

  it('equal a map, with repeated keys, expired rows and more than fits in a response', async () => {
    const one = await client()
    const key = fc.nat(30).map(String)
    const row = fc.record({
      key,
      bytes: fc.constantFrom(0, 10, 2000, 250_000),
      ttlMs: fc.constantFrom(undefined, undefined, 1, 3_600_000),
    })
    let run = 0
    const property = fc.asyncProperty(
      fc.array(row, { maxLength: 30, size: 'max' }),
      fc.array(key, { minLength: 1, maxLength: 60, size: 'max' }),
      async (rows, keys) => {
        const name = `t${run++}`
        await one.admin().createTable(name)
        const table = one.table(name)
        const model = new Map<string, unknown>()
        for (const { key, bytes, ttlMs } of rows) {
          const value = key.padEnd(bytes, '.')
          const { revision } = await table.put(key, value, { ttlMs })
          const expiry = ttlMs && { expiresAt: expect.any(Number) }
          model.set(key, ttlMs === 1 ? undefined : { key, value, revision, ...expiry })
        }
        const written = Date.now()
        await vi.waitUntil(() => Date.now() > written + 2, { interval: 1 })
        const found = await Promise.all(keys.map(each => table.get(each)))
        expect(found).toEqual(keys.map(each => model.get(each)))
      },
    )
    await fc.assert(property, { numRuns: 20 })
  })

  it('fail alone if their key is denied, their table is missing, or they are aborted', async () => {
    const app = await application()
    const rows = await numbers(await connectForTest(app.broker.url, { token: app.key }), 'rows')
    await Promise.all(['ann/1', 'ann/2', 'bob/1'].map((key, i) => rows.put(key, i)))
    const token = await app.mint('ann', [
      { resource: 'row', pattern: 'prefixed', name: 'rows/ann/', operations: ['read'] },
      { resource: 'row', pattern: 'prefixed', name: 'missing/', operations: ['read'] },
    ])
    const ann = await connectForTest(app.broker.url, { token })
    const [table, abort] = [ann.table('rows'), new AbortController()]
    const results = Promise.allSettled([
      table.get('ann/1', { signal: abort.signal }),
      table.get('ann/1'),
      table.get('bob/1'),
      ann.table('missing').get('k'),
      table.get('ann/2'),
    ])
    abort.abort('enough')
    expect(await results).toMatchObject([
      { reason: 'enough' },
      { value: { value: '0' } },
      { reason: denied },
      { reason: errorWith('UNKNOWN_TOPIC') },
      { value: { value: '1' } },
    ])
  })

  it('work with a broker that ignores `keys` and `packed`, as 0.24.0 does', async () => {
    const table = await numbers(await client())
    await Promise.all([table.put('a', 1), table.put('c', 3, { ttlMs: 60_000 })])
    const request = Reflect.get(RequestChannel.prototype, 'request')
    const spy = vi.spyOn(RequestChannel.prototype, 'request')
    onTestFinished(() => spy.mockRestore())
    spy.mockImplementation(function (this: RequestChannel, op, given = {}, options) {
      const { keys: _keys, packed: _packed, ...fields } = given
      return request.call(this, op, fields, options)
    })
    expect(await Promise.all(['a', 'b', 'c'].map(key => table.get(key)))).toEqual([
      { key: 'a', value: 1, revision: 0 },
      undefined,
      { key: 'c', value: 3, revision: 1, expiresAt: expect.any(Number) },
    ])
  })

  it('return bytes that share no memory with the response or with each other', async () => {
    const one = await client()
    await (await numbers(one)).put('k', 1)
    const table = one.table('t', { as: 'bytes' })
    const key = new TextEncoder().encode('k')
    for (const row of await Promise.all([table.get(key), table.get(key)]))
      expect([row?.key.buffer.byteLength, row?.value.buffer.byteLength]).toEqual([1, 1])
  })
})

describe('lookup with keys', () => {
  it('returns the rows that exist in the order of the keys, and rejects a bad list', async () => {
    const table = await numbers(await client())
    await Promise.all([table.put('a', 1), table.put('b', 2)])
    const raw = await RawClient.connect(broker().url)
    onTestFinished(() => raw.close())
    const { rows } = await raw.call('lookup', { table: 't', keys: ['b', 'x', 'a', 'b'] })
    expect(rows).toMatchObject([{ revision: 1 }, { revision: 0 }, { revision: 1 }])
    for (const [fields, code] of [
      [{ keys: [] }, 'INVALID_REQUEST'],
      [{ keys: [1] }, 'INVALID_REQUEST'],
      [{ keys: ['a', ''] }, 'INVALID_REQUEST'],
      [{ keys: ['a'], prefix: 'a' }, 'INVALID_REQUEST'],
      [{ keys: range(1001).map(String) }, 'LIMIT_EXCEEDED'],
    ] as const)
      await expect(raw.call('lookup', { table: 't', ...fields })).rejects.toMatchObject({ code })
  })
})
