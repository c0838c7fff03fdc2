// An older broker would delete a protected topic, and so diverge; for rolling-upgrade.ts.

import { expect } from 'vitest'
import { deletionProtectionKey } from '../../../wire/deletion-protection.ts'
import { withClient } from '../../support/broker/cluster/storage-brokers.ts'

const topic = 'protected'

const protect = (url = ''): Promise<unknown> =>
  withClient({ url }, client =>
    client.admin().alterTopic(topic, { [deletionProtectionKey]: 'true' }),
  )

export const deletionProtection = {
  async start([url = '']: readonly string[]): Promise<void> {
    await withClient({ url }, client => client.admin().createTopic(topic))
  },

  async expectClosed([upgraded, , old]: readonly string[]): Promise<void> {
    await expect(protect(upgraded)).rejects.toMatchObject({ code: 'UNSUPPORTED_VERSION' })
    await expect(protect(old)).rejects.toMatchObject({ code: 'INVALID_CONFIG' })
  },

  async expectOpen(urls: readonly string[]): Promise<void> {
    await expect.poll(() => protect(urls[0]), { timeout: 60_000 }).toBeDefined()
    for (const url of urls) {
      const deletion = withClient({ url }, client => client.admin().deleteTopic(topic))
      await expect(deletion).rejects.toMatchObject({ code: 'TOPIC_PROTECTED' })
    }
  },
}
