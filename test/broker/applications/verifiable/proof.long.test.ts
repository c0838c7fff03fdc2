// `logloom proof` and Go's verifier accept an honest broker, and reject an operator who rewrites the history.

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { type Tree } from '../../../../broker/applications/verifiable/state/tree.ts'
import { verifiableState } from '../../../../broker/applications/verifiable/state/verifiable-machine.ts'
import { readStoredHeader } from '../../../../broker/core/batches/stored-batch.ts'
import { commandOf } from '../../../../broker/core/state/application.ts'
import { BatchBuilder } from '../../../../wire/batches/batch-builder.ts'
import {
  config,
  expectTree,
  type Ledger,
  ledgerWith,
  numbered,
  startLedger,
  timestamp,
} from '../../../support/broker/applications/verifiable/ledger.ts'
import { run } from '../../../support/broker/cli/cli-process.ts'
import { temporaryDirectory } from '../../../support/test-directory.ts'
import { verifyWithGo } from './sumdb.ts'

/** Runs `logloom` for the ledger in a directory of its own. */
function shellOf({ running }: Ledger) {
  const cwd = temporaryDirectory()
  const logloom = (line: string) => run(line.split(' '), { cwd, env: { LOGLOOM_URL: running.url } })
  return {
    read: (file: string): string => readFileSync(join(cwd, file), 'utf8'),
    write: (file: string, text: string | Buffer): void => writeFileSync(join(cwd, file), text),
    async succeeds(line: string): Promise<string> {
      const { code, stdout, stderr } = await logloom(line)
      expect({ code, stderr }).toMatchObject({ code: 0 })
      return stdout
    },
    async fails(line: string, text: string, code = 1): Promise<void> {
      expect(await logloom(line)).toMatchObject({ code, stderr: expect.stringContaining(text) })
    },
  }
}

const audit = 'proof audit audit --key key --state seen'

it('checkpoints, tiles, bundles and receipts verify at the boundaries of three tile levels', async () => {
  const ledger = await startLedger()
  const shell = shellOf(ledger)
  await shell.succeeds('topic create audit --verifiable')
  const key = (await shell.succeeds('proof key audit')).trim()
  shell.write('key', key)
  const checkpoints: string[] = []
  let from = 0
  for (const size of [1, 255, 256, 257, 65_536, 66_000]) {
    await ledger.write(numbered(from, size))
    await ledger.hash()
    checkpoints.push((await ledger.signed()).note)
    if (size === 257) await shell.succeeds(audit)
    from = size
  }
  const receipts = await Promise.all(
    [0, 256, 65_999].map(offset => shell.succeeds(`proof create audit --offset ${offset}`)),
  )
  await ledger.admin.deleteRecords('audit', 0, 1000)
  expect(await verifyWithGo(ledger.running, { key, checkpoints, receipts })).toBe('verified 66000')
  expect(
    JSON.parse(await shell.succeeds(`${audit} --no-fail-on-deletion --format json`)),
  ).toMatchObject({
    partitions: [{ previousSize: 257, size: 66_000, compared: 65_000, deleted: 1000, pending: 0 }],
  })
  expect(shell.read('seen')).toBe(checkpoints.at(-1))

  const receipt = receipts[1] as string
  const forged = receipt.replace(
    /^extra .*/m,
    /^extra .*/m.exec(receipts[0] as string)?.[0] as string,
  )
  expect(await verifyWithGo(ledger.running, { key, receipts: [forged] })).toMatch(
    /^rejected: inclusion/,
  )
  await Promise.all([
    shell.fails('proof create audit --offset 5', 'OFFSET_TRIMMED'),
    shell.fails('proof create audit --offset 66000', 'OFFSET_OUT_OF_RANGE'),
    shell.fails('log try memory --yes', 'needs a durable log'),
  ])
  await ledger.close()
  const files = { receipt, forged, resized: receipt.replace('\n66000\n', '\n66001\n'), empty: '' }
  for (const [name, text] of Object.entries(files)) shell.write(name, text)
  const checked = await shell.succeeds('proof check receipt --key key --format json')
  expect(JSON.parse(checked)).toMatchObject({
    topic: 'audit',
    offset: 256,
    value: 'record 256',
    timestamp,
  })
  await Promise.all([
    shell.fails('proof check forged --key key', 'is not in the signed tree'),
    shell.fails('proof check resized --key key', 'has no valid signature'),
    shell.fails('proof check empty --key key', 'is not a receipt'),
    shell.fails('proof check receipt --key empty', 'not a list of verifier keys', 2),
  ])
})

