// A crash, a full disk or a damaged file leaves a usable checkpoint, or is repaired from the state store.

import { describe, expect, it } from 'vitest'
import { checkpointName } from '../../../../../broker/core/state/checkpoints/files.ts'
import { crashDisk } from '../../../../simulation/crash.ts'
import { DiskError, type SimDisk } from '../../../../simulation/sim-disk.ts'
import { Rng } from '../../../../simulation/world.ts'
import { type CheckpointNode, dir, expectNoGarbage, nodeWith } from './checkpoint-node.ts'

/** A node with two checkpoints that share files, and changes for a third that drops some. */
async function nodeBeforeThird(): Promise<CheckpointNode> {
  const node = await nodeWith(16)
  await node.advance(1)
  await node.checkpoint()
  await node.advance(1)
  return node
}

describe('a checkpoint that is interrupted', () => {
  it('by a crash at each step leaves a usable one, and the next one is correct', async () => {
    const rng = new Rng(1)
    let step = 0
    for (let isFinished = false; !isFinished; step++) {
      const node = await nodeBeforeThird()
      const { disk } = node
      const crashAt = disk.operations + step
      disk.onOperation = () => {
        if (disk.operations === crashAt) throw new Error('killed')
      }
      isFinished = await node.checkpoint().then(
        () => true,
        () => false,
      )
      disk.onOperation = () => {}
      const oldest = isFinished ? node.applied : node.applied - 1
      for (let i = 0; i < 4; i++) {
        const crashed = disk.fork()
        crashDisk(crashed, rng)
        expect(await node.expectRestorable(crashed)).toBeGreaterThanOrEqual(oldest)
      }
      crashDisk(disk, rng)
      node.restart()
      await node.checkpointer.scrub(0)
      await expectNoGarbage(disk)
      await node.advance(1)
      await node.checkpoint()
      expect(await node.expectRestorable()).toBe(node.applied)
      expect(node.warnings).toEqual([])
    }
    expect(step).toBeGreaterThan(15)
  })

  it.each([0, 1000, 3000, 5000])(
    'by a disk with %d bytes left frees its files',
    async spaceLeft => {
      const node = await nodeBeforeThird()
      const before = node.disk.paths()
      node.disk.faults.spaceLeft = spaceLeft
      await expect(node.checkpoint()).rejects.toMatchObject({ code: 'ENOSPC' })
      expect(node.disk.paths()).toEqual(before)
      node.disk.faults.spaceLeft = Infinity
      await node.advance(0)
      await node.checkpoint()
      expect(await node.expectRestorable()).toBe(node.applied)
    },
  )

  it('by a write that does not read back is not published', async () => {
    const node = await nodeBeforeThird()
    node.disk.onOperation = (name, path) => {
      if (name === 'datasync') node.disk.corrupt(path, 20, byte => byte ^ 1)
    }
    await expect(node.checkpoint()).rejects.toThrow('failed verification')
    expect(await node.expectRestorable()).toBe(node.applied - 1)
  })
})

const damages: Readonly<Record<string, (disk: SimDisk, path: string) => Promise<void>>> = {
  missing: (disk, path) => disk.remove(path),
  truncated: async (disk, path) => (await disk.open(path)).truncate(10),
  corrupt: async (disk, path) => disk.corrupt(path, 30, byte => byte ^ 1),
}

describe.each(Object.entries(damages))('a %s', (kind, damage) => {
  async function nodeWithDamage(): Promise<CheckpointNode> {
    const node = await nodeBeforeThird()
    await damage(node.disk, (await node.dataFiles())[3] as string)
    expect(await node.expectRestorable()).toBeUndefined()
    return node
  }

  it('shared file is repaired by the scrub', async () => {
    const node = await nodeWithDamage()
    await node.checkpointer.scrub(1)
    expect(node.warnings).toEqual(['a checkpoint is corrupt or incomplete; replacing it'])
    expect(await node.expectRestorable()).toBe(node.applied)
  })

  // A checkpoint does not read the files that it inherits.
  if (kind !== 'corrupt')
    it('shared file is not inherited by the next checkpoint', async () => {
      const node = await nodeWithDamage()
      await node.checkpoint()
      expect(await node.expectRestorable()).toBe(node.applied)
    })

  it('manifest falls back to the previous checkpoint until the scrub replaces it', async () => {
    const node = await nodeBeforeThird()
    await node.checkpoint()
    await damage(node.disk, `${dir}/${checkpointName(node.applied)}`)
    expect(await node.expectRestorable()).toBe(node.applied - 1)
    await node.checkpointer.scrub(node.applied)
    expect(await node.expectRestorable()).toBe(node.applied)
    await expectNoGarbage(node.disk)
  })
})

it('an unreadable manifest does not fail the scrub, and its data files are kept', async () => {
  const node = await nodeWith(16)
  const { disk } = node
  const before = disk.fork()
  await node.advance(1)
  const open = disk.open.bind(disk)
  disk.open = (path, options) =>
    path === `${dir}/${checkpointName(1)}`
      ? Promise.reject(new DiskError('EIO', path))
      : open(path, options)
  await node.checkpointer.scrub(1)
  expect(await node.expectRestorable()).toBe(2)
  expect(disk.paths()).toEqual(expect.arrayContaining([...before.paths()]))
  await node.advance(1)
  await node.checkpoint()
  await expectNoGarbage(disk)
})

it('a lack of space does not remove the previous checkpoint while the newest one is corrupt', async () => {
  const node = await nodeBeforeThird()
  const before = await node.dataFiles()
  await node.checkpoint()
  const added = (await node.dataFiles()).find(path => !before.includes(path))
  await node.disk.remove(added as string)
  await node.checkpointer.removePrevious(0)
  expect(await node.expectRestorable()).toBe(node.applied - 1)
})
