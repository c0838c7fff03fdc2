// File loglets on several log directories: placement, and disks that fill up or disappear.

import { describe, expect, it, onTestFinished } from 'vitest'
import { Healer, isUnavailable } from '../../../broker/core/engine/healer.ts'
import { LogletSealedError, lsn } from '../../../loglets/contract.ts'
import { LogDirsProvider } from '../../../loglets/file/log-dirs-provider.ts'
import { MemoryMetaStore } from '../../../loglets/metastore/memory.ts'
import { nodeClock, nodeRandom } from '../../../loglets/ports/node-clock.ts'
import { LogletRegistry } from '../../../loglets/registry.ts'
import { VirtualLog } from '../../../loglets/virtual-log/virtual-log.ts'
import { SimDisk } from '../../simulation/sim-disk.ts'
import { diskBytes, logDirsOn, SizedDisk } from './sized-disk.ts'

async function setUp(spec = 'striped:auto:file') {
  const disks = { a: new SizedDisk(), b: new SizedDisk(), c: new SizedDisk() }
  const time = { now: 0 }
  const dirs = await logDirsOn(new SimDisk(), disks, { ...nodeClock, now: () => time.now })
  const registry = new LogletRegistry([new LogDirsProvider({ dirs, clock: nodeClock })])
  const ports = { clock: nodeClock, random: nodeRandom }
  const metaStore = new MemoryMetaStore()
  const log = await VirtualLog.open({ ...ports, metaStore, registry, initialSpec: spec })
  onTestFinished(() => log.close())
  const healer = new Healer({ ...ports, log, onError: () => {} })
  const acked = new Map<number, number>()
  /** Retries as the broker does. Rejects with what a client would see. */
  const append = async (bytes = 100): Promise<void> => {
    const value = acked.size % 256
    for (;;) {
      const { index } = log.chain.segments.at(-1) ?? { index: 0 }
      try {
        acked.set((await log.append([new Uint8Array(bytes).fill(value)])).lsn, value)
        return
      } catch (error) {
        const { cause } = error as Error
        if (cause instanceof LogletSealedError) await log.waitWritable(index)
        else if (isUnavailable(error)) await healer.heal(index, 'test')
        else throw cause
      }
    }
  }
  const expectAllReadable = async (): Promise<void> => {
    for (const [at, value] of acked) {
      const [item] = await log.readNext(lsn(at), lsn(at + 1), 1)
      expect(item?.kind === 'entry' && item.bytes[0]).toBe(value)
    }
  }
  const placements = (): readonly string[] =>
    log.chain.segments.map(({ placement = [] }) => placement.toSorted().join(''))
  return { disks, dirs, registry, time, append, acked, expectAllReadable, placements }
}

