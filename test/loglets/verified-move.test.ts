// A move deletes its source only after the copy is complete and has been read back.

import { afterEach, expect, it } from 'vitest'
import { BlockLogletProvider } from '../../loglets/block/block-provider.ts'
import { lsn } from '../../loglets/contract.ts'
import { MemoryLogletProvider } from '../../loglets/memory/memory-provider.ts'
import { MemoryMetaStore } from '../../loglets/metastore/memory.ts'
import { LogletRegistry } from '../../loglets/registry.ts'
import { VirtualLog } from '../../loglets/virtual-log/virtual-log.ts'
import { SimBlockStore } from '../simulation/sim-block-store.ts'
import { ports } from '../support/loglets/fixture.ts'

type Fault = 'none' | 'drops blocks' | 'corrupts blocks' | 'hides blocks' | 'lists nothing'

class FaultyStore extends SimBlockStore {
  fault: Fault = 'none'

  override async create(key: string, bytes: readonly Uint8Array[]): Promise<boolean> {
    const hasEntries = Buffer.concat(bytes).includes('entry')
    const created = await super.create(key, bytes)
    const stored = this.objects.get(key)
    if (hasEntries && this.fault === 'drops blocks') this.objects.delete(key)
    if (hasEntries && this.fault === 'corrupts blocks') stored?.fill(0, stored.length - 1)
    return created
  }

  override async get(...[key, range]: Parameters<SimBlockStore['get']>) {
    return this.fault === 'hides blocks' && key.includes('/b/') ? undefined : super.get(key, range)
  }

  override async list(...[prefix, options]: Parameters<SimBlockStore['list']>) {
    return this.fault === 'lists nothing' ? [] : super.list(prefix, options)
  }
}

const texts = ['entry 0', 'entry 1', 'entry 2']
let log: VirtualLog
afterEach(() => log.close())

/** A log whose sealed segment 0 has `texts`, in memory. */
async function openLog(): Promise<FaultyStore> {
  const store = new FaultyStore({ blockBytes: 4 << 20, parallel: 4 })
  const options = { kind: 'remote', scope: 'cluster', parse: String, graceMs: 1 } as const
  const remote = new BlockLogletProvider({
    ...options,
    ...ports,
    open: () => store,
    cacheBytesMax: 0,
  })
  const registry = new LogletRegistry([new MemoryLogletProvider(), remote])
  const metaStore = new MemoryMetaStore()
  log = await VirtualLog.open({ ...ports, metaStore, registry, initialSpec: 'memory' })
  for (const text of texts) await log.append([Buffer.from(text)])
  await log.reconfigure(0, 'memory', 'test')
  return store
}

async function read(): Promise<readonly string[]> {
  const items = await log.readNext(lsn(0), lsn(texts.length), 1 << 20)
  return items.map(item => (item.kind === 'gap' ? item.gap : Buffer.from(item.bytes).toString()))
}

it.each(['drops blocks', 'corrupts blocks'] as const)(
  'keeps the source if the target acknowledges writes but %s',
  async fault => {
    const store = await openLog()
    store.fault = fault
    await expect(log.modify(0, 'remote://a')).rejects.toThrow('does not match what was written')
    expect(log.chain.segments[0]?.spec).toBe('memory')
    expect(await read()).toEqual(texts)
  },
)

it.each(['hides blocks', 'lists nothing'] as const)(
  'keeps a source that %s for a while, and moves it afterwards',
  async fault => {
    const store = await openLog()
    await log.modify(0, 'remote://a')
    expect(await read()).toEqual(texts)
    store.fault = fault
    // Readers cache their last listing for a fraction of `graceMs`.
    await ports.clock.sleep(2)
    // The error names the first block, whose length depends on the time slices of the first move.
    await expect(log.modify(0, 'memory')).rejects.toThrow(/positions 0 to [123] .* stays on remote/)
    store.fault = 'none'
    await ports.clock.sleep(2)
    expect(await read()).toEqual(texts)
    expect(await log.modify(0, 'memory')).toEqual({ installed: true })
    expect(await read()).toEqual(texts)
  },
)

it('moves a corrupt segment once the operator has trimmed the corrupt range', async () => {
  const store = await openLog()
  store.fault = 'none'
  await log.modify(0, 'remote://a')
  const block = [...store.objects.values()].find(bytes => Buffer.from(bytes).includes('entry 0'))
  block?.fill(0, Buffer.from(block).indexOf('entry 0'), Buffer.from(block).indexOf('entry 0') + 1)
  await expect(log.modify(0, 'memory')).rejects.toThrow('logloom log trim 1 --force')
  await log.prefixTrim(lsn(1))
  expect(await log.modify(0, 'memory')).toEqual({ installed: true })
  expect(await log.readNext(lsn(1), lsn(3), 1 << 20)).toMatchObject([{ lsn: 1 }, { lsn: 2 }])
})
