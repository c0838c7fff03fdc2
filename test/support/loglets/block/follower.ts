// A sequencer and a follower that share a block loglet on a metered cluster.

import { expect } from 'vitest'
import { type Loglet, type LogletParams, position } from '../../../../loglets/contract.ts'
import { writeHeadPrefix } from '../../../../loglets/entry-head.ts'
import { readEntries } from '../../../../loglets/read-entries.ts'
import type { MeteredCluster, MeteredNode, NodeOptions } from './metered-cluster.ts'

export const id = '000000-abcdef'
export const headBytes = 40
export const paramsOf = (address = 'log'): LogletParams => ({
  kind: 's3',
  options: {},
  address,
  placement: 'n1',
})

export function entryOf(n: number, bytes = 1000): Uint8Array {
  const entry = new Uint8Array(bytes).fill(n)
  writeHeadPrefix(entry.subarray(0, headBytes))
  return entry
}

/** Reads the heads of `[from, to)`, waiting for them as a broker does. */
export async function headsOf(loglet: Loglet, from: number, to: number): Promise<Uint8Array[]> {
  const heads: Uint8Array[] = []
  for (let at = from; at < to; ) {
    const { tail } = await loglet.waitTail(position(at))
    for (const item of await readEntries(loglet, position(at), tail, 1 << 20, 0)) {
      if (item.kind === 'gap') throw new Error(`${item.gap} at ${at}`)
      heads.push(item.bytes.subarray(0, headBytes))
      at++
    }
  }
  return heads
}

/** The sequencer n1 and the follower n2. Both tail the loglet, which has one entry. */
export async function startPair(
  cluster: MeteredCluster,
  first: NodeOptions = {},
  second: NodeOptions = {},
): Promise<{ readonly n1: MeteredNode; readonly sequencer: Loglet; readonly follower: Loglet }> {
  const [n1, n2] = [cluster.addNode('n1', first), cluster.addNode('n2', second)]
  const sequencer = await n1.provider.create(id, paramsOf())
  const follower = await n2.provider.open(id, paramsOf())
  for (const loglet of [sequencer, follower]) void loglet.waitTail(position(1e9))
  await Promise.all([follower.append([entryOf(0)]), headsOf(follower, 0, 1)])
  // Until the polls have backed off.
  await cluster.clock.sleep(20_000)
  return { n1, sequencer, follower }
}

/** The sequencer appends ten blocks, and the follower reads each head and body. */
export async function follow(sequencer: Loglet, follower: Loglet): Promise<void> {
  for (let n = 1; n <= 10; n++) {
    const entry = entryOf(n)
    const [at, heads] = await Promise.all([sequencer.append([entry]), headsOf(follower, n, n + 1)])
    expect(heads).toEqual([entry.subarray(0, headBytes)])
    for (const loglet of [sequencer, follower])
      expect(await loglet.readSlices([{ position: at, start: 500, length: 100 }])).toEqual([
        entry.subarray(500, 600),
      ])
  }
}
