// Counts the requests of the mirror's background check, for the table in docs/reference/mirroring.md.
//
// Areas: loglets/mirror, broker/start

import { expect, it } from 'vitest'
import { CheckSchedule } from '../../../../../broker/core/engine/mirror/check-schedule.ts'
import { BlockLogletProvider } from '../../../../../loglets/block/block-provider.ts'
import type { ByteRange, ListOptions } from '../../../../../loglets/block/block-store.ts'
import type { Chain, Segment } from '../../../../../loglets/chain.ts'
import { lsn } from '../../../../../loglets/contract.ts'
import { findDamage } from '../../../../../loglets/mirror/find-damage.ts'
import { nodeClock, nodeRandom } from '../../../../../loglets/ports/node-clock.ts'
import { LogletRegistry } from '../../../../../loglets/registry.ts'
import { SimBlockStore } from '../../../../simulation/sim-block-store.ts'

const segmentBlocks = 100_000
const dayMs = 86_400_000

class CountingStore extends SimBlockStore {
  gets = 0
  lists = 0

  override get(key: string, range?: ByteRange): Promise<Uint8Array | undefined> {
    this.gets++
    return super.get(key, range)
  }

  override list(prefix: string, options: ListOptions): Promise<readonly string[]> {
    this.lists++
    return super.list(prefix, options)
  }
}

/** Each block has one entry. Each segment has its own address, which keeps the listings of the fake store fast. */
async function writeBlocks(registry: LogletRegistry, blocks: number): Promise<Chain> {
  const segments: Segment[] = []
  for (let start = 0; start < blocks; start += segmentBlocks) {
    const [index, end] = [segments.length, lsn(Math.min(blocks, start + segmentBlocks))]
    const [id, spec] = [`00000${index}-a`, `blocks://${index}`]
    const loglet = await registry.create(id, spec)
    for (let at = start; at < end; at++) await loglet.append([Uint8Array.of(1)])
    if (end < blocks) await loglet.seal()
    await loglet.close()
    segments.push({ index, id, spec, start: lsn(start), ...(end < blocks && { end }) })
  }
  return { version: 1, segments }
}

/** The checks on the second day after a start. */
function countChecks(chain: Chain, blocks: number, isIdle: boolean): number {
  let [now, tail, checks] = [0, blocks, 0]
  const schedule = new CheckSchedule({ now: () => now })
  for (; now < 2 * dayMs; now += 1000) {
    if (!schedule.isDue(chain, tail)) continue
    schedule.onChecked(isIdle ? tail : tail++, 0)
    if (now >= dayMs) checks++
  }
  return checks
}

it.each([
  [1000, { lists: 5, gets: 257, checksPerDay: 144, whenIdle: 24 }],
  [600_000, { lists: 614, gets: 208, checksPerDay: 28, whenIdle: 5 }],
])('the check of %i blocks costs %j', async (blocks, expected) => {
  const stores = Array.from(
    { length: Math.ceil(blocks / segmentBlocks) },
    () => new CountingStore({ parallel: 8 }),
  )
  const ports = { clock: nodeClock, random: nodeRandom }
  const open = (index: number): CountingStore => stores[index] as CountingStore
  // The markers are never listed again, so that the counts do not depend on the machine's speed.
  const provider = new BlockLogletProvider({
    ...ports,
    kind: 'blocks',
    scope: 'cluster',
    parse: Number,
    open,
    graceMs: dayMs,
  })
  const registry = new LogletRegistry([provider])
  const chain = await writeBlocks(registry, blocks)
  for (const store of stores) Object.assign(store, { gets: 0, lists: 0 })
  const options = {
    ...ports,
    registry,
    readChain: async () => chain,
    written: blocks,
    signal: new AbortController().signal,
  }
  expect(await findDamage(options)).toEqual([])
  expect({
    lists: stores.reduce((sum, { lists }) => sum + lists, 0),
    gets: stores.reduce((sum, { gets }) => sum + gets, 0),
    checksPerDay: countChecks(chain, blocks, false),
    whenIdle: countChecks(chain, blocks, true),
  }).toEqual(expected)
  await open(0).remove(['000000-a/b/0000000000000500'])
  expect(await findDamage(options)).toMatchObject([{ from: 500, to: 501 }])
})
