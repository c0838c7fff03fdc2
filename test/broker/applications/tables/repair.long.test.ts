// A table keeps its rows when its changelog loses records, and the broker writes them to the changelog again.

import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { Broker } from '../../../../broker/broker.ts'
import {
  type CreateOptions,
  createSnapshot,
} from '../../../../broker/cli/snapshot/snapshot-create.ts'
import { restoreSnapshot } from '../../../../broker/cli/snapshot/snapshot-restore.ts'
import { connected } from '../../../support/broker/core/snapshot/dump.ts'
import { copyAfterPowerCut } from '../../../support/broker/data-copies.ts'
import { temporaryDirectory } from '../../../support/test-directory.ts'
import { until } from '../../../support/until.ts'
import {
  brokerAndClient,
  expectFold,
  fill,
  rowsOf,
  type Started,
  withoutRevisions,
} from './changelog.ts'

const snapshot = ({ running }: Started, options?: CreateOptions) =>
  connected(running.url, to => createSnapshot(to, temporaryDirectory(), options))

async function expectWholeSnapshot(source: Started): Promise<void> {
  const [{ path }, target] = await Promise.all([snapshot(source), brokerAndClient()])
  await connected(target.running.url, to => restoreSnapshot(to, path))
  expect(await rowsOf(target.client, 't')).toEqual(await rowsOf(source.client, 't'))
  expect(target.running.broker.health().status).toBe('ok')
}

const isRewriting = ({ running }: Started): boolean =>
  running.broker.health().problems.some(text => text.includes('changelog of table t'))

async function repaired(started: Started): Promise<void> {
  const log = started.running.broker.topicByName('t')?.partitions[0]
  await until(() => (log?.start ?? 0) > 0 && !isRewriting(started))
}

/** Keeps the brokers that start from now on from running the repair. The result runs that of the newest one once. */
function manualRepair(): () => Promise<unknown> {
  const spy = vi.spyOn(Broker.prototype, 'startTask').mockImplementation(() => {})
  onTestFinished(() => spy.mockRestore())
  return async () => {
    const task = spy.mock.calls.flat().findLast(({ name }) => name === 'table-repair')
    spy.mockRestore()
    return (task ?? expect.unreachable()).run(new AbortController().signal)
  }
}

describe('after a forced trim', () => {
  it('health is degraded and snapshots wait until the rows are rewritten, also across a restart', async () => {
    const runRepair = manualRepair()
    const options = { data: temporaryDirectory(), loglet: 'file' }
    const first = await brokerAndClient(options)
    await first.client.admin().createTable('t')
    await fill(first.client, 't', 0, 2500)
    await fill(first.client, 't', 0, 6, 'x'.repeat(250_000))
    await first.running.broker.trimLog(first.running.broker.applied, true)
    const { revision } = await first.client.table('t').put('newer', 'v')
    const before = await rowsOf(first.client, 't')
    expect(before).toHaveLength(2501)
    await first.close()

    const second = await brokerAndClient(options)
    expect([second.running.broker.health().status, isRewriting(second)]).toEqual(['degraded', true])
    await connected(second.running.url, async to => {
      const { channel } = await to.waitForLink()
      await expect(
        channel.request('openSnapshot', {}, { timeoutMs: 50_000 }),
      ).rejects.toMatchObject({ code: 'LOG_LOST', retriable: true })
    })
    expect((await snapshot(second, { force: true })).totals.records).toBe(1)
    await Promise.all([runRepair(), expectWholeSnapshot(second)])
    expect(second.running.broker.health().status).toBe('ok')
    const after = await expectFold(second.client, 't')
    expect(withoutRevisions(after).join()).toBe(withoutRevisions(before).join())
    expect(after).toContain(`newer=v@${revision}`)
  })

  it('rows keep their expiry and lease, and concurrent writes are not undone', async () => {
    const started = await brokerAndClient({ data: temporaryDirectory(), loglet: 'file' })
    const { client, running } = started
    await client.admin().createTable('t')
    const table = client.table('t')
    const lease = await client.lease({ ttlMs: 600_000 })
    await table.put('leased', 'v', { lease })
    await table.put('timed', 'v', { ttlMs: 3_600_000 })
    await fill(client, 't', 0, 2)
    const timed = await table.get('timed')
    // Both writes are applied after the repair has read the rows, and before its own write.
    const propose = running.broker.propose.bind(running.broker)
    const spy = vi.spyOn(running.broker, 'propose').mockImplementation(async command => {
      if (command.type !== 'publish') return propose(command)
      spy.mockRestore()
      await Promise.all([table.put('k0', 'newer'), table.delete('k1')])
      return propose(command)
    })
    await running.broker.trimLog(running.broker.applied, true)
    await repaired(started)
    expect(await expectFold(client, 't')).toEqual(['k0=newer@4', 'leased=v@6', 'timed=v@7'])
    expect(await table.get('timed')).toEqual({ ...timed, revision: 7 })
    await lease.end()
    expect(await table.get('leased')).toBeUndefined()
  })
})

