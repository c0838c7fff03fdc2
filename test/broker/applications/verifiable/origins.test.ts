// When the origin of a tree changes: restores, copied directories, losses and key changes.

import {
  cpSync,
  existsSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { basename, join } from 'node:path'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { newSigningKey } from '../../../../broker/applications/verifiable/tlog/checkpoint.ts'
import { TreeReader } from '../../../../broker/applications/verifiable/tree-reader.ts'
import { auditTree } from '../../../../broker/cli/proof/audit.ts'
import { RemoteTree } from '../../../../broker/cli/proof/remote-tree.ts'
import { createSnapshot } from '../../../../broker/cli/snapshot/snapshot-create.ts'
import { restoreSnapshot } from '../../../../broker/cli/snapshot/snapshot-restore.ts'
import { DirectoryOrigin } from '../../../../broker/core/host/directory-origin.ts'
import { packPage, topicRow } from '../../../../broker/core/snapshot/rows.ts'
import {
  appendUndecodable,
  expectError,
  expectTree,
  type Ledger,
  ledgerWith,
  numbered,
  startLedger,
} from '../../../support/broker/applications/verifiable/ledger.ts'
import { corrupt } from '../../../support/broker/data-copies.ts'
import { temporaryDirectory } from '../../../support/test-directory.ts'

const reset = ({ connection }: Ledger, discard = false): Promise<unknown> =>
  connection.call('resetOrigin', { topic: 'audit', partition: 0, discard })

const longestName = 'n'.repeat(249)

const filesIn = (directory: string): string[] =>
  readdirSync(directory, { recursive: true, withFileTypes: true }).flatMap(entry =>
    entry.isFile() ? join(entry.parentPath, entry.name) : [],
  )

describe('a restore', () => {
  it('keeps the hashes of deleted records, under a new origin each time', async () => {
    const source = await ledgerWith(300)
    const before = await source.signed()
    await source.admin.deleteRecords('audit', 0, 280)
    await source.write(numbered(300, 305))
    await source.admin.createTopic('other')
    const { path } = await createSnapshot(source.connection, temporaryDirectory())
    const proofKeyFile = join(source.data, 'proof.key')
    const origins = new Set([before.origin])
    for (const options of [{}, { topics: ['audit'] }]) {
      const target = await startLedger({ proofKeyFile })
      await restoreSnapshot(target.connection, path, options)
      await target.hash()
      expectTree(await target.signed(), numbered(0, 305))
      expect(await target.audit(before)).toEqual({ compared: 25, aborted: 0, deleted: 280 })
      origins.add((await target.signed()).origin)
    }
    expect(origins.size).toBe(3)
    await restoreSnapshot(source.connection, path, {
      topics: ['audit'],
      rename: { audit: longestName },
    })
    expectTree(await source.signed(longestName), numbered(0, 300))
    await createSnapshot(source.connection, temporaryDirectory())
    const secret = readFileSync(proofKeyFile, 'utf8').split('\n')[1] as string
    const stored = [path, ...filesIn(source.data)].filter(file =>
      readFileSync(file).includes(secret),
    )
    expect(stored).toEqual([proofKeyFile])
  })

  it('needs a durable log, and cannot add a tree to an existing topic', async () => {
    const source = await ledgerWith(1)
    const { path } = await createSnapshot(source.connection, temporaryDirectory())
    const { connection } = await startLedger({ loglet: 'memory' })
    await expectError(restoreSnapshot(connection, path), 'INVALID_CONFIG', 'durable log')
    const ranges = Array.from({ length: 6 }, () => [0, 0] as const)
    const row = {
      topic: 'audit/0.1',
      config: { first: '0' },
      createdAt: 0,
      epochs: [[6, []]],
      ranges,
    } as const
    const request = { restore: 'r', index: 0, page: packPage([topicRow(row)]) }
    await expectError(
      source.connection.call('restoreTopic', request),
      'INVALID_REQUEST',
      'only with its source',
    )
  })
})

it('a copied directory has its own origin, also after a takeover, and a renamed one keeps it', async () => {
  const original = await ledgerWith(3, { data: join(temporaryDirectory(), 'data') })
  const before = await original.signed()
  await original.close()
  const originAt = async (data: string): Promise<string> => {
    const ledger = await startLedger({ data })
    const { origin } = await ledger.signed()
    expect(await ledger.audit(before)).toMatchObject({ compared: 3 })
    await ledger.close()
    return origin
  }
  const copyOf = (data: string): string => {
    const copy = temporaryDirectory()
    cpSync(data, copy, { recursive: true, filter: path => !basename(path).startsWith('LOCK') })
    return copy
  }
  const [copy, claimed] = [copyOf(original.data), copyOf(original.data)]
  new DirectoryOrigin(claimed).claim(true)
  const origins = [await originAt(copy), await originAt(claimed), await originAt(copyOf(copy))]
  expect(new Set([before.origin, ...origins]).size).toBe(4)
  expect([await originAt(copy), await originAt(claimed)]).toEqual(origins.slice(0, 2))
  renameSync(original.data, `${original.data}-renamed`)
  expect(await originAt(`${original.data}-renamed`)).toBe(before.origin)
})

it('a tree that is discarded while it is read is not signed under the new origin', async () => {
  const ledger = await ledgerWith(2)
  const spy = vi.spyOn(TreeReader.prototype, 'frontier')
  onTestFinished(() => spy.mockRestore())
  const interrupt = (change: () => Promise<unknown>): void => {
    spy.mockImplementationOnce(async function (this: TreeReader, tree) {
      const frontier = await this.frontier(tree)
      await change()
      return frontier
    })
  }
  interrupt(() => reset(ledger, true))
  expectTree(await ledger.signed(), [])
  interrupt(() => ledger.admin.deleteTopic('audit'))
  await expectError(ledger.signed(), 'UNKNOWN_TOPIC')
})

it('a reset keeps a tree whose next records are hashed and deleted while it reads them', async () => {
  const ledger = await ledgerWith(2)
  const before = await ledger.signed()
  await ledger.write(numbered(2, 6))
  const { broker } = ledger.running
  vi.spyOn(broker, 'read').mockImplementationOnce(async (...args) => {
    await ledger.hash()
    await ledger.admin.deleteRecords('audit', 0, 4)
    return broker.read(...args)
  })
  await reset(ledger)
  expectTree(await ledger.signed(), numbered(0, 6))
  expect(await ledger.audit(before)).toEqual({ compared: 2, aborted: 0, deleted: 4 })
})

describe('after a loss', () => {
  it('of a batch, only its partition stops, until a reset starts a second tree', async () => {
    const ledger = await ledgerWith(2)
    const before = await ledger.signed()
    await ledger.admin.createPartitions('audit', 2)
    for (const _ of [1, 2]) await appendUndecodable(ledger)
    for (const partition of [0, 1]) await ledger.write(numbered(0, 3), 'audit', partition)
    await ledger.hash()
    expect(await ledger.signed()).toEqual(before)
    expectTree(await ledger.signed('audit', 1), numbered(0, 3))
    expect(ledger.running.broker.health().status).toBe('degraded')
    await reset(ledger)
    await ledger.hash()
    expect(ledger.problems()).toBe('')
    expect(await ledger.signed()).toMatchObject({
      first: 4,
      origin: expect.stringMatching(/\/audit\/0@4$/),
    })
    expectTree(await ledger.signed(), numbered(0, 3))
    await expectError(ledger.audit(before), 'PROOF_INVALID', 'new tree from offset 4')
    expect(await ledger.audit()).toMatchObject({ compared: 3 })
    const old = await RemoteTree.open(ledger.connection, {
      topic: 'audit',
      partition: 0,
      offset: 1,
    })
    expect(old.signed).toEqual(before)
    expect(await auditTree(old, before, true)).toMatchObject({ compared: 2 })
  })

  it('of a segment, the tree never grows again, and the skipped offsets are not filled', async () => {
    const first = await ledgerWith(2)
    const before = await first.signed()
    await first.admin.sealLog()
    await first.write(numbered(2, 4))
    await first.hash()
    const signedThenLost = await first.signed()
    const { id } = (await first.admin.describeLog()).segments[1] as { id: string }
    await first.admin.sealLog()
    await first.close()
    for (const path of ['state', `loglets/${id}`])
      rmSync(join(first.data, path), { recursive: true })
    const ledger = await startLedger({ data: first.data })
    await ledger.write(numbered(0, 5))
    await ledger.hash()
    expect(await ledger.signed()).toEqual(before)
    expect(await ledger.tree()).toMatchObject({ end: 2 + 2 ** 32 + 5, skipped: 2 ** 32 })
    expect(ledger.problems()).toContain('logloom proof reset audit --partition 0')
    await expectError(ledger.audit(signedThenLost), 'PROOF_INVALID', 'shrunk from 4 to 2')
    await reset(ledger)
    await ledger.hash()
    expect(await ledger.signed()).toMatchObject({ first: 2 + 2 ** 32 })
    expectTree(await ledger.signed(), numbered(0, 5))
    expect(ledger.problems()).not.toContain('proof reset')
  })

  it('of hashes, a reset that discards them rebuilds the tree from the records', async () => {
    const first = await ledgerWith(3)
    const before = await first.signed()
    const [entry = ''] = await (await first.tree()).tile({ level: 'entries', index: 0, width: 1 })
    await first.write(numbered(3, 5))
    await first.admin.sealLog()
    await first.close()
    corrupt(first.data, entry)
    const ledger = await startLedger({ data: first.data })
    await ledger.hash()
    expect(ledger.problems()).toContain('hashes of audit[0] are unreadable')
    await expectError(ledger.signed(), 'LOG_LOST')
    await reset(ledger, true)
    await ledger.hash()
    expectTree(await ledger.signed(), numbered(0, 5))
    expect(await ledger.audit(before)).toMatchObject({ compared: 5 })
  })
})

describe('the signing key', () => {
  it('is created with the first verifiable topic, and not replaced until a reset', async () => {
    const unused = await startLedger()
    await unused.hash()
    expect([unused.problems(), existsSync(join(unused.data, 'proof.key'))]).toEqual(['', false])
    const first = await ledgerWith(2)
    const before = await first.signed()
    await first.close()
    const file = join(first.data, 'proof.key')
    rmSync(file)
    const ledger = await startLedger({ data: first.data })
    await expectError(ledger.signed(), 'INVALID_CONFIG', 'proof.key does not exist')
    await ledger.write(numbered(2, 3))
    await ledger.hash()
    writeFileSync(file, newSigningKey(), { mode: 0o600 })
    await expectError(ledger.signed(), 'INVALID_CONFIG', 'is not the key that signs audit[0]')
    expect(ledger.problems()).toContain('cannot sign checkpoints')
    await reset(ledger)
    expect((await ledger.signed()).origin).not.toBe(before.origin)
    expect([await ledger.audit(before), ledger.problems()]).toMatchObject([{ compared: 3 }, ''])
  })

  it.each([
    ['not a key', 0o600, 'not an Ed25519 private key'],
    [newSigningKey(), 0o644, 'other users can read'],
  ])('fails the start if its file is unusable (%#)', async (text, mode, problem) => {
    const proofKeyFile = join(temporaryDirectory(), 'key')
    writeFileSync(proofKeyFile, text, { mode })
    await expectError(startLedger({ proofKeyFile }), 'INVALID_CONFIG', problem)
  })
})
