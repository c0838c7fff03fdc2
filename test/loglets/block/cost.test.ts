// The store requests of block loglets that several nodes share, on the simulator's clock.

import { describe, expect, it } from 'vitest'
import { type Loglet, position } from '../../../loglets/contract.ts'
import { parseS3Address } from '../../../loglets/s3/s3-address.ts'
import {
  entryOf,
  follow,
  headBytes,
  headsOf,
  id,
  paramsOf,
  startPair,
} from '../../support/loglets/block/follower.ts'
import {
  latencyMs,
  MeteredCluster,
  requestsOf,
} from '../../support/loglets/block/metered-cluster.ts'

describe('a node that follows the tail', () => {
  it('gets heads and slices from the sequencer, and neither reads the store', () =>
    MeteredCluster.run(async cluster => {
      const { sequencer, follower } = await startPair(cluster)
      const traffic = await cluster.measure(() => follow(sequencer, follower))
      expect(traffic).toMatchObject({ put: 10, readBytes: 0, ms: 10 * latencyMs })
      expect(requestsOf(traffic)).toBeLessThanOrEqual(11)
    }))

  it('reads the store if the entries are no longer in memory', () =>
    MeteredCluster.run(async cluster => {
      const { sequencer, follower } = await startPair(cluster, { cacheBytesMax: 100 })
      const { readBytes, ms } = await cluster.measure(() => follow(sequencer, follower))
      expect(readBytes).toBeGreaterThan(10_000)
      expect(ms).toBeLessThan(10 * 8 * latencyMs)
    }))

  it.each(['pause', 'kill'] as const)('waits at most once for a sequencer after a %s', fault =>
    MeteredCluster.run(async cluster => {
      const { n1, sequencer, follower } = await startPair(cluster)
      await follow(sequencer, follower)
      n1.process[fault]()
      const { ms } = await cluster.measure(async () => {
        for (let n = 1; n <= 10; n++)
          expect(
            await follower.readSlices([{ position: position(n), start: 99, length: 1 }]),
          ).toEqual([Uint8Array.of(n)])
      })
      expect(ms).toBeLessThan(1000 + 12 * latencyMs)
    }),
  )

  it('combines slices from the sequencer and from the store', () =>
    MeteredCluster.run(async cluster => {
      const { sequencer, follower } = await startPair(cluster, { cacheBytesMax: 3500 })
      await follow(sequencer, follower)
      const order = [10, 1, 9, 2, 2, 10]
      const slices = order.map((n, i) => ({ position: position(n), start: 50 + i, length: 2 }))
      for (const loglet of [sequencer, follower]) {
        expect(await loglet.readSlices(slices)).toEqual(order.map(n => Uint8Array.of(n, n)))
        const outside = [{ position: position(10), start: 999, length: 2 }]
        await expect(loglet.readSlices(outside)).rejects.toThrow(RangeError)
      }
    }))

  it('sees the appends of an unknown writer: in checkTail at once, and by polling', () =>
    MeteredCluster.run(async cluster => {
      const { sequencer, follower } = await startPair(cluster)
      const { provider } = cluster.addNode('n3', { isMember: false })
      const stranger = await provider.open(id, paramsOf())
      await stranger.append([entryOf(1)])
      const { ms } = await cluster.measure(() => headsOf(follower, 1, 2))
      expect(ms).toBeLessThan(6000)
      for (const loglet of [follower, sequencer]) {
        const at = await stranger.append([entryOf(2)])
        expect(await loglet.checkTail()).toEqual({ tail: at + 1, sealed: false })
      }
    }))
})

describe('a flush interval', () => {
  const create = (cluster: MeteredCluster): Promise<Loglet> =>
    cluster.addNode('n1', { isMember: false }).provider.create(id, paramsOf('log?flush=2000ms'))

  it('delays only a partial block that follows another block', () =>
    MeteredCluster.run(async cluster => {
      const loglet = await create(cluster)
      const appendMs = async (bytes: number): Promise<number> =>
        (await cluster.measure(() => loglet.append([entryOf(0, bytes)]))).ms
      await appendMs(100)
      expect(await appendMs(100)).toBe(2000)
      expect(await appendMs(4 << 20)).toBe(latencyMs)
      await cluster.clock.sleep(2000)
      expect(await appendMs(100)).toBe(latencyMs)
    }))

  it.each(['seal', 'close'] as const)('does not delay a %s, which refuses waiting appends', end =>
    MeteredCluster.run(async cluster => {
      const loglet = await create(cluster)
      await loglet.append([entryOf(0)])
      const waiting = loglet.append([entryOf(1)]).catch(error => error as unknown)
      expect((await cluster.measure(() => loglet[end]())).ms).toBeLessThan(10 * latencyMs)
      expect(await waiting).toMatchObject({ outcome: 'refused' })
    }),
  )

  it('does not starve one of two competing writers', () =>
    MeteredCluster.run(async cluster => {
      const params = paramsOf('log?flush=250ms')
      const busy = await cluster.addNode('n1').provider.create(id, params)
      const other = await cluster.addNode('n2', { isMember: false }).provider.open(id, params)
      void (async () => {
        for (;;) await busy.append([entryOf(0)])
      })()
      for (let n = 0; n < 5; n++) {
        await cluster.clock.sleep(1000)
        expect((await cluster.measure(() => other.append([entryOf(1)]))).ms).toBeLessThan(2000)
      }
    }))

  it('is validated', () => {
    expect(parseS3Address('logs/a?flush=250ms').flushMs).toBe(250)
    for (const value of ['250', '9ms', '2001ms', '1s', '-5ms', '0.5ms'])
      expect(() => parseS3Address(`logs/a?flush=${value}`)).toThrow('from 10ms to 2000ms')
  })
})

describe('a replay', () => {
  const blocks = 12
  const entries = Array.from({ length: 4 * blocks }, (_, n) => entryOf(n, 256 << 10))
  const heads = entries.map(entry => entry.subarray(0, headBytes))

  async function written(cluster: MeteredCluster): Promise<Loglet> {
    const writer = await cluster.addNode('n1', { isMember: false }).provider.create(id, paramsOf())
    for (let n = 0; n < entries.length; n += 4)
      await Promise.all(entries.slice(n, n + 4).map(entry => writer.append([entry])))
    const reader = await cluster.addNode('n2').provider.open(id, paramsOf())
    await reader.checkTail()
    return reader
  }

  it('reads only the heads of large blocks, in parallel', () =>
    MeteredCluster.run(async cluster => {
      const reader = await written(cluster)
      const traffic = await cluster.measure(async () =>
        expect(await headsOf(reader, 0, entries.length)).toEqual(heads),
      )
      expect(traffic).toMatchObject({ get: blocks, ms: latencyMs })
      expect(traffic.readBytes).toBeLessThan(2 * headBytes * entries.length)
    }))

  it.each([
    ['corrupt', (object: Uint8Array) => object.fill(0xff, object.length - 10, object.length - 9)],
    ['missing', (object: Uint8Array) => object.subarray(0, -(12 + 4 * (4 + headBytes)))],
  ])('reads the entries if the copy of their heads is %s', (_, damage) =>
    MeteredCluster.run(async cluster => {
      const reader = await written(cluster)
      const { objects } = cluster.store
      for (const [key, object] of objects) if (key.includes('/b/')) objects.set(key, damage(object))
      const { readBytes } = await cluster.measure(async () =>
        expect(await headsOf(reader, 0, entries.length)).toEqual(heads),
      )
      expect(readBytes).toBeGreaterThan(blocks << 20)
    }),
  )
})
