// Verifiable topics when the log is in a bucket.

import { expect, it } from 'vitest'
import { newSigningKey } from '../../../../broker/tlog/checkpoint.ts'
import { storageBrokers } from '../../cluster/storage-brokers.ts'
import { expectTree, ledgerWith, numbered, startLedger } from './ledger.ts'

it('continues a tree on an empty directory, and does not sign on a read-only broker', async () => {
  const { spec, secretFile } = await storageBrokers()
  const options = {
    storage: spec(),
    loglet: spec(),
    proofKeyFile: await secretFile('key', newSigningKey()),
  }
  const first = await ledgerWith(300, options)
  const before = await first.signed()
  await first.close()

  const second = await startLedger(options)
  await second.write(numbered(300, 310))
  await second.hash()
  const after = await second.signed()
  expectTree(after, numbered(0, 310))
  expect(await second.audit(before)).toMatchObject({ compared: 310 })

  const readOnly = await startLedger({ storage: spec(), loglet: spec(), readOnly: true })
  await expect(readOnly.signed()).rejects.toThrow('a read-only broker signs no checkpoints')
  expect(readOnly.problems()).not.toContain('proof')
})
