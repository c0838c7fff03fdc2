// Moves a log to another metastore, with a crash at every step. The chain is never writable in both, and ends up in the
// new one.

import { describe, expect, it } from 'vitest'
import { type Chain, decodeChain, encodeChain, LogElsewhereError } from '../../loglets/chain.ts'
import { lsn } from '../../loglets/contract.ts'
import { BackendMetaStore } from '../../loglets/metastore/backend-metastore.ts'
import { FileMetaStore } from '../../loglets/metastore/file.ts'
import { forgetChain, handOver, pendingChainOf } from '../../loglets/metastore/handover.ts'
import { MemoryMetaStore } from '../../loglets/metastore/memory.ts'
import type { MetaStore } from '../../loglets/metastore/metastore.ts'
import { nodeClock, nodeRandom } from '../../loglets/ports/node-clock.ts'
import { SimDisk } from '../simulation/sim-disk.ts'

const chain: Chain = {
  version: 3,
  segments: [
    { index: 0, id: 'a', start: lsn(0), end: lsn(5), spec: 'engine://log' },
    { index: 1, id: 'b', start: lsn(5), spec: 'engine://log' },
  ],
}

class DeadError extends Error {}

/**
 * A data directory with a standalone log, the backend with the new metastore, and a process that dies at a given step.
 */
class World {
  disk = new SimDisk()
  readonly engine = new MemoryMetaStore()
  /** The directory is marked as belonging to the cluster. */
  isEntered = false
  private stepsLeft = Number.POSITIVE_INFINITY

  static async begin(): Promise<World> {
    const world = new World()
    const metaStore = world.oldRegister()
    for (let version = 1; version <= chain.version; version++)
      await metaStore.write(encodeChain({ ...chain, version }), version - 1)
    world.disk.onOperation = () => world.step()
    return world
  }

  oldRegister(): MetaStore {
    return new FileMetaStore({ disk: this.disk, dir: 'metastore' })
  }

  newRegister(): BackendMetaStore {
    const { engine, disk } = this
    return new BackendMetaStore({
      // The process may die before the backend gets a request, or before the response arrives.
      store: {
        read: async () => this.around(() => engine.read()),
        write: async (value, expected) => this.around(() => engine.write(value, expected)),
      },
      name: 'engine://register',
      disk,
      dir: 'metastore/engine',
      clock: nodeClock,
      random: nodeRandom,
      initialMembers: ['n1'],
    })
  }

  /** Runs one process, which dies at the given step. Returns whether it finished. */
  async run(diesAt = Number.POSITIVE_INFINITY): Promise<boolean> {
    this.stepsLeft = diesAt
    try {
      await handOver({
        from: this.oldRegister(),
        to: this.newRegister(),
        name: 'engine://register',
        node: 'n1',
        store: 's-1',
        onLeft: () => {
          this.step()
          this.isEntered = true
          this.step()
        },
      })
      return true
    } catch (error) {
      if (this.stepsLeft > 0) throw error
      return false
    } finally {
      this.stepsLeft = Number.POSITIVE_INFINITY
    }
  }

  /** The chains that are writable now, old metastore first. */
  async owners(): Promise<readonly (Chain | undefined)[]> {
    return [await chainIn(this.oldRegister()), await chainIn(this.newRegister())]
  }

  private step(): void {
    if (--this.stepsLeft <= 0) throw new DeadError('the process died')
  }

  private async around<T>(work: () => Promise<T>): Promise<T> {
    this.step()
    const result = await work()
    this.step()
    return result
  }
}

async function chainIn(metaStore: MetaStore): Promise<Chain | undefined> {
  const { value } = await metaStore.read()
  try {
    return value === undefined ? undefined : decodeChain(value)
  } catch (error) {
    if (error instanceof LogElsewhereError) return undefined
    throw error
  }
}

const moved = { ...chain, version: 4 }

describe('a log that moves to another metastore', () => {
  it('arrives with the next version, and the old metastore records where it went', async () => {
    const world = await World.begin()
    expect(await world.run()).toBe(true)
    expect(await world.owners()).toEqual([undefined, moved])
    expect(world.isEntered).toBe(true)
    expect(await pendingChainOf(world.oldRegister())).toEqual(chain)
    await forgetChain(world.oldRegister())
    expect(await pendingChainOf(world.oldRegister())).toBeUndefined()
    await expect(
      world
        .oldRegister()
        .read()
        .then(({ value }) => decodeChain(value as Uint8Array)),
    ).rejects.toThrow(/moved to the metastore engine:\/\/register/)
    expect(await world.run()).toBe(true)
  })

  it.each(['all', 'none'] as const)(
    'has one owner at most, wherever processes die, and %s of what was not synced is kept',
    async kept => {
      let deaths = 0
      for (let first = 1, isOver = false; !isOver; first++)
        for (const second of [1, 4, 9, Number.POSITIVE_INFINITY]) {
          const world = await World.begin()
          for (const diesAt of [first, second]) {
            isOver = await world.run(diesAt)
            if (isOver) break
            deaths++
            world.disk.crash(() => kept)
            const [old, now] = await world.owners()
            expect([old, now]).toContain(undefined)
            if (old === undefined) expect([undefined, moved]).toContainEqual(now)
            else expect(old).toEqual(chain)
            if (now !== undefined) expect(world.isEntered).toBe(true)
          }
          expect(await world.run()).toBe(true)
          expect(await world.owners()).toEqual([undefined, moved])
          isOver &&= second === 1
          if (isOver) break
        }
      expect(deaths).toBeGreaterThan(50)
    },
  )

  it('stays where it is if the new metastore has, or expects, another log', async () => {
    const world = await World.begin()
    const other = encodeChain({ ...chain, version: 1 })
    await world.newRegister().write(other, 0)
    await expect(world.run()).rejects.toThrow(/already has a log/)
    expect((await world.owners())[0]).toEqual(chain)

    const late = await World.begin()
    await late.run(12)
    const unrelated = {
      from: late.oldRegister(),
      to: late.newRegister(),
      name: 'engine://register',
    }
    await expect(
      handOver({ ...unrelated, node: 'n2', store: 's-2', onLeft: () => {} }),
    ).rejects.toThrow(/expects the log of node n1/)
  })

  it('is not mistaken for the log of a different metastore in the settings', async () => {
    const world = await World.begin()
    await world.run()
    const elsewhere = await World.begin()
    elsewhere.disk = world.disk
    await elsewhere.disk.remove('metastore/engine')
    await expect(elsewhere.run()).rejects.toThrow(/was moved to the metastore engine:\/\/register/)
  })
})
