// What feature level 19 adds, for rolling-upgrade.long.test.ts.

import { expect } from 'vitest'
import { sqlColumnsKey } from '../../../wire/sql.ts'
import { connected } from '../../support/broker/core/snapshot/dump.ts'

const config = { [sqlColumnsKey]: 'sku text primary key, n int' }
const call = (url = '', op: string, fields: object): Promise<unknown> =>
  connected(url, connection => connection.call(op, { ...fields }))
const commitAt = (url: string | undefined, offset: number): Promise<unknown> =>
  call(url, 'commit', {
    tables: [{ table: 'scanned', writes: [{ key: 'k', value: 'v' }] }],
    expect: [{ topic: 'scanned', partition: 0, offset }],
  })

export const declaredColumns = {
  async expectClosed([upgraded, , old]: readonly string[]): Promise<void> {
    await call(upgraded, 'createTable', { table: 'scanned' })
    for (const [op, fields] of [
      ['createTable', { table: 'declared', config }],
      ['alterTopic', { topic: 'scanned', config }],
    ] as const) {
      await expect(call(upgraded, op, fields)).rejects.toMatchObject({
        code: 'UNSUPPORTED_VERSION',
      })
      await expect(call(old, op, fields)).rejects.toMatchObject({ code: 'INVALID_CONFIG' })
    }
    // `expect` needs no level: an old node applies it, and rejects rather than ignores it in a request.
    await commitAt(upgraded, 0)
    await expect(commitAt(upgraded, 0)).rejects.toMatchObject({ code: 'OFFSET_CONFLICT' })
    await expect(commitAt(old, 1)).rejects.toMatchObject({ details: { field: 'expect' } })
    expect(await call(old, 'lookup', { table: 'scanned' })).toMatchObject({ end: 1 })
  },
  async expectOpen(urls: readonly string[]): Promise<void> {
    await expect
      .poll(() => call(urls[0], 'createTable', { table: 'declared', config }), { timeout: 60_000 })
      .toMatchObject({ created: true })
    for (const url of urls)
      expect(await call(url, 'describeTopic', { topic: 'declared' })).toMatchObject({ config })
  },
}
