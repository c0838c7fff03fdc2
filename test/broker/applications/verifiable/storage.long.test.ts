// Verifiable topics when the log is in a bucket.

import { expect, it } from 'vitest'
import { newSigningKey } from '../../../../broker/applications/verifiable/tlog/checkpoint.ts'
import {
  expectTree,
  ledgerWith,
  numbered,
  startLedger,
} from '../../../support/broker/applications/verifiable/ledger.ts'
import { copyPrefix, storageBrokers } from '../../../support/broker/cluster/storage-brokers.ts'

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

it('continues a copied bucket under a new origin', async () => {
  const brokers = await storageBrokers()
  const proofKeyFile = await brokers.secretFile('key', newSigningKey())
  const on = (storage: string) => ({ storage, loglet: storage, proofKeyFile })
  const original = await ledgerWith(5, on(brokers.spec()))
  const before = await original.signed()
  await original.close()
  copyPrefix(brokers, 'copy')

  const copy = await startLedger(on(brokers.spec('copy')))
  await copy.write(numbered(5, 8))
  await copy.hash()
  const after = await copy.signed()
  expect(after.origin).not.toBe(before.origin)
  expectTree(after, numbered(0, 8))
  expect(await copy.audit(before)).toMatchObject({ compared: 8 })
  await copy.close()
  expect((await (await startLedger(on(brokers.spec('copy')))).signed()).origin).toBe(after.origin)
})
