// A full chain rejects a reconfiguration before the seal, and leaves space for recoveries.

import { expect, it, onTestFinished, vi } from 'vitest'
import { BlockLogletProvider } from '../../loglets/block/block-provider.ts'
import { encodeChain, lastSegment, segmentsMax } from '../../loglets/chain.ts'
import { lsn } from '../../loglets/contract.ts'
import { MemoryLogletProvider } from '../../loglets/memory/memory-provider.ts'
import { MemoryMetaStore } from '../../loglets/metastore/memory.ts'
import type { MetaStore } from '../../loglets/metastore/metastore.ts'
import { LogletRegistry } from '../../loglets/registry.ts'
import { ChainFullError } from '../../loglets/virtual-log/chain-capacity.ts'
import { VirtualLog } from '../../loglets/virtual-log/virtual-log.ts'
import { lowerLimits } from '../simulation/lowered-limits.ts'
import { SimBlockStore } from '../simulation/sim-block-store.ts'
import { ports } from '../support/loglets/fixture.ts'

const entry = [Uint8Array.of(1)]

function newRegistry(store = new SimBlockStore()): LogletRegistry {
  const options = { kind: 'remote', scope: 'cluster', parse: String, graceMs: 1 } as const
  const remote = new BlockLogletProvider({ ...options, ...ports, open: () => store })
  return new LogletRegistry([new MemoryLogletProvider(), remote])
}

async function openLog(metaStore: MetaStore, registry = newRegistry()): Promise<VirtualLog> {
  const log = await VirtualLog.open({
    ...ports,
    registry,
    metaStore,
    initialSpec: 'memory',
    sealTakeoverMs: 1,
  })
  onTestFinished(() => log.close())
  return log
}

const reconfigure = (log: VirtualLog, isRecovery = false) =>
  log.reconfigure(lastSegment(log.chain).index, 'memory', 'test', { isRecovery })

it('stays writable at the limit of segments, and continues a log that was sealed there', async () => {
  const segments = Array.from({ length: segmentsMax }, (_, index) => ({
    index,
    id: String(index),
    start: lsn(index),
    ...(index === segmentsMax - 1
      ? { spec: 'memory' }
      : { spec: 'remote://a', end: lsn(index + 1) }),
  }))
  const [metaStore, registry] = [new MemoryMetaStore(), newRegistry()]
  await metaStore.write(encodeChain({ version: 1, segments }), 0)
  const open = await registry.create(String(segmentsMax - 1), 'memory', ports)
  const log = await openLog(metaStore, registry)
  await expect(reconfigure(log)).rejects.toThrow(ChainFullError)
  await log.append(entry)
  await open.seal()
  expect(await log.checkTail()).toBe(segmentsMax)
  expect(await log.append(entry)).toEqual({ lsn: segmentsMax, segmentIndex: segmentsMax })
})

it("keeps a part of the metastore's capacity for recoveries, and never exceeds it", async () => {
  const valueBytesMax = 5000
  const log = await openLog(Object.assign(new MemoryMetaStore(), { valueBytesMax }))
  const fill = async (isRecovery: boolean): Promise<void> => {
    while (encodeChain(log.chain).length <= valueBytesMax) await reconfigure(log, isRecovery)
  }
  await expect(fill(false)).rejects.toMatchObject({ usage: { unit: 'bytes', limit: 4000 } })
  const { length } = log.chain.segments
  await expect(fill(true)).rejects.toMatchObject({ usage: { limit: valueBytesMax } })
  expect(log.chain.segments.length).toBeGreaterThan(length + 4)
  await log.append(entry)
  await log.prefixTrim(lsn(1))
  await log.truncate()
  expect(await reconfigure(log)).toMatchObject({ installed: true })
})

it('stores checkpoints after an outage in which failed recoveries have used up the notes', async () => {
  onTestFinished(lowerLimits({ 'chain.notes': 2 }))
  const [spec, store] = ['remote://a', new SimBlockStore()]
  const log = await openLog(new MemoryMetaStore(), newRegistry(store))
  log.enableChainNotes({ self: () => 1, isRunning: () => false, sync: async () => {} })
  const outage = (['create', 'list'] as const).map(call =>
    vi.spyOn(store, call).mockRejectedValue(new Error('down')),
  )
  for (let i = 0; i < 3; i++) await expect(log.reconfigure(0, spec, 'test')).rejects.toThrow('down')
  for (const call of outage) call.mockRestore()
  await log.collectGarbage()
  expect(log.chain.notes).toHaveLength(2)
  const content = {
    manifest: Uint8Array.of(1),
    files: ['a'],
    readFile: async () => Uint8Array.of(2),
  }
  const checkpoint = { ...content, spec, applied: lsn(0), logBytes: 0, isIncremental: false }
  expect(await log.checkpoints.store(checkpoint)).toBe(true)
})
