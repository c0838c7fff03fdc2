// A mirror needs feature level 28; for rolling-upgrade.ts.

import { expect } from 'vitest'
import { withClient } from '../../support/broker/cluster/storage-brokers.ts'

/** Its address is invalid, so nothing is contacted. */
const start = (url: string) => withClient({ url }, client => client.admin().mirrorLog('s3://X'))

export const mirrors = {
  async expectClosed([upgraded = '']: readonly string[]): Promise<void> {
    await expect(start(upgraded)).rejects.toMatchObject({ code: 'UNSUPPORTED_VERSION' })
  },

  async expectOpen([url = '']: readonly string[]): Promise<void> {
    await expect(start(url)).rejects.toMatchObject({ code: 'INVALID_SPEC' })
  },
}
