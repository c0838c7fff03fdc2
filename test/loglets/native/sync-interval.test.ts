// Native loglets that ack before they sync (`native,sync=…ms`): power failures on one, two and all log servers.

import { expect, it } from 'vitest'
import {
  type Loglet,
  LogletUnavailableError,
  position,
  type TailState,
} from '../../../loglets/contract.ts'
import { unsyncedPositionsMax } from '../../../loglets/file/sync-interval.ts'
import type { Placement } from '../../../loglets/registry.ts'
import { until } from '../../support/until.ts'
import { TestCluster } from './cluster.ts'

const id = '000000-abcdef'
const spec = 'native,sync=60000ms'

/** A loglet with ten entries that every log server has synced, and ten more that all have in memory only. */
async function halfSynced(): Promise<{ cluster: TestCluster; loglet: Loglet }> {
  const cluster = await TestCluster.of(3)
  const { registry } = cluster.at(0)
  const placement = registry.place(spec) as Placement
  const loglet = await registry.create(id, spec, undefined, placement)
  const append = async (from: number): Promise<void> => {
    for (let n = from; n < from + 10; n++) await loglet.append([Uint8Array.of(n)])
  }
  const everywhere = (holds: (unsynced: number) => boolean): Promise<true> =>
    until(() => cluster.nodes.every(({ disk }) => holds(disk.unsynced().length)))
  await append(0)
  await loglet.sync?.()
  await everywhere(unsynced => unsynced === 0)
  await append(10)
  await everywhere(unsynced => unsynced > 0)
  return { cluster, loglet }
}

async function readable(loglet: Loglet, end: number): Promise<number[]> {
  const found: number[] = []
  while (found.length < end)
    for (const item of await loglet.readNext(position(found.length), position(end), 1000))
      if (item.kind === 'entry') found.push(item.bytes[0] as number)
      else throw new Error(`position ${item.from} is ${item.gap}`)
  return found
}

const upTo = (end: number): number[] => Array.from({ length: end }, (_, n) => n)

it('loses nothing when one log server loses power', async () => {
  const { cluster, loglet } = await halfSynced()
  cluster.cutPower(1)
  await loglet.seal()
  expect(await loglet.checkTail()).toEqual({ tail: 20, sealed: true })
  expect(await readable(loglet, 20)).toEqual(upTo(20))
  await cluster.close()
})

it('waits for a log server that may have the last entries', async () => {
  const { cluster, loglet } = await halfSynced()
  cluster.cutPower(0)
  cluster.net.cut('n3')
  await expect(loglet.checkTail()).rejects.toThrow(LogletUnavailableError)
  cluster.net.heal('n3')
  expect(await loglet.checkTail()).toEqual({ tail: 20, sealed: true })
  await cluster.close()
})

it('reports what may be lost when all lose power, and never reuses those positions', async () => {
  const { cluster, loglet } = await halfSynced()
  for (const i of cluster.nodes.keys()) cluster.cutPower(i)
  const state: TailState = await loglet.checkTail()
  expect(state).toMatchObject({ sealed: true, lostFrom: 10 })
  expect(state.tail).toBe(10 + unsyncedPositionsMax)
  expect(await readable(loglet, 10)).toEqual(upTo(10))
  await cluster.close()
})
