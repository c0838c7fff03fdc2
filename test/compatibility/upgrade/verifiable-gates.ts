// Verifiable topics need feature level 20; for rolling-upgrade.long.test.ts.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'vitest'
import { newSigningKey } from '../../../broker/applications/verifiable/tlog/checkpoint.ts'
import { verifiableConfigKey } from '../../../wire/verifiable.ts'
import { connected } from '../../support/broker/core/snapshot/dump.ts'

const topic = { topic: 'ledger', config: { [verifiableConfigKey]: 'true' } }
const call = (url = '', op: string, fields: object): Promise<Record<string, unknown>> =>
  connected(url, connection => connection.call(op, { ...fields }))

export const verifiableTopics = (directory: string) => ({
  async expectClosed([upgraded, , old]: readonly string[]): Promise<void> {
    await expect(call(upgraded, 'createTopic', topic)).rejects.toMatchObject({
      code: 'UNSUPPORTED_VERSION',
    })
    await expect(call(old, 'createTopic', topic)).rejects.toMatchObject({ code: 'INVALID_CONFIG' })
  },
  async expectOpen(urls: readonly string[]): Promise<void> {
    // The previous release has no flag for the key, so it goes to the default path.
    const key = newSigningKey()
    for (const node of ['n1', 'n2', 'n3'])
      writeFileSync(join(directory, 'cluster', node, 'data/proof.key'), key, { mode: 0o600 })
    await expect.poll(() => call(urls[0], 'createTopic', topic)).toMatchObject({ created: true })
    await call(urls[1], 'publish', { records: [{ topic: 'ledger', value: 'first' }] })
    const checkpointAt = async (url: string | undefined): Promise<unknown> =>
      (await call(url, 'fetchCheckpoint', { topic: 'ledger', partition: 0 }))['checkpoint']
    await expect.poll(() => checkpointAt(urls[0])).toContain('/ledger/0\n1\n')
    expect(new Set(await Promise.all(urls.map(checkpointAt))).size).toBe(1)
  },
})
