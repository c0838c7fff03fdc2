// A fork ends the source's open segment without sealing it, and keeps following the source's chain below that point.

import { describe, expect, it, onTestFinished } from 'vitest'
import { type Lsn, lsn } from '../../loglets/contract.ts'
import { MemoryLogletProvider } from '../../loglets/memory/memory-provider.ts'
import { forkLog } from '../../loglets/metastore/fork.ts'
import { MemoryMetaStore } from '../../loglets/metastore/memory.ts'
import { nodeClock, nodeRandom } from '../../loglets/ports/node-clock.ts'
import { LogletRegistry } from '../../loglets/registry.ts'
import { VirtualLog } from '../../loglets/virtual-log/virtual-log.ts'

/** A source with the entries 0, 1 and 2 in two segments, and its fork. */
async function openFork(): Promise<{ source: VirtualLog; fork: VirtualLog }> {
  const ports = { clock: nodeClock, random: nodeRandom }
  const registry = new LogletRegistry([new MemoryLogletProvider()])
  const common = { ...ports, registry, initialSpec: 'memory' }
  const source = await VirtualLog.open({ ...common, metaStore: new MemoryMetaStore() })
  await source.append([Uint8Array.of(0)])
  await source.reconfigure(0, 'memory', 'test')
  for (const value of [1, 2]) await source.append([Uint8Array.of(value)])
  const readChain = () => Promise.resolve(source.chain)
  const metaStore = await forkLog({ readChain, registry, ports, spec: 'memory' })
  const fork = await VirtualLog.open({ ...common, metaStore })
  onTestFinished(async () => {
    await Promise.all([fork.close(), source.close()])
  })
  return { source, fork }
}

async function contentsOf(log: VirtualLog): Promise<readonly unknown[]> {
  const found: unknown[] = []
  const tail = await log.checkTail()
  for (let at = 0; at < tail; at++) {
    const [item] = await log.readNext(at as Lsn, lsn(at + 1), 1024)
    found.push(item?.kind === 'entry' ? item.bytes[0] : item?.gap)
  }
  return found
}

describe('a fork of a log', () => {
  it('diverges from the source, which keeps its open segment', async () => {
    const { source, fork } = await openFork()
    expect(await source.append([Uint8Array.of(3)])).toEqual({ lsn: 3, segmentIndex: 1 })
    await fork.append([Uint8Array.of(9)])
    expect(await contentsOf(source)).toEqual([0, 1, 2, 3])
    expect(await contentsOf(fork)).toEqual([0, 1, 2, 9])
  })

  it('reports what the source has trimmed, and keeps its own entries', async () => {
    const { source, fork } = await openFork()
    await fork.append([Uint8Array.of(9)])
    for (const value of [3, 4]) await source.append([Uint8Array.of(value)])
    await source.reconfigure(1, 'memory', 'test')
    await source.prefixTrim(lsn(5))
    await source.truncate()
    expect(await contentsOf(fork)).toEqual(['trimmed', 'trimmed', 'trimmed', 9])
  })
})
