// Filters need no feature level, but an older broker would ignore one; for rolling-upgrade.ts.

import { expect } from 'vitest'
import { withClient } from '../../support/broker/cluster/storage-brokers.ts'

const topic = 'filtered'

function readAnn(url: string): Promise<unknown[]> {
  return withClient({ url }, async client => {
    const keys: unknown[] = []
    for await (const { key } of client.read(topic, { from: 0, until: 'end', key: 'ann' }))
      keys.push(key)
    return keys
  })
}

export const filteredReads = {
  start: ([url = '']: readonly string[]): Promise<void> =>
    withClient({ url }, async client => {
      for (const key of ['bob', 'ann']) await client.producer().send(topic, { key, value: 1 })
    }),

  async expectClosed([upgraded = '', , old = '']: readonly string[]): Promise<void> {
    expect(await readAnn(upgraded)).toEqual(['ann'])
    await expect(readAnn(old)).rejects.toMatchObject({ code: 'UNSUPPORTED_VERSION' })
    const page = await fetch(`${old.replace('ws', 'http')}/topics/${topic}/records?key=ann`)
    expect(page.status).toBe(400)
  },

  async expectOpen(urls: readonly string[]): Promise<void> {
    for (const url of urls) expect(await readAnn(url)).toEqual(['ann'])
  },
}

const enableIndex = (url = ''): Promise<unknown> =>
  withClient({ url }, client => client.admin().alterTopic(topic, { 'logloom.key.index': 'true' }))

/** An older node could not restore a snapshot with the setting. */
export const keyIndex = {
  start: filteredReads.start,

  async expectClosed([upgraded, , old]: readonly string[]): Promise<void> {
    await expect(enableIndex(upgraded)).rejects.toMatchObject({ code: 'UNSUPPORTED_VERSION' })
    await expect(enableIndex(old)).rejects.toMatchObject({ code: 'INVALID_CONFIG' })
  },

  async expectOpen(urls: readonly string[]): Promise<void> {
    await expect.poll(() => enableIndex(urls[0]), { timeout: 60_000 }).toBeDefined()
    await filteredReads.expectOpen(urls)
  },
}
