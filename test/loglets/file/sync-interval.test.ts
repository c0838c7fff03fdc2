// File loglets that ack before they sync (`sync=…ms`): when they sync, and what they report after a failed sync.

import { describe, expect, it } from 'vitest'
import type { Loglet } from '../../../loglets/contract.ts'
import { FileLogletProvider } from '../../../loglets/file/file-provider.ts'
import { unsyncedPositionsMax } from '../../../loglets/file/sync-interval.ts'
import type { Disk } from '../../../loglets/ports/ports.ts'
import { LogletRegistry } from '../../../loglets/registry.ts'
import { SimDisk } from '../../simulation/sim-disk.ts'
import { Process, type Rng, World } from '../../simulation/world.ts'
import { id, inWorld, registryOf } from './sim-registry.ts'

it.each(['0ms', '9ms', '60001ms', '1000', '1s', '1e3ms', '-5ms', '1.5ms', '01000ms'])(
  'sync=%s is refused with what to write instead',
  text => {
    const registry = registryOf(new SimDisk(), new Process(new World(1)), undefined)
    expect(() => registry.validate(`striped:2:file,sync=${text}`)).toThrow(
      `sync=${text}: use whole milliseconds from 10ms to 60000ms, for example sync=1000ms`,
    )
  },
)

/** A disk whose syncs take `syncMs`, and the start time of each sync. */
async function slowDisk(
  process: Process,
  syncMs: number,
): Promise<{ readonly disk: Disk; readonly syncs: number[] }> {
  const disk = process.disk(new SimDisk(), () => 0)
  const syncs: number[] = []
  const open: Disk['open'] = async (path, options) => {
    const file = await disk.open(path, options)
    const datasync = async (): Promise<void> => {
      syncs.push(process.now())
      await process.sleep(syncMs)
      await file.datasync()
    }
    return { ...file, datasync }
  }
  await disk.mkdir('loglets')
  return { disk: { ...disk, open }, syncs }
}

function createOn(disk: Disk, process: Process, random: Rng, spec: string): Promise<Loglet> {
  const provider = new FileLogletProvider({ disk, root: 'loglets', clock: process })
  return new LogletRegistry([provider]).create(id, spec, { clock: process, random })
}

it('syncs early enough that acks never wait for it while the disk keeps up', async () => {
  const syncMs = 8
  let longest = 0
  await inWorld(1, async world => {
    const process = new Process(world)
    const { disk } = await slowDisk(process, syncMs)
    const loglet = await createOn(
      disk,
      process,
      world.rng,
      `file,sync=1000ms,segment.bytes=${1 << 30}`,
    )
    // The first one is synced before its ack.
    await loglet.append([new Uint8Array(1)])
    for (let mb = 0; mb < 48; mb++) {
      const start = process.now()
      await loglet.append([new Uint8Array(1 << 20)])
      longest = Math.max(longest, process.now() - start)
      await process.sleep(1)
    }
    await loglet.close()
  })
  expect(longest).toBeLessThan(syncMs)
})

it('an early sync does not delay the next one beyond the interval', async () => {
  const [intervalMs, syncMs] = [50, 20]
  await inWorld(1, async world => {
    const process = new Process(world)
    const { disk, syncs } = await slowDisk(process, syncMs)
    const loglet = await createOn(disk, process, world.rng, `file,sync=${intervalMs}ms`)
    await loglet.append([new Uint8Array(1)])
    await loglet.append([new Uint8Array(1)])
    await process.sleep(intervalMs - 12)
    for (let mb = 0; mb < 9; mb++) await loglet.append([new Uint8Array(1 << 20)])
    await process.sleep(2)
    await loglet.append([new Uint8Array(1)])
    const ackedAt = process.now()
    expect(syncs.at(-1), 'an early sync has begun').toBeLessThan(ackedAt)
    await process.sleep(4 * intervalMs)
    const next = syncs.find(at => at >= ackedAt) ?? Number.POSITIVE_INFINITY
    expect(next - ackedAt).toBeLessThanOrEqual(intervalMs)
    await loglet.close()
  })
})

describe('a file loglet that syncs at an interval', () => {
  it('acks before it syncs, except for the first entries after an idle period', async () => {
    await inWorld(1, async world => {
      const disk = new SimDisk()
      await disk.mkdir('loglets')
      const process = new Process(world)
      const loglet = await registryOf(disk, process, 'one').create(id, 'file,sync=50ms')
      const syncs = { count: 0 }
      disk.onOperation = name => {
        if (name === 'datasync') syncs.count++
      }
      await loglet.append([Uint8Array.of(1)])
      expect(syncs.count).toBe(1)
      for (let n = 0; n < 10; n++) await loglet.append([Uint8Array.of(n)])
      expect(syncs.count).toBe(1)
      await loglet.sync?.()
      expect(syncs.count).toBe(2)
      expect(disk.unsynced()).toEqual([])
      await loglet.append([Uint8Array.of(1)])
      expect(syncs.count).toBe(2)
      await process.sleep(60)
      expect(disk.unsynced()).toEqual([])
      await loglet.close()
    })
  })

  it('trusts neither the disk nor the page cache after a failed sync', async () => {
    await inWorld(1, async world => {
      const disk = new SimDisk()
      await disk.mkdir('loglets')
      const process = new Process(world)
      const loglet = await registryOf(disk, process, 'one').create(id, 'file,sync=50ms')
      await loglet.append([Uint8Array.of(1)])
      await loglet.append([Uint8Array.of(2)])
      disk.faults.failSync = path => path.endsWith('.log')
      await expect(loglet.sync?.()).rejects.toMatchObject({ code: 'LOGLET_FAILED' })
      await process.sleep(10)
      process.kill()
      disk.faults.failSync = () => false
      // Same boot, but the kernel may have evicted the pages that it failed to write.
      disk.crash(({ kind }) => (kind === 'name' ? 'all' : 'none'))
      const again = await registryOf(disk, new Process(world), 'one').open(id, 'file,sync=50ms')
      const tail = 1 + unsyncedPositionsMax
      expect(await again.checkTail()).toEqual({ tail, sealed: true, lostFrom: 1 })
    })
  })
})
