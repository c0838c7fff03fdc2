// The metastore on a simulated ensemble: the common contract, and writes whose response is lost.

import { describe, expect, it } from 'vitest'
import { nodeClock } from '../../../loglets/ports/node-clock.ts'
import { ZooKeeperMetaStore } from '../../../loglets/zookeeper/zookeeper-metastore.ts'
import { SimZooKeeper } from '../../simulation/sim-zookeeper.ts'
import { realTime } from '../../support/loglets/zookeeper/sim-loglets.ts'

const text = (s: string): Uint8Array => new TextEncoder().encode(s)
const said = (bytes: Uint8Array | undefined): string | undefined =>
  bytes === undefined ? undefined : new TextDecoder().decode(bytes)
const path = '/logs/a/register'

function storeOn(ensemble: SimZooKeeper): ZooKeeperMetaStore {
  return new ZooKeeperMetaStore({ zookeeper: ensemble.connect(), path, clock: nodeClock })
}

describe('the zookeeper metastore', () => {
  it('is at version 0 before the first write, and compares versions afterwards', async () => {
    const store = storeOn(new SimZooKeeper({ time: realTime() }))
    expect(await store.read()).toEqual({ value: undefined, version: 0 })
    expect(await store.write(text('one'), 0)).toEqual({ ok: true, version: 1 })
    expect(await store.write(text('two'), 1)).toEqual({ ok: true, version: 2 })
    for (const stale of [0, 1, 3]) {
      const result = await store.write(text('late'), stale)
      expect([result.ok, result.version]).toEqual([false, 2])
      expect(said(result.ok ? undefined : result.value)).toBe('two')
    }
  })

  it('lets one of many writers win, even if all write the same', async () => {
    const ensemble = new SimZooKeeper({ time: realTime() })
    const stores = Array.from({ length: 5 }, () => storeOn(ensemble))
    for (let version = 0; version < 10; version++) {
      const results = await Promise.all(stores.map(store => store.write(text('same'), version)))
      expect(results.filter(result => result.ok)).toHaveLength(1)
    }
  })

  it('reads earlier writes through a lagging server', async () => {
    const ensemble = new SimZooKeeper({ time: realTime(), lagMs: 30 })
    const [writer, reader] = [storeOn(ensemble), storeOn(ensemble)]
    for (let version = 0; version < 10; version++) {
      await writer.write(text(`${version}`), version)
      expect(said((await reader.read()).value)).toBe(`${version}`)
    }
  })

  it('determines the outcome of a write whose response was lost', async () => {
    const ensemble = new SimZooKeeper({ time: realTime(), latencyMs: 4 })
    const store = storeOn(ensemble)
    let version = 0
    for (let round = 0; round < 30; round++) {
      const writing = store.write(text(`${round}`), version)
      ensemble.time.at(round % 13, () => ensemble.drop())
      expect(await writing).toEqual({ ok: true, version: ++version })
    }
    expect(said((await store.read()).value)).toBe('29')
  })

  it('rejects a value that is too large for a node', async () => {
    const store = storeOn(new SimZooKeeper({ time: realTime() }))
    await expect(store.write(new Uint8Array(1_000_001), 0)).rejects.toThrow('trim the log')
  })
})