describe('after a loss', () => {
  it('of a memory loglet, a deleted row stays deleted although its put is still readable', async () => {
    const options = { data: temporaryDirectory(), loglet: 'file' }
    const first = await brokerAndClient(options)
    await first.client.admin().createTable('t')
    await fill(first.client, 't', 0, 3)
    await first.running.broker.switchLog('memory')
    await fill(first.client, 't', 0, 1, null)
    await fill(first.client, 't', 1, 2, 'newer')
    await first.close()

    const second = await brokerAndClient(options)
    await repaired(second)
    expect(withoutRevisions(await expectFold(second.client, 't'))).toEqual(['k1=newer', 'k2=v'])
    await expectWholeSnapshot(second)
  })

  /** A table whose second batch, the put of `t`, is corrupt. `mend` undoes the corruption. */
  async function withCorruptBatch() {
    const options = { data: temporaryDirectory(), loglet: 'file', logCleanerTailBytes: 0 }
    const first = await brokerAndClient(options)
    await first.client.admin().createTable('t', { config: { 'min.compaction.lag.ms': '86400000' } })
    for (const value of ['before', 'to be corrupted', 'after'])
      await first.client.table('t').put(value.slice(0, 1), value)
    await first.close()
    const replace = (from: string, to: string): void => {
      const log = join(options.data, 'loglets')
      for (const entry of readdirSync(log, { recursive: true, withFileTypes: true })) {
        const path = join(entry.parentPath, entry.name)
        const text = entry.isFile() ? readFileSync(path, 'latin1') : ''
        if (text.includes(from)) writeFileSync(path, text.replace(from, to), 'latin1')
      }
    }
    replace('be corrupted', 'be CORRUPTED')
    const started = await brokerAndClient(options)
    const mend = async (): Promise<Started> => {
      await started.close()
      replace('be CORRUPTED', 'be corrupted')
      return brokerAndClient(options)
    }
    return { started, mend }
  }

  it('of a corrupt batch, snapshots fail until the operator trims through it', async () => {
    const { started } = await withCorruptBatch()
    await expect(snapshot(started)).rejects.toMatchObject({
      code: 'LOG_LOST',
      hint: expect.stringContaining('logloom topic trim t --before 2'),
    })
    const admin = started.client.admin()
    for (const before of [1, 3])
      await expect(admin.deleteRecords('t', 0, before)).rejects.toMatchObject({
        code: 'POLICY_VIOLATION',
      })
    // The second call is a retry.
    for (const _ of [1, 2])
      expect(await admin.deleteRecords('t', 0, 2)).toMatchObject({ startOffset: 2 })
    await repaired(started)
    expect(await expectFold(started.client, 't')).toEqual([
      'a=after@2',
      'b=before@3',
      't=to be corrupted@4',
    ])
    await expectWholeSnapshot(started)
  })

  it('that the operator undoes, nothing was trimmed and no tombstone was compacted away', async () => {
    const runRepair = manualRepair()
    const { started, mend } = await withCorruptBatch()
    const { client, running } = started
    await client.table('t').delete('t')
    await client.table('t').put('last', 'v')
    expect((await client.admin().verifyLog()).ok).toBe(false)
    await runRepair()
    await client.admin().alterTopic('t', {
      'min.compaction.lag.ms': '0',
      'min.cleanable.dirty.ratio': '0',
      'delete.retention.ms': '0',
    })
    await until(() => {
      running.broker.enforceRetention()
      return running.broker.health().problems.some(text => text.includes('topic trim --before 2'))
    })
    const mended = await mend()
    expect(await expectFold(mended.client, 't')).toEqual(['a=after@2', 'b=before@0', 'last=v@4'])
    await expectWholeSnapshot(mended)
  })

  it('of unsynced writes in a power cut, the rows need no repair', async () => {
    const options = { data: temporaryDirectory(), loglet: 'file,sync=60000ms' }
    const first = await brokerAndClient(options)
    await first.client.admin().createTable('t')
    await fill(first.client, 't', 0, 2)
    const data = temporaryDirectory()
    copyAfterPowerCut(options.data, data)
    const runRepair = manualRepair()
    const second = await brokerAndClient({ ...options, data })
    await runRepair()
    await second.client.table('t').put('new', 'v')
    expect(await expectFold(second.client, 't')).toEqual([
      'k0=v@0',
      'k1=v@1',
      `new=v@${2 ** 32 + 2}`,
    ])
    await expectWholeSnapshot(second)
  })
})
