// The cost of a move depends on what a segment holds now, not on how much was trimmed from it.

import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { lsn } from '../../loglets/contract.ts'
import { MemoryLoglet } from '../../loglets/memory/memory-loglet.ts'
import { MemoryLogletProvider } from '../../loglets/memory/memory-provider.ts'
import { MemoryMetaStore } from '../../loglets/metastore/memory.ts'
import { LogletRegistry } from '../../loglets/registry.ts'
import { VirtualLog } from '../../loglets/virtual-log/virtual-log.ts'
import { ports } from '../support/loglets/fixture.ts'

const end = 3000
let open: () => Promise<VirtualLog>
let log: VirtualLog

/** Segment 0 is sealed, and each of its entries is its LSN. */
beforeEach(async () => {
  const registry = new LogletRegistry([new MemoryLogletProvider()])
  const metaStore = new MemoryMetaStore()
  open = () => VirtualLog.open({ ...ports, metaStore, registry, initialSpec: 'memory' })
  log = await open()
  await Promise.all(Array.from({ length: end }, (_, i) => log.append([Buffer.from(`${i}`)])))
  await log.reconfigure(0, 'memory', 'test')
})

afterEach(async () => {
  vi.restoreAllMocks()
  await log.close()
})

async function read(from: VirtualLog): Promise<readonly string[]> {
  const found: string[] = []
  for (let at = 0; at < end; )
    for (const item of await from.readNext(lsn(at), lsn(end), 1 << 20)) {
      found.push(
        item.kind === 'gap' ? `${item.gap} to ${item.to}` : Buffer.from(item.bytes).toString(),
      )
      at = item.kind === 'gap' ? item.to : item.lsn + 1
    }
  return found
}

it.each(['this', 'another'])('skips a prefix that %s process has trimmed', async trimmer => {
  await using other = await open()
  await (trimmer === 'this' ? log : other).prefixTrim(lsn(2998))
  const append = vi.spyOn(MemoryLoglet.prototype, 'append')
  expect(await log.modify(0, 'memory')).toEqual({ installed: true })
  expect(append).toHaveBeenCalledTimes(2)
  await using reopened = await open()
  for (const reader of [log, other, reopened])
    expect(await read(reader)).toEqual(['trimmed to 2998', '2998', '2999'])
})

it('applies a trim during the move to the copy', async () => {
  await log.prefixTrim(lsn(2000))
  const pace = async (): Promise<void> => void (await log.prefixTrim(lsn(2998)))
  await log.modify(0, 'memory', { pace })
  await using reopened = await open()
  expect(await read(reopened)).toEqual(['trimmed to 2998', '2998', '2999'])
})

it('moves a segment that is trimmed to its end', async () => {
  await log.prefixTrim(lsn(end))
  await log.modify(0, 'striped:2:memory')
  expect(log.chain.segments[0]).toMatchObject({ start: end, end })
  expect((await log.truncate()).segments).toHaveLength(1)
})
