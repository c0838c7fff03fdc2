// `logloom snapshot` end to end: its output, exit codes, and what remains after it is killed.

import { readdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { run, start, startBroker } from '../../../support/broker/cli/cli-process.ts'
import { connected, dump } from '../../../support/broker/core/snapshot/dump.ts'
import { temporaryDirectory } from '../../../support/test-directory.ts'

const line = 'x'.repeat(1000)

async function filled(megabytes: number) {
  const broker = await startBroker()
  await broker.run(['topic', 'create', 'big', '--partitions', '2'])
  const input = `${line}\n`.repeat(1000 * megabytes)
  const produced = await broker.run(['produce', 'big'], { input })
  expect(produced.code).toBe(0)
  return broker
}

describe('logloom snapshot', () => {
  it('takes, lists and restores, with table and JSON output', async () => {
    const from = await filled(1)
    const folder = temporaryDirectory()
    const created = await from.run(['snapshot', 'create', folder, '--format', 'json'])
    expect(created.stderr).toBe('')
    const made = JSON.parse(created.stdout) as { path: string; totals: unknown; position: number }
    expect(made.totals).toMatchObject({ topics: 1, partitions: 2, records: 1000 })
    expect(readdirSync(folder)).toEqual([made.path.slice(folder.length + 1)])

    const listed = await run(['snapshot', 'list', folder, '--verify', '--format', 'json'])
    expect(JSON.parse(listed.stdout)).toMatchObject({
      snapshots: [{ state: 'verified', position: made.position, records: 1000 }],
    })
    expect((await run(['snapshot', 'list', folder])).stdout).toMatch(/NAME +CREATED +POSITION/)

    const to = await startBroker()
    const dry = await to.run(['snapshot', 'restore', made.path, '--dry-run', '--format', 'json'])
    expect(JSON.parse(dry.stdout)).toMatchObject({ outcome: 'dry run' })
    const restored = await to.run(['snapshot', 'restore', made.path])
    expect(restored.code).toBe(0)
    expect(restored.stdout).toMatch(/OUTCOME +restored\n/)
    const again = await to.run(['snapshot', 'restore', made.path, '--format', 'json'])
    expect(JSON.parse(again.stdout)).toMatchObject({ outcome: 'already restored' })

    const taken = await from.run(['snapshot', 'restore', made.path, '--format', 'json'])
    expect(taken.code).toBe(1)
    expect(JSON.parse(taken.stderr)).toMatchObject({ error: { code: 'TOPIC_EXISTS' } })
    const same = await from.run(['snapshot', 'create', made.path, '--format', 'json'])
    expect(same.code).toBe(1)
    expect(JSON.parse(same.stderr)).toMatchObject({ error: { code: 'INVALID_REQUEST' } })
  })

  it('reports what it restores, and restores into a new broker that has a canary topic', async () => {
    const canary = ['--canary-interval-ms', '20']
    const from = await startBroker({ args: canary })
    for (const [topic, records] of [
      ['orders', 'a\nb\n'],
      ['other', 'c\n'],
    ] as const) {
      await from.run(['produce', topic], { input: records })
      await from.run(['consume', topic, '-g', `of-${topic}`, '-e'])
    }
    const hasCanary = async (broker: typeof from): Promise<boolean> =>
      (await broker.run(['topic', 'list'])).stdout.includes('__canary')
    const path = join(temporaryDirectory(), 'one.snapshot')
    await expect.poll(() => hasCanary(from), { timeout: 30_000 }).toBe(true)
    expect((await from.run(['snapshot', 'create', path])).code).toBe(0)
    const to = await startBroker({ args: canary })
    await expect.poll(() => hasCanary(to), { timeout: 30_000 }).toBe(true)
    const restore = async (...more: readonly string[]): Promise<unknown> => {
      const { stdout } = await to.run(['snapshot', 'restore', path, '--format', 'json', ...more])
      return JSON.parse(stdout)
    }
    expect(await restore('--topic', 'orders', '--prefix', 'old-')).toMatchObject({
      outcome: 'restored',
      totals: { topics: 1, partitions: 1, records: 2, groups: 1 },
      archive: { topics: 3, groups: 2 },
    })
    expect(await restore()).toMatchObject({
      outcome: 'restored',
      totals: { topics: 2, records: 3, groups: 2 },
    })
  })

  it('warns that security entries were not added if the topics already existed', async () => {
    const from = await startBroker()
    await from.run(['topic', 'create', 't'])
    await from.run(['quota', 'set', 'User:a', '--connections', '5'])
    const path = join(temporaryDirectory(), 'one.snapshot')
    await from.run(['snapshot', 'create', path])
    const to = await startBroker()
    const restore = async (...more: readonly string[]): Promise<string> =>
      (await to.run(['snapshot', 'restore', path, ...more])).stderr
    const quotas = async (): Promise<string> => (await to.run(['quota', 'list'])).stdout
    expect(await restore()).toContain('see --with-security')
    expect(await restore('--with-security')).toContain('added no API keys, ACLs or quotas')
    expect(await quotas()).not.toContain('User:a')
    // Follow the warning's advice.
    expect(await restore('--topic', 't', '--prefix', 'new-', '--with-security')).toBe('')
    expect(await quotas()).toContain('User:a')
  })

  it('reports the file and position of corruption, and exits with 1', async () => {
    const folder = temporaryDirectory()
    const path = join(folder, 'no.snapshot')
    writeFileSync(path, 'not a snapshot, but long enough to pass the size check')
    const listed = await run(['snapshot', 'list', folder, '--format', 'json'])
    expect(listed.code).toBe(1)
    expect(JSON.parse(listed.stdout)).toMatchObject({ snapshots: [{ state: 'corrupt' }] })
    const broker = await startBroker()
    const restored = await broker.run(['snapshot', 'restore', path, '--format', 'json'])
    expect(restored.code).toBe(1)
    const { error } = JSON.parse(restored.stderr) as { error: { code: string; message: string } }
    expect(error.code).toBe('SNAPSHOT_CORRUPT')
    expect(error.message).toContain(`${path}: byte 0: not a Logloom snapshot`)
  })

  it('reports a missing output directory', async () => {
    const broker = await startBroker()
    const path = join(temporaryDirectory(), 'absent', 'one.snapshot')
    const created = await broker.run(['snapshot', 'create', path, '--format', 'json'])
    expect(created.code).toBe(1)
    const { error } = JSON.parse(created.stderr) as { error: { code: string; message: string } }
    expect(error.code).toBe('INVALID_REQUEST')
    expect(error.message).toBe(`directory ${dirname(path)} does not exist`)
  })

  it('leaves no archive if killed while taking one, and succeeds when rerun', async () => {
    const from = await filled(40)
    const folder = temporaryDirectory()
    const path = join(folder, 'one.snapshot')
    const killed = start(['snapshot', 'create', path, '--url', from.url])
    await expect
      .poll(() => readdirSync(folder).some(name => name.endsWith('.partial')), {
        interval: 1,
        timeout: 30_000,
      })
      .toBe(true)
    killed.child.kill('SIGKILL')
    expect((await killed.exited).code).toBe('SIGKILL')
    expect(readdirSync(folder).filter(name => name.endsWith('.snapshot'))).toEqual([])
    const listed = await run(['snapshot', 'list', folder, '--format', 'json'])
    expect(JSON.parse(listed.stdout)).toMatchObject({ snapshots: [{ state: 'unfinished' }] })
    expect((await from.run(['snapshot', 'create', path])).code).toBe(0)
    const verified = await run(['snapshot', 'list', folder, '--verify', '--format', 'json'])
    const { snapshots } = JSON.parse(verified.stdout) as { snapshots: { state: string }[] }
    expect(snapshots.map(({ state }) => state).sort((a, b) => (a < b ? -1 : 1))).toEqual([
      'unfinished',
      'verified',
    ])
  })

  it('exposes nothing if killed while restoring, and restores everything once when rerun', async () => {
    const from = await filled(40)
    const path = join(temporaryDirectory(), 'one.snapshot')
    expect((await from.run(['snapshot', 'create', path])).code).toBe(0)
    const to = await startBroker()
    const killed = start(['snapshot', 'restore', path, '--move', '--url', to.url])
    const appliedOf = (): Promise<number> =>
      connected(
        to.url,
        async connection => (await connection.call('snapshot'))['position'] as number,
      )
    await expect.poll(appliedOf, { interval: 1, timeout: 30_000 }).toBeGreaterThan(5)
    killed.child.kill('SIGKILL')
    await killed.exited
    const topics = await to.run(['topic', 'list', '--format', 'json'])
    expect(JSON.parse(topics.stdout)).toEqual({ topics: [] })
    // Kill the broker too.
    await to.stop('SIGKILL')
    const second = await startBroker({ data: to.data })
    const restored = await second.run(['snapshot', 'restore', path, '--move', '--format', 'json'])
    expect(JSON.parse(restored.stdout)).toMatchObject({ outcome: 'restored' })
    const before = await connected(from.url, connection => dump(connection))
    expect(await connected(second.url, connection => dump(connection))).toEqual(before)
  })

  it('drops the topics of an unfinished restore', async () => {
    const from = await filled(40)
    const path = join(temporaryDirectory(), 'one.snapshot')
    expect((await from.run(['snapshot', 'create', path])).code).toBe(0)
    const to = await startBroker()
    const killed = start(['snapshot', 'restore', path, '--url', to.url])
    const isMade = (): Promise<string> =>
      connected(to.url, async connection =>
        connection.call('createTopic', { topic: 'big', ifNotExists: true }, { timeoutMs: 1 }).then(
          () => 'made',
          (error: { code: string }) => error.code,
        ),
      )
    // Only a name that is being restored gets this error.
    const appliedOf = (): Promise<number> =>
      connected(
        to.url,
        async connection => (await connection.call('snapshot'))['position'] as number,
      )
    await expect.poll(appliedOf, { interval: 1, timeout: 30_000 }).toBeGreaterThan(5)
    killed.child.kill('SIGKILL')
    await killed.exited
    const isRestored = (await to.run(['topic', 'list'])).stdout.includes('big')
    // The restore finished before it was killed, so there is nothing to drop.
    if (isRestored) return
    expect(await isMade()).toMatch(/TOPIC_RESTORING|TIMEOUT/)
    const unfinished = await to.run(['snapshot', 'unfinished', '--format', 'json'])
    expect(JSON.parse(unfinished.stdout)).toMatchObject({ restores: [{ topics: 1 }] })
    const dropped = await to.run(['snapshot', 'restore', path, '--drop', '--format', 'json'])
    expect(JSON.parse(dropped.stdout)).toEqual({ dropped: 1 })
    const none = await to.run(['snapshot', 'unfinished', '--format', 'json'])
    expect(JSON.parse(none.stdout)).toEqual({ restores: [] })
    expect((await to.run(['topic', 'create', 'big'])).code).toBe(0)
  })
})
