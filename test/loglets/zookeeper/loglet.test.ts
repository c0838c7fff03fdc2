// ZooKeeper-specific loglet behavior: waiting without polling, data loss, trims, removal and limits.

import { describe, expect, it } from 'vitest'
import { Healer } from '../../../broker/core/engine/healer.ts'
import {
  entryBytesMax,
  type Loglet,
  LogletLostError,
  LogletRefusedError,
  LogletUnavailableError,
  position,
} from '../../../loglets/contract.ts'
import { MemoryMetaStore } from '../../../loglets/metastore/memory.ts'
import { LogletRegistry } from '../../../loglets/registry.ts'
import { VirtualLog } from '../../../loglets/virtual-log/virtual-log.ts'
import {
  entryOf,
  id,
  inWorld,
  nameOf,
  params,
} from '../../support/loglets/zookeeper/sim-loglets.ts'

const root = `/logs/test/${id}`

const namesOf = async (loglet: Loglet, from: number, to: number): Promise<string[]> => {
  const names: string[] = []
  for (let at = from; at < to; )
    for (const item of await loglet.readNext(position(at), position(to), 1 << 20)) {
      names.push(item.kind === 'entry' ? nameOf(item.bytes) : `${item.gap} ${item.from}-${item.to}`)
      at = item.kind === 'entry' ? item.position + 1 : item.to
    }
  return names
}

