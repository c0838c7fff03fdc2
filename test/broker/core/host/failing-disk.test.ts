// A broker on a simulated disk whose calls hang or fail.

import { expect, it } from 'vitest'
import { Broker } from '../../../../broker/broker.ts'
import { asUnavailable } from '../../../../broker/core/engine/unavailable.ts'
import { logDirChanges } from '../../../../broker/core/host/log-dir-logger.ts'
import {
  describeLogDirs,
  logDirFindings,
  parseLogDirs,
} from '../../../../broker/core/host/log-dir-status.ts'
import { MemoryStore } from '../../../../broker/core/state/store/memory-store.ts'
import { retryReadErrors } from '../../../../broker/start/startup-errors.ts'
import { lsn } from '../../../../loglets/contract.ts'
import { dataDirId, LogDir } from '../../../../loglets/file/log-dir.ts'
import { LogDirs } from '../../../../loglets/file/log-dirs.ts'
import { LogDirsProvider } from '../../../../loglets/file/log-dirs-provider.ts'
import { MemoryMetaStore } from '../../../../loglets/metastore/memory.ts'
import type { DiskFile } from '../../../../loglets/ports/ports.ts'
import { LogletRegistry } from '../../../../loglets/registry.ts'
import { VirtualLog } from '../../../../loglets/virtual-log/virtual-log.ts'
import { DiskError, SimDisk } from '../../../simulation/sim-disk.ts'
import { Process, World } from '../../../simulation/world.ts'

class FaultyDisk extends SimDisk {
  before: Partial<Record<'write' | 'datasync' | 'read', () => Promise<void>>> = {}

  override async open(path: string, options?: { create?: boolean }): Promise<DiskFile> {
    const file = await super.open(path, options)
    const fault = async (call: keyof FaultyDisk['before']) => this.before[call]?.()
    return {
      ...file,
      write: (buffers, at) => fault('write').then(() => file.write(buffers, at)),
      datasync: () => fault('datasync').then(() => file.datasync()),
      read: (at, length) => fault('read').then(() => file.read(at, length)),
    }
  }
}

async function setUp(world: World) {
  const [clock, disk] = [new Process(world), new FaultyDisk()]
  const dirs = new LogDirs(new LogDir({ id: dataDirId, path: '/mnt/a', disk, clock }))
  const lines: string[] = []
  const write = (fields: object, text: string) => void lines.push(text + JSON.stringify(fields))
  logDirChanges(
    dirs,
    clock,
    { info: write, warn: write, error: write },
    new AbortController().signal,
  )
  const ports = { clock, random: world.rng }
  const log = await VirtualLog.open({
    ...ports,
    metaStore: new MemoryMetaStore(),
    registry: new LogletRegistry([new LogDirsProvider({ clock, dirs })]),
    initialSpec: 'file',
  })
  const open = (nodeId: string): Promise<Broker> =>
    Broker.open({
      ...ports,
      disk,
      log,
      nodeId,
      defer: clock.defer,
      store: new MemoryStore(),
      checkpointsDir: nodeId,
      settings: { retentionCheckIntervalMs: 600_000 },
      // As another node gets them.
      findings: () => logDirFindings(parseLogDirs(describeLogDirs(dirs)), 'n1'),
      onFatal: error => world.fail(error),
    })
  return { clock, disk, dirs, lines, log, open, broker: await open('n1') }
}

function simulate(
  test: (parts: Awaited<ReturnType<typeof setUp>>) => Promise<void>,
): Promise<void> {
  const world = new World(1)
  return world.run(async () => test(await setUp(world)), 600_000)
}

it.each([
  ['write', 'unavailable'],
  ['datasync', 'unavailable'],
  ['read', 'degraded'],
] as const)('names the directory of a hung %s, until it returns', (call, status) =>
  simulate(async ({ broker, clock, dirs, disk, lines, log }) => {
    disk.before = { [call]: () => clock.sleep(20_000) }
    const pending =
      call === 'read' ? log.readNext(lsn(0), lsn(1), 1) : broker.propose({ type: 'void' })
    await clock.sleep(15_500)
    disk.before = {}
    expect(broker.health().status).toBe(status)
    expect(broker.health().problems.at(-1)).toMatch(/\/mnt\/a: .*pending for 15 s \(node n1\)/)
    expect(describeLogDirs(dirs)).toMatchObject([{ ioPendingMs: 15_500 }])
    expect(lines[0]).toMatch(/hangs or fails.*\/mnt\/a/)
    await pending
    await clock.sleep(1000)
    expect(broker.health().status).toBe('ok')
    expect(lines.at(-1)).toContain('recovered')
  }),
)

it('reports a failed read as retriable, and in health until the same read succeeds', () =>
  simulate(async ({ broker, clock, dirs, disk, log }) => {
    disk.before = { read: () => Promise.reject(new DiskError('EIO', 'read')) }
    const error = await log.readNext(lsn(0), lsn(1), 1).catch(asUnavailable)
    expect(error).toMatchObject({ code: 'LOG_UNAVAILABLE', retriable: true })
    await clock.sleep(15_000).then(() => dirs.refresh())
    expect(broker.health().problems).toEqual([expect.stringMatching(/\/mnt\/a: the read .* EIO/)])
    disk.before = {}
    await clock.sleep(15_000).then(() => dirs.refresh())
    expect(broker.health().status).toBe('ok')
    expect(describeLogDirs(dirs)).toMatchObject([{ ioErrors: 2 }])
  }))

it('is unavailable while apply cannot read the log, and then catches up', () =>
  simulate(async ({ broker, clock, disk, open }) => {
    await open('n2')
    disk.before = { read: () => Promise.reject(new DiskError('EIO', 'read')) }
    const synced = broker.sync()
    await clock.sleep(15_000)
    expect(broker.health().problems[0]).toContain('no log entry was applied')
    expect(broker.isReady).toBe(false)
    disk.before = {}
    await synced
    expect(broker.isReady).toBe(true)
  }))

it('repeats a start after a failed read, but not after a failed sync', async () => {
  const errors = ['read', 'fsync'].map(
    syscall => new Error(syscall, { cause: Object.assign(new DiskError('EIO', ''), { syscall }) }),
  )
  const logger = { info: () => {}, warn: () => {}, error: () => {} }
  await expect(retryReadErrors(() => Promise.reject(errors.shift()), logger)).rejects.toThrow(
    'fsync',
  )
})

it('keeps reporting a permanent read error after transient errors of other files', () =>
  simulate(async ({ broker, clock, dirs, disk, log }) => {
    const fail = (): Promise<void> => Promise.reject(new DiskError('EIO', 'read'))
    disk.before = { read: fail }
    await expect(log.readNext(lsn(0), lsn(1), 1)).rejects.toThrow('EIO')
    for (let i = 0; i < 100; i++) {
      await expect(dirs.data.io.track('stat', `other-${i}`, fail())).rejects.toThrow('EIO')
    }
    await clock.sleep(15_000).then(() => dirs.refresh())
    expect(broker.health().problems).toEqual([expect.stringMatching(/the read of loglets.* EIO/)])
  }))
