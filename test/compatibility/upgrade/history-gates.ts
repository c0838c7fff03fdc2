// The rolling upgrade gate for the history window. A deletion must not record an event that an old node would lack.

import { expect } from 'vitest'
import { restorePast } from '../../../broker/cli/undo/restore-past.ts'
import { connected } from '../../support/broker/core/snapshot/dump.ts'

const topic = 'undeleted'

export const history = {
  expectClosed: ([upgraded]: readonly string[]): Promise<void> =>
    connected(upgraded as string, async connection => {
      await connection.call('createTopic', { topic })
      await connection.call('deleteTopic', { topic })
      expect(await connection.call('describeHistory')).toMatchObject({ events: [] })
      for (const [op, fields] of [
        ['setHistory', { windowMs: 3_600_000 }],
        ['openPastSnapshot', { asOf: { position: 1 } }],
      ] as const) {
        await expect(connection.call(op, fields)).rejects.toMatchObject({
          code: 'UNSUPPORTED_VERSION',
        })
      }
    }),
  expectOpen: (urls: readonly string[]): Promise<void> =>
    connected(urls.at(-1) as string, async connection => {
      await expect.poll(() => connection.call('setHistory', { windowMs: 3_600_000 })).toBeDefined()
      await connection.call('createTopic', { topic })
      await connection.call('deleteTopic', { topic })
      const { events } = await connection.call('describeHistory', { topic })
      const asOf = { event: (events as { id: number }[])[0]?.id }
      const flags = { groups: [], rename: {}, replaceOffsets: false, dryRun: false }
      expect(await restorePast(connection, { ...flags, topics: [topic], asOf })).toMatchObject({
        outcome: 'restored',
      })
    }),
}
