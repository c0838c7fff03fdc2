import { expect, it, vi } from 'vitest'
import { TrackedStore } from '../../../../broker/core/state/checkpoints/tracked-store.ts'
import { tableLimits } from '../../../../wire/tables.ts'
import { RawClient } from '../../../support/broker/gateway/raw-client.ts'
import { startWorld } from './watch-helpers.ts'

it('a stalled store throttles commits, but not reads or renewals, and loses no row', async () => {
  const { broker, client, table } = await startWorld({ drainMs: 100 })
  const { id: lease } = await client.lease({ ttlMs: 3_600_000 })
  let resume = (): void => {}
  const stall = new Promise<void>(resolve => {
    resume = resolve
  })
  const commit = vi.spyOn(TrackedStore.prototype, 'commit')
  commit.mockImplementation(async function (this: TrackedStore, ops) {
    await stall
    commit.mockRestore()
    return this.commit(ops)
  })
  const raw = await RawClient.connect(broker.url)
  const value = Buffer.alloc(tableLimits.rowValueBytesMax)
  let rows = 0
  try {
    for (; rows < 300; rows++) {
      const tables = [{ table: 't', writes: [{ key: `${rows}`, value }] }]
      if ('error' in (await raw.request('commit', { tables }))) break
    }
    expect(
      await raw.errorOf('commit', { tables: [{ table: 't', writes: [{ key: 'k', value }] }] }),
    ).toMatchObject({ code: 'THROTTLED', message: expect.stringContaining('state store') })
    expect(await table.get('0')).toMatchObject({ revision: 0 })
    await raw.call('renewLease', { lease })
  } finally {
    resume()
  }
  expect(await table.put('last', '')).toEqual({ revision: rows })
  expect(await client.admin().listTables()).toMatchObject([{ rows: rows + 1 }])
  await raw.close()
})