describe('a zookeeper loglet', () => {
  it('sees appends from other writers without polling', () =>
    inWorld(1, async ({ ensemble, clock, provider }) => {
      const writer = await provider().create(id, params)
      const reader = await provider().open(id, params)
      const first = reader.waitTail(position(0))
      await clock.sleep(1000)
      const before = ensemble.requests
      await clock.sleep(60_000)
      expect(ensemble.requests).toBe(before)
      await writer.append(entryOf('a'))
      expect(await first).toEqual({ tail: 1, sealed: false })
      const second = reader.waitTail(position(1))
      await clock.sleep(1000)
      await writer.seal()
      expect(await second).toEqual({ tail: 1, sealed: true })
    }))

  it('reports exactly the lost entry when one is deleted manually', () =>
    inWorld(2, async ({ ensemble, clock, provider }) => {
      const loglet = await provider().create(id, params)
      for (const name of ['a', 'b', 'c', 'd']) await loglet.append(entryOf(name))
      await ensemble.connect().multi([{ type: 'delete', path: `${root}/e/n0000000001` }])
      await clock.sleep(100)
      expect(await namesOf(loglet, 0, 4)).toEqual(['a', 'lost 1-2', 'c', 'd'])
      // Positions are unaffected, and a trim can pass the hole.
      expect(await loglet.append(entryOf('e'))).toBe(4)
      expect(await loglet.prefixTrim(position(3))).toBe(3)
      expect(await namesOf(loglet, 0, 5)).toEqual(['trimmed 0-3', 'd', 'e'])
    }))

  it('does not report an entry as lost because a server lags', () =>
    inWorld(3, async ({ ensemble, provider }) => {
      ensemble.lagMs = 2000
      const writer = await provider().create(id, params)
      const reader = await provider().open(id, params)
      for (let n = 0; n < 20; n++) {
        const at = await writer.append(entryOf(`${n}`))
        ensemble.expire()
        expect(await namesOf(reader, at, at + 1)).toEqual([`${n}`])
      }
    }))

  it('stores entries of 16 MiB, and reads slices of them without the rest', () =>
    inWorld(4, async ({ ensemble, provider }) => {
      const loglet = await provider().create(id, params)
      const [before, large, after] = await Promise.all([
        loglet.append(entryOf('before')),
        loglet.append(entryOf('large', entryBytesMax)),
        loglet.append(entryOf('after')),
      ])
      expect([before, large, after]).toEqual([0, 1, 2])
      expect(await namesOf(loglet, 0, 3)).toEqual(['before', 'large', 'after'])
      const read = ensemble.requests
      const start = 6 * 1_000_000
      const [slice] = await loglet.readSlices([{ position: position(1), start, length: 12 }])
      expect(Buffer.from(slice as Uint8Array).toString()).toBe('large large ')
      expect(ensemble.requests - read).toBe(2)
    }))

  it('reads each node once, however many slices lie in it', () =>
    inWorld(4, async ({ ensemble, provider }) => {
      const loglet = await provider().create(id, params)
      await Promise.all([
        loglet.append(entryOf('small', 60_000)),
        loglet.append(entryOf('large', 600_000)),
      ])
      const slices = [1, 0].flatMap(at =>
        Array.from({ length: 1000 }, (_, i) => ({
          position: position(at),
          start: i * (at ? 600 : 60),
          length: 12,
        })),
      )
      const before = ensemble.requests
      await namesOf(loglet, 0, 2)
      const nodes = ensemble.requests - before
      const texts = (await loglet.readSlices(slices)).map(bytes =>
        Buffer.from(bytes as Uint8Array).toString(),
      )
      expect(texts).toEqual(slices.map(slice => (slice.position ? 'large large ' : 'small small ')))
      expect(ensemble.requests - before).toBe(2 * nodes)
    }))

  it('deletes trimmed entries, and resumes after its process has exited', () =>
    inWorld(5, async ({ ensemble, clock, provider }) => {
      const loglet = await provider().create(id, params)
      const sizes = [16, 300_000, 16, 500_000, 16]
      await Promise.all(sizes.map((size, n) => loglet.append(entryOf(`${n}`, size))))
      const below = (name: string): number =>
        ensemble.paths.filter(path => path.startsWith(`${root}/${name}/`)).length
      expect([below('e'), below('p')]).toEqual([5, 7])
      ensemble.elect(2000)
      const trimming = loglet.prefixTrim(position(4))
      await clock.sleep(2000)
      await trimming
      // Before it could delete anything.
      await loglet.close()
      expect(below('e')).toBe(5)
      const again = await provider().open(id, params)
      expect(await again.prefixTrim(position(0))).toBe(4)
      await clock.sleep(5000)
      expect([below('e'), below('p'), below('d')]).toEqual([1, 0, 0])
      expect(await namesOf(again, 0, 5)).toEqual(['trimmed 0-4', '4'])
    }))

  it('leaves no parts of an entry that was refused or whose writer died', () =>
    inWorld(6, async ({ ensemble, clock, provider }) => {
      const loglet = await provider().create(id, params)
      await loglet.append(entryOf('a'))
      const parts = (): number =>
        ensemble.paths.filter(path => path.startsWith(`${root}/p/`)).length
      const refused = loglet.append(entryOf('b', 8 << 20)).catch((error: unknown) => error)
      while (parts() < 3) await clock.sleep(0.1)
      ensemble.full = true
      const error = (await refused) as LogletRefusedError
      expect(error).toBeInstanceOf(LogletRefusedError)
      expect([error.reason, error.outcome]).toEqual(['no-space', 'refused'])
      expect(error.message).toContain('setquota')
      await clock.sleep(1000)
      expect(parts()).toBe(0)
      ensemble.full = false

      const dying = provider()
      const half = await dying.open(id, params)
      half.append(entryOf('c', 8 << 20)).catch(() => {})
      while (parts() < 3) await clock.sleep(0.1)
      ensemble.silence()
      await clock.sleep(1000)
      expect(parts()).toBeGreaterThan(2)
      const third = await provider().open(id, params)
      for (const name of ['d', 'e']) await third.append(entryOf(name))
      await third.prefixTrim(position(3))
      await clock.sleep(5000)
      expect(parts()).toBe(0)
    }))

  it('is removed completely, even if ZooKeeper cannot list its entries', () =>
    inWorld(7, async ({ ensemble, provider }) => {
      const loglet = await provider().create(id, params)
      const before = ensemble.paths.filter(path => !path.startsWith(root))
      const entry = entryOf('a')
      await Promise.all(Array.from({ length: 5000 }, () => loglet.append(entry)))
      await loglet.append(entryOf('b', 300_000))
      await loglet.close()
      ensemble.replyBytesMax = 64 << 10
      await expect(ensemble.connect().children(`${root}/e`)).rejects.toThrow('connection')
      const removing = provider()
      await removing.remove(id, params)
      expect(ensemble.paths).toEqual(before)
      await removing.remove(id, params)
    }))

  // Regression: a process with a stale chain mistook the removed loglet's end for the trim point, hiding a copy's
  // entries.
  it('appears lost, not trimmed, to remaining users after it is removed', () =>
    inWorld(9, async ({ provider }) => {
      const loglet = await provider().create(id, params)
      await Promise.all(['a', 'b', 'c'].map(name => loglet.append(entryOf(name))))
      await loglet.prefixTrim(position(1))
      const removing = provider().remove(id, params)
      await expect(loglet.prefixTrim(position(3))).rejects.toBeInstanceOf(LogletLostError)
      await removing
      await expect(namesOf(loglet, 1, 3)).rejects.toBeInstanceOf(LogletLostError)
      expect(await loglet.prefixTrim(position(0))).toBe(1)
    }))

  it('forces a new segment before the ZooKeeper counter overflows', () =>
    inWorld(8, async ({ world, ensemble, clock, provider }) => {
      const log = await VirtualLog.open({
        metaStore: new MemoryMetaStore(),
        registry: new LogletRegistry([provider()]),
        clock,
        random: world.rng,
        initialSpec: `zookeeper://${params.address}`,
      })
      await log.append(entryOf('a'))
      const first = log.chain.segments[0]?.id
      ensemble.skip(`/logs/test/${first}/e`, 1_000_000_000)
      await log.append(entryOf('b'))
      const failure = await log.append(entryOf('c')).catch((error: unknown) => error as Error)
      expect((failure as Error).cause).toBeInstanceOf(LogletUnavailableError)
      expect((failure as Error).message).toContain('a new segment')
      const healer = new Healer({ log, clock, random: world.rng, onError: () => {} })
      await healer.heal(0, 'append failed')
      expect(await log.append(entryOf('c'))).toEqual({ lsn: 1_000_000_002, segmentIndex: 1 })
    }))
})
