// Calls on a loglet that another process has sealed or deleted, made before this one has seen the new chain.

import { expect, it, onTestFinished } from 'vitest'
import { SegmentMoves } from '../../broker/core/engine/segment-moves.ts'
import { BlockLogletProvider } from '../../loglets/block/block-provider.ts'
import { lsn } from '../../loglets/contract.ts'
import { MemoryMetaStore } from '../../loglets/metastore/memory.ts'
import { LogletRegistry } from '../../loglets/registry.ts'
import { VirtualLog } from '../../loglets/virtual-log/virtual-log.ts'
import { SimBlockStore } from '../simulation/sim-block-store.ts'
import { ports } from '../support/loglets/fixture.ts'

const spec = 'remote://bucket/log'

/** Two processes with one log, whose sealed segment 0 has two entries. Each considers the other dead. */
async function twoProcesses(): Promise<{ log: VirtualLog; other: VirtualLog }> {
  const store = new SimBlockStore({ blockBytes: 4 << 20, parallel: 4 })
  const metaStore = new MemoryMetaStore()
  const open = async (self: number): Promise<VirtualLog> => {
    const options = { kind: 'remote', scope: 'cluster', parse: String, graceMs: 1 } as const
    const provider = new BlockLogletProvider({ ...options, ...ports, open: () => store })
    const registry = new LogletRegistry([provider])
    const log = await VirtualLog.open({ ...ports, metaStore, registry, initialSpec: spec })
    log.enableChainNotes({ self: () => self, isRunning: () => false, sync: async () => {} })
    onTestFinished(() => log.close())
    return log
  }
  const other = await open(1)
  for (let n = 0; n < 2; n++) await other.append([Uint8Array.of(n)])
  await other.reconfigure(0, spec, 'operator')
  return { log: await open(2), other }
}

it('a trim reaches the copy of a moved segment', async () => {
  const { log, other } = await twoProcesses()
  await other.modify(0, spec)
  expect(await log.prefixTrim(lsn(1))).toBe(1)
  await other.refreshTrimPoint()
  expect(other.trimPoint).toBe(1)
})

it.each([
  ['source', (other: VirtualLog) => other.modify(0, spec)],
  ['copy', (other: VirtualLog) => other.refresh().then(() => other.collectGarbage())],
])('a move whose %s was deleted reports a conflict, not a loss', async (_, interfere) => {
  const { log, other } = await twoProcesses()
  let interfering: Promise<unknown> | undefined
  const pace = async (): Promise<void> => void (await (interfering ??= interfere(other)))
  expect(await log.modify(0, spec, { pace })).toEqual({ installed: false })
  expect(await log.readNext(lsn(0), lsn(1), 1)).toMatchObject([{ kind: 'entry' }])
})

it('a move accepts a segment that is open in its outdated chain', async () => {
  const { log, other } = await twoProcesses()
  await other.append([Uint8Array.of(2)])
  await other.reconfigure(1, spec, 'operator')
  const moves = new SegmentMoves(log, async () => {})
  expect(await moves.move(1, spec, { force: true })).toMatchObject({ moved: true })
})
