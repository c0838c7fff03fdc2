// Recovery on a disk that has no space for a copy of the unsynced end of the file.

import { expect, it } from 'vitest'
import { position } from '../../../loglets/contract.ts'
import { FileLogletProvider } from '../../../loglets/file/file-provider.ts'
import { SimDisk } from '../../simulation/sim-disk.ts'
import { Process, World } from '../../simulation/world.ts'

const entry = new Uint8Array(600).fill(7)

it.each([
  ['a process crash', {}, false],
  ['a failed sync', {}, true],
  ['a reboot with deferred syncs', { sync: '1000ms' }, false],
])('makes the last entry durable after %s', (_, options, failsSync) => {
  const world = new World(1)
  const params = { kind: 'file', options }
  const providerOn = (disk: SimDisk) =>
    new FileLogletProvider({ disk, root: 'loglets', clock: new Process(world) })
  const expectEntry = async (disk: SimDisk): Promise<void> => {
    const loglet = await providerOn(disk).open('a', params)
    expect(await loglet.readNext(position(0), position(1), 1 << 20)).toMatchObject([
      { bytes: entry },
    ])
    expect((await loglet.checkTail()).lostFrom).toBe('sync' in options ? 1 : undefined)
  }
  return world.run(async () => {
    const original = new SimDisk(1200)
    const loglet = await providerOn(original).create('a', params)
    original.faults.failSync = () => failsSync
    const [appended] = await Promise.allSettled([loglet.append([entry])])
    expect(appended.status).toBe(failsSync ? 'rejected' : 'fulfilled')
    const disk = original.fork()
    const interrupted: SimDisk[] = []
    disk.onOperation = () => interrupted.push(disk.fork())
    await expectEntry(disk)
    expect(disk.freeBytes).toBeGreaterThan(200)
    const afterPowerFailure = disk.fork()
    afterPowerFailure.crash(() => 'none')
    for (const copy of [afterPowerFailure, ...interrupted]) await expectEntry(copy)
  }, 60_000)
})

it('frees the space of a trim that a crash has interrupted', () => {
  const world = new World(1)
  const params = { kind: 'file', options: { 'segment.bytes': '4096' } }
  const providerOn = (disk: SimDisk) =>
    new FileLogletProvider({ disk, root: 'loglets', clock: new Process(world) })
  return world.run(async () => {
    const disk = new SimDisk(100_000)
    const loglet = await providerOn(disk).create('a', params)
    for (let i = 0; i < 40; i++) await loglet.append([entry])
    const interrupted: SimDisk[] = []
    disk.onOperation = (name, path) => {
      if (name === 'remove' && path.endsWith('.log')) interrupted.push(disk.fork())
    }
    await loglet.prefixTrim(position(39))
    expect(interrupted.length).toBeGreaterThan(2)
    for (const copy of interrupted) {
      await providerOn(copy).open('a', params)
      expect(await copy.list('loglets/a')).toEqual([expect.stringMatching(/\.log$/), 'trim'])
    }
  }, 60_000)
})