it('a rewritten history is rejected, although it is signed under the same origin', async () => {
  const ledger = await ledgerWith(300)
  const { broker } = ledger.running
  const shell = shellOf(ledger)
  const key = (await shell.succeeds('proof key audit')).trim()
  shell.write('key', key)
  await shell.succeeds(audit)
  const honest = await ledger.signed()

  // The operator builds the topic again with one other record, and gives it the old origin.
  const machine = broker.machineOf(verifiableState)
  const source = () => broker.topicByName('audit') as Tree['source']
  const signer = machine.signerOf(machine.treesOf(source(), 0)[0] as Tree)
  await ledger.admin.deleteTopic('audit')
  await ledger.admin.createTopic('audit', { config })
  await broker.propose(
    commandOf(verifiableState, { type: 'openTree', topicId: source().id, partition: 0, signer }),
  )
  const rewritten = numbered(0, 400).with(99, { timestamp, value: 'other' })
  await ledger.write(rewritten)
  await ledger.hash()
  expect((await ledger.signed()).origin).toBe(honest.origin)
  expect(await verifyWithGo(ledger.running, { key, checkpoints: [honest.note] })).toMatch(
    /^rejected: consistency/,
  )
  await shell.fails(audit, 'the first 300 entries of audit[0] have changed')
  expect(shell.read('seen')).toBe(honest.note)
})

it('a stored record that differs from its entry fails an audit and gets no receipt', async () => {
  const ledger = await ledgerWith(1)
  const { broker } = ledger.running
  const shell = shellOf(ledger)
  shell.write('key', await shell.succeeds('proof key audit'))
  await shell.succeeds(audit)
  const state = broker.topicByName('audit')?.partitions[0] ?? expect.unreachable()
  const [{ base, lsn, start } = expect.unreachable()] = broker.entriesFrom(state, 0)
  const builder = new BatchBuilder({ bytesMax: 1000, now: timestamp })
  builder.tryAppend({ value: 'other' })
  const batch = builder.build()
  const move = {
    topicId: state.topicId,
    partition: 0,
    base,
    lsn,
    start,
    batch,
    header: readStoredHeader(batch),
  }
  await broker.propose({ type: 'relocate', moves: [move] })
  expectTree(await ledger.signed(), numbered(0, 1))
  await Promise.all([
    shell.fails(`${audit} --full`, 'the record at offset 0 of audit[0] differs from its entry'),
    shell.fails('proof create audit --offset 0', 'is not in the signed tree'),
    shell.fails('proof reset audit', 'pass --yes', 2),
  ])
  const newKey = await shell.succeeds('proof reset audit --yes')
  await shell.fails(audit, 'has no key for the origin')
  shell.write('key', shell.read('key') + newKey)
  await shell.succeeds(audit)
})

it('an audit reports the deletion of records that it has already compared', async () => {
  const ledger = await ledgerWith(3)
  const shell = shellOf(ledger)
  shell.write('key', await shell.succeeds('proof key audit'))
  await shell.succeeds(`${audit} --fail-on-deletion`)
  await ledger.admin.deleteRecords('audit', 0, 3)
  await shell.fails(audit, 'has deleted 3 records')
  await shell.succeeds(`${audit} --no-fail-on-deletion`)
})

it('receipts, keys and state files verify after they were saved on Windows', async () => {
  const shell = shellOf(await ledgerWith(3))
  shell.write('key', await shell.succeeds('proof key audit'))
  shell.write('receipt', await shell.succeeds('proof create audit --offset 1'))
  await shell.succeeds(audit)
  const files = ['key', 'receipt', 'seen'].map(
    name => [name, shell.read(name).replaceAll('\n', '\r\n')] as const,
  )
  for (const save of [
    (text: string) => `\ufeff${text.trimEnd()}`,
    // Windows PowerShell's `>` with code page 437.
    (text: string) => Buffer.from(`\ufeff${text.replace('—', 'ΓÇö')}\r\n`, 'utf16le'),
    (text: string) => Buffer.from(text.replace('—', '\x97'), 'latin1'),
  ]) {
    for (const [name, text] of files) shell.write(name, save(text))
    expect(await shell.succeeds('proof check receipt --key key')).toContain('verified offset 1')
    expect(await shell.succeeds(`${audit} --format json`)).toContain('"previousSize":3')
  }
})