describe('placement', () => {
  it('follows the free space, and leaves out unusable directories', async () => {
    const { disks, dirs, registry } = await setUp()
    disks.a.faults.spaceLeft = diskBytes / 4
    disks.b.faults.spaceLeft = diskBytes / 2
    await dirs.refresh()
    expect(registry.place('file')).toEqual(['c'])
    expect(registry.place('striped:auto:file')).toEqual(['c', 'b', 'a'])
    expect(registry.place('striped:4:file')).toEqual(['c', 'b', 'a', 'c'])
    await disks.c.remove('loglets')
    await dirs.refresh()
    expect(dirs.all.map(({ state }) => state)).toEqual(['cordoned', 'online', 'online', 'offline'])
    expect(registry.place('striped:auto:file')).toEqual(['b', 'a'])
    // Disk a is the limit, and keeps an eighth of its size free.
    expect(dirs.capacity(2)).toBe(2 * (diskBytes / 4 - diskBytes / 8))
    expect(dirs.capacity(3)).toBe(3 * (diskBytes / 4 - diskBytes / 8))
  })

  it('uses the space that the state needs last, when all disks are nearly full', async () => {
    const [data, other] = [new SizedDisk(), new SizedDisk()]
    const dirs = await logDirsOn(data, { other })
    dirs.data.isCordoned = false
    dirs.data.reservedBytes = () => 25_000
    const targetsAt = async (dataFree: number, otherFree: number): Promise<readonly string[]> => {
      data.reportedFree = dataFree
      other.reportedFree = otherFree
      await dirs.refresh()
      expect(dirs.usable()).toEqual([])
      return dirs.targets().map(({ path }) => path)
    }
    expect(await targetsAt(70_000, 60_000)).toEqual(['/other'])
    // Deletions and trims must still find space.
    expect(await targetsAt(70_000, 10_000)).toEqual(['/data'])
  })

  it('is not stored for a log in the data directory', async () => {
    const dirs = await logDirsOn(new SimDisk(), {})
    dirs.data.isCordoned = false
    const registry = new LogletRegistry([new LogDirsProvider({ dirs, clock: nodeClock })])
    for (const spec of ['file', 'striped:2:file', 'striped:auto:file'])
      expect(registry.place(spec)).toBeUndefined()
    expect(() => registry.validate('striped:2,servers=disjoint:file')).toThrow(/no option servers/)
  })

  it('writes nothing to the mount point of a disk that was just unmounted', async () => {
    const { disks, registry } = await setUp()
    await disks.a.remove('loglets')
    const created = registry.create('000009-abcdef', 'file', undefined, ['a'])
    await expect(created).rejects.toMatchObject({ code: 'LOGLET_UNAVAILABLE' })
    expect(await disks.a.exists('loglets')).toBe(false)
  })
})

describe('a full disk', () => {
  it('is left with one reconfiguration, even without a byte for the seal', async () => {
    const { disks, dirs, append, placements, expectAllReadable } = await setUp()
    await append()
    disks.b.faults.spaceLeft = 0
    for (let round = 0; round < 5; round++) {
      await Promise.all(Array.from({ length: 8 }, () => append()))
      await dirs.refresh()
    }
    expect(placements()).toEqual(['abc', 'ac'])
    await expectAllReadable()
  })

  it('refuses appends only once the other disks are full too', async () => {
    const { append, acked, placements, expectAllReadable } = await setUp('file')
    const fill = async (): Promise<void> => {
      for (;;) await append(32 << 10)
    }
    await expect(fill()).rejects.toMatchObject({ reason: 'no-space', outcome: 'refused' })
    await expect(append(32 << 10)).rejects.toMatchObject({ reason: 'no-space' })
    expect(placements().toSorted()).toEqual(['a', 'b', 'c'])
    expect(acked.size * (32 << 10)).toBeGreaterThan(2.7 * diskBytes)
    await expectAllReadable()
  })

  it('is used again at twice the free space at which it was left', async () => {
    const { disks, dirs } = await setUp()
    const states: unknown[] = []
    for (const share of [15, 17, 15, 9, 8]) {
      disks.a.faults.spaceLeft = Math.floor(diskBytes / share)
      await dirs.refresh()
      states.push(dirs.get('a')?.state)
    }
    expect(states).toEqual(['online', 'full', 'full', 'full', 'online'])
  })

  it('that reports free space is retried with backoff', async () => {
    const { disks, dirs, time, append } = await setUp()
    disks.a.reportedFree = diskBytes
    disks.a.faults.spaceLeft = 0
    for (let i = 0; i < 3; i++) await append()
    const stateAt = async (now: number): Promise<unknown> => {
      time.now = now
      await dirs.refresh()
      return dirs.get('a')?.state
    }
    disks.a.faults.spaceLeft = 0
    expect(await stateAt(59_000)).toBe('full')
    // The reserve does not fit, which counts as another refusal.
    expect(await stateAt(60_000)).toBe('full')
    disks.a.faults.spaceLeft = diskBytes
    expect(await stateAt(179_000)).toBe('full')
    expect(await stateAt(180_000)).toBe('online')
  })
})
