// The inspection of a loglet whose keys take several listings.

import { expect, it } from 'vitest'
import { BlockLogletProvider } from '../../../loglets/block/block-provider.ts'
import { blockKey } from '../../../loglets/block/keys.ts'
import { position } from '../../../loglets/contract.ts'
import { SimBlockStore } from '../../simulation/sim-block-store.ts'
import { Process, World } from '../../simulation/world.ts'

it('reports exactly the missing blocks above the trim point', () => {
  const world = new World(1)
  const store = new SimBlockStore()
  const ports = { clock: new Process(world), random: world.rng, parse: String, open: () => store }
  const provider = new BlockLogletProvider({ kind: 'blocks', scope: 'cluster', ...ports })
  const params = { kind: 'blocks', options: {}, address: 'sim' }
  return world.run(async () => {
    const loglet = await provider.create('a', params)
    for (let i = 0; i < 3000; i++) await loglet.append([Uint8Array.of(1)])
    await loglet.prefixTrim(position(300))
    await loglet.seal()
    await loglet.close()
    const absent = [300, 511, 512, 1299, 1300, 2000, 2999]
    await store.remove([299, ...absent].map(block => blockKey('a', block)))
    const { missing } = await provider.inspect('a', params, 3000)
    expect(
      missing.flatMap(({ from, to }) => Array.from({ length: to - from }, (_, i) => from + i)),
    ).toEqual(absent)
  }, 60_000)
})
