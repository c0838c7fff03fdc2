// An import needs feature level 28; for rolling-upgrade.ts.

import { expect } from 'vitest'
import type { Frame } from '../../../wire/frames/frame.ts'
import { connected } from '../../support/broker/core/snapshot/dump.ts'
import { batchesRequest, importRequest } from '../../support/broker/core/snapshot/imports.ts'

const topic = 'imported'

const start = (url: string): Promise<Frame> =>
  connected(url, connection => connection.call('importTopic', importRequest(topic, [[5, 5]])))

export const imports = {
  async expectClosed([upgraded = '']: readonly string[]): Promise<void> {
    await expect(start(upgraded)).rejects.toMatchObject({ code: 'UNSUPPORTED_VERSION' })
  },

  async expectOpen([url = '', , last = '']: readonly string[]): Promise<void> {
    expect(await start(url)).toMatchObject({ created: true })
    await connected(last, async connection => {
      await connection.call('restoreBatches', batchesRequest(topic, 0, 0, [[5, 8]]))
      await connection.call('finishRestore', { restore: topic, topics: 1 })
      const { offsets } = await connection.call('listOffsets', { topic, at: 'end' })
      expect(offsets).toMatchObject([{ offset: 8 }])
    })
  },
}
