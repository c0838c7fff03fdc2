// What feature level 18 adds to topics, for rolling-upgrade.long.test.ts.

import { expect } from 'vitest'
import { connected } from '../../support/broker/core/snapshot/dump.ts'

const topic = 'large'
const config = { 'max.message.bytes': '10485760', 'message.timestamp.after.max.ms': '60000' }
const call = (url = '', op: string, fields: object): Promise<unknown> =>
  connected(url, connection => connection.call(op, { ...fields }))
const publish = (url: string | undefined, count: number, bytes: number): Promise<unknown> =>
  call(url, 'publish', {
    records: Array.from({ length: count }, () => ({ topic, value: new Uint8Array(bytes) })),
  })
const expectRecord = async (url: string | undefined, from: number): Promise<void> => {
  const request = { topic, partition: 0, from, maxBytes: 1 }
  await expect
    .poll(() => call(url, 'fetch', request), { timeout: 60_000 })
    .toMatchObject({ next: from + 1 })
}

export const largeBatches = {
  async expectClosed([upgraded, , old]: readonly string[]): Promise<void> {
    expect(await call(upgraded, 'createTopic', { topic, partitions: 1, config })).toMatchObject({
      warnings: [expect.stringContaining('until all nodes are upgraded')],
    })
    for (const url of [upgraded, old])
      await expect(publish(url, 1, 1_500_000)).rejects.toMatchObject({ code: 'MESSAGE_TOO_LARGE' })
    // The request may exceed `frameBytesMax` even now, so the old node must apply and serve a large entry.
    await publish(upgraded, 4, 1_000_000)
    await expectRecord(old, 3)
  },
  async expectOpen(urls: readonly string[]): Promise<void> {
    await expect
      .poll(() => call(urls[0], 'alterTopic', { topic, config }), { timeout: 60_000 })
      .not.toHaveProperty('warnings')
    await publish(urls[0], 1, 5_000_000)
    for (const url of urls) await expectRecord(url, 4)
  },
}
