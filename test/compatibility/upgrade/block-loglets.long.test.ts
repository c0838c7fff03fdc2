// A block loglet that this release and 0.4.0 share, on the simulator's clock.
//
// Areas: loglets/block

import { resolve } from 'node:path'
import { expect, it } from 'vitest'
import type { BlockLogletProvider } from '../../../loglets/block/block-provider.ts'
import { position } from '../../../loglets/contract.ts'
import { entryOf, follow, id, paramsOf, startPair } from '../../support/loglets/block/follower.ts'
import {
  latencyMs,
  MeteredCluster,
  type NodeOptions,
} from '../../support/loglets/block/metered-cluster.ts'
import { importFrom } from './release.ts'
import { withRelease } from './releases.ts'

const buildTimeoutMs = 300_000

const oldNode = (): Promise<NodeOptions> =>
  withRelease('0.4.0', async ({ cli }) => {
    const module = await importFrom(resolve(cli, '../../..'), 'loglets/block/block-provider.js')
    return {
      Provider: (module as { BlockLogletProvider: typeof BlockLogletProvider }).BlockLogletProvider,
    }
  })

it.each(['sequencer', 'follower'])(
  'follows the tail through the store if the %s runs 0.4.0',
  async role => {
    const old = await oldNode()
    await MeteredCluster.run(async cluster => {
      const nodes = role === 'sequencer' ? [old, {}] : [{}, old]
      const { sequencer, follower } = await startPair(cluster, ...nodes)
      const { readBytes, ms } = await cluster.measure(() => follow(sequencer, follower))
      expect(readBytes).toBeGreaterThan(10_000)
      expect(ms).toBeLessThan(10 * 3 * latencyMs)
    })
  },
  buildTimeoutMs,
)

it(
  '0.4.0 reads a block that ends with a copy of its heads',
  async () => {
    const old = await oldNode()
    await MeteredCluster.run(async cluster => {
      const writer = await cluster.addNode('n1').provider.create(id, paramsOf())
      const entry = entryOf(1, 1_500_000)
      await writer.append([entry])
      const reader = await cluster.addNode('n2', old).provider.open(id, paramsOf())
      const [item] = await reader.readNext(position(0), (await reader.checkTail()).tail, 1)
      expect(item?.kind === 'entry' && Buffer.compare(item.bytes, entry)).toBe(0)
    })
  },
  buildTimeoutMs,
)
