// Corrections of log time need feature level 24; for rolling-upgrade.ts.

import { expect } from 'vitest'
import { withClient } from '../../support/broker/cluster/storage-brokers.ts'

const confirm = (url: string) =>
  withClient({ url }, client => client.admin().confirmTime(Date.now()))

export const confirmedTime = {
  async expectClosed([upgraded = '']: readonly string[]): Promise<void> {
    await expect(confirm(upgraded)).rejects.toMatchObject({ code: 'UNSUPPORTED_VERSION' })
  },

  async expectOpen([url = '']: readonly string[]): Promise<void> {
    const before = Date.now()
    expect((await confirm(url)).time).toBeGreaterThanOrEqual(before)
  },
}
