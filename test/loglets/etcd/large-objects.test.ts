// Objects larger than one etcd request are written atomically and leave no orphaned chunks.

import { describe, expect, it } from 'vitest'
import type { FakeEtcd } from '../../support/loglets/etcd/fake-etcd.ts'
import { until } from '../../support/until.ts'
import { ManualClock } from './manual-clock.ts'
import { startFakes, storeOn } from './setup.ts'

const size = 3 << 20
const whole = Buffer.alloc(size, 'some bytes, again and again; ')
const other = Buffer.alloc(size, 'others')

async function start(): Promise<FakeEtcd> {
  return (await startFakes(1))[0] as FakeEtcd
}

describe('a large object in etcd', () => {
  it('is read in parts, and deleted with all its chunks', async () => {
    const fake = await start()
    const store = storeOn([fake])
    expect(await store.create('a', [whole])).toBe(true)
    expect(whole.equals((await store.get('a')) as Uint8Array)).toBe(true)
    const part = await store.get('a', { from: 1_000_000, to: 2_900_000 })
    expect(whole.subarray(1_000_000, 2_900_000).equals(part as Uint8Array)).toBe(true)
    await store.remove(['a'])
    expect(fake.cluster.keys).toEqual([])
  })

  it('is written concurrently with many others', async () => {
    const store = storeOn([await start()])
    const keys = Array.from({ length: 30 }, (_, i) => `a/${i}`)
    const made = await Promise.all(keys.map(key => store.create(key, [whole.subarray(0, 1 << 20)])))
    expect(made.every(Boolean)).toBe(true)
    expect(await store.list('a/', { limit: 100 })).toHaveLength(30)
  })

  it('leaves nothing behind if the key already exists', async () => {
    const fake = await start()
    const store = storeOn([fake])
    await store.create('a', [other])
    const before = fake.cluster.keys
    expect(await store.create('a', [whole])).toBe(false)
    expect(fake.cluster.keys).toEqual(before)
  })

  it('leaves nothing behind if another writer creates the key during the upload', async () => {
    const fake = await start()
    const [store, rival] = [storeOn([fake]), storeOn([fake])]
    const made = await Promise.all([store.create('a', [whole]), rival.create('a', [other])])
    expect(made.filter(Boolean)).toHaveLength(1)
    const found = (await store.get('a')) as Uint8Array
    expect((made[0] ? whole : other).equals(found)).toBe(true)
    expect(fake.cluster.keys).toHaveLength(1 + size / (256 << 10))
  })

  it('is read consistently while it is being replaced', async () => {
    const fake = await start()
    const store = storeOn([fake])
    await store.create('a', [whole])
    const writer = storeOn([fake])
    let reads = 0
    fake.before = async () => {
      if (++reads !== 2) return
      await writer.remove(['a'])
      await writer.create('a', [other])
    }
    expect(other.equals((await store.get('a')) as Uint8Array)).toBe(true)
  })

  it('from a dead writer is cleaned up after an hour', async () => {
    const fake = await start()
    const clock = new ManualClock()
    const dead = storeOn([fake], { clock })
    fake.writeFaults.push(undefined, undefined, 'hang')
    const created = dead.create('a', [whole])
    await until(() => fake.writes === 3)
    await dead.close()
    await expect(created).rejects.toMatchObject({ outcome: 'unknown' })
    const left = fake.cluster.keys
    expect(left).toHaveLength(8)

    const early = storeOn([fake], { clock })
    await early.remove(['b'])
    expect(fake.cluster.keys).toEqual(left)
    clock.advance(3_600_000)
    await early.remove(['b'])
    expect(fake.cluster.keys).toEqual([])
  })
})
