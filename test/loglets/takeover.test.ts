// A takeover fences the original but no node of its own cluster, wherever it is interrupted.

import { expect, it, onTestFinished } from 'vitest'
import { BlockLogletProvider } from '../../loglets/block/block-provider.ts'
import { MemoryMetaStore } from '../../loglets/metastore/memory.ts'
import { LogletRegistry } from '../../loglets/registry.ts'
import { VirtualLog } from '../../loglets/virtual-log/virtual-log.ts'
import { SimBlockStore } from '../simulation/sim-block-store.ts'
import { ports } from '../support/loglets/fixture.ts'

class HookedStore extends SimBlockStore {
  beforeMarker = (): void => {}
  afterMarker = async (): Promise<void> => {}

  override async create(key: string, bytes: readonly Uint8Array[]): Promise<boolean> {
    const isMarker = key.startsWith('owner-')
    if (isMarker) this.beforeMarker()
    const created = await super.create(key, bytes)
    if (isMarker) await this.afterMarker()
    return created
  }
}

/** The original, and two nodes of a cluster that was restored from a copy of it. */
async function openLogs() {
  const store = new HookedStore({ blockBytes: 4 << 20, parallel: 4 })
  const open = async (metaStore: MemoryMetaStore): Promise<VirtualLog> => {
    const options = { kind: 'remote', scope: 'cluster', parse: String, graceMs: 1 } as const
    const remote = new BlockLogletProvider({ ...options, ...ports, open: () => store })
    const log = await VirtualLog.open({
      ...ports,
      metaStore,
      registry: new LogletRegistry([remote]),
      initialSpec: 'remote://a',
      ownership: { logId: () => 'log', isCopy: () => false, isTakingOver: false },
    })
    onTestFinished(() => log.close())
    return log
  }
  const [own, restored] = [new MemoryMetaStore(), new MemoryMetaStore()]
  const original = await open(own)
  await restored.write((await own.read()).value as Uint8Array, 0)
  return { store, original, first: await open(restored), second: await open(restored) }
}

async function isFenced(log: VirtualLog): Promise<boolean> {
  await log.checkOwnership()
  return log.ownershipProblem !== undefined
}

it('does not fence another node of the cluster while it is in progress', async () => {
  const { store, original, first, second } = await openLogs()
  const seen: boolean[] = []
  store.afterMarker = async () => void seen.push(await isFenced(second))
  await first.takeOver()
  expect(seen).toEqual([false])
  expect(await isFenced(original)).toBe(true)
})

it('fences the original when it is repeated after an interruption', async () => {
  const { store, original, first, second } = await openLogs()
  store.beforeMarker = () => {
    throw new Error('killed')
  }
  await expect(first.takeOver()).rejects.toThrow('killed')
  store.beforeMarker = () => {}
  await Promise.all([first.takeOver(), second.takeOver()])
  expect(await Promise.all([original, first, second].map(isFenced))).toEqual([true, false, false])
})
