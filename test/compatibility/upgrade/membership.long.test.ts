// Memberships that 0.23.0 has left behind. That release gives each newcomer a vote at once.
//
// Areas: broker/cluster

import { expect, it, vi } from 'vitest'
import { OperatedNodes, type Service } from '../../support/broker/cluster/operated-nodes.ts'
import { withRelease } from './releases.ts'

vi.setConfig({ testTimeout: 240_000 })

const three = ['n1', 'n2', 'n3']
const four = [...three, 'n4']

/** Resolves once the new node serves. */
async function add(
  nodes: OperatedNodes,
  via: string,
  peers: readonly string[],
  release?: Service,
): Promise<void> {
  const node = peers.at(-1) as string
  expect(await nodes.cli([via], 'cluster', 'add', node, nodes.peerUrl(node))).toMatchObject({
    code: 0,
  })
  await nodes.start(node, { peers, flags: ['--join'], ...release }).until(ready => ready !== '')
}

it.each([
  { peers: four, lost: ['n1'], newcomer: 'is started empty' },
  { peers: four, lost: ['n1'], newcomer: 'is removed' },
  { peers: ['n1', 'n2'], lost: [], newcomer: 'is started empty' },
])(
  'the upgrade frees a cluster that a failed join has left stuck: %o',
  ({ peers, lost, newcomer }) =>
    withRelease('0.23.0', async release => {
      const nodes = await OperatedNodes.prepare()
      const [founders, added] = [peers.slice(0, -1), peers.at(-1) as string]
      const intact = founders.filter(node => !lost.includes(node))
      const via = intact[0] as string
      await nodes.found(founders, release)
      for (const node of lost) await nodes.stop(node)
      await nodes.write(via, 'before')
      await add(nodes, via, peers, release)
      await nodes.write(via, 'during')
      await nodes.wipe(added)
      expect((await nodes.cli([via], 'cluster', 'remove', added, '--force')).code).not.toBe(0)

      await Promise.all(intact.map(node => nodes.stop(node, 'SIGTERM')))
      for (const node of intact) nodes.start(node, { peers: founders })
      const isKept = newcomer === 'is started empty'
      if (isKept) nodes.start(added, { peers, flags: ['--join'] })
      expect(await nodes.write(via, 'after')).toBe(2)
      if (!isKept) {
        expect(await nodes.cli([via], 'cluster', 'remove', added)).toMatchObject({ code: 0 })
        await add(nodes, via, peers)
      }
      for (const node of lost) {
        await expect
          .poll(() => nodes.cli([via], 'cluster', 'remove', node), { timeout: 60_000 })
          .toMatchObject({ code: 0 })
      }
      await nodes.expectHealthy([...intact, added])
      expect([...(await nodes.read(added)).keys()]).toEqual(['before', 'during', 'after'])
    }),
)

it('copies on which 0.23.0 has run need no recovery', () =>
  withRelease('0.23.0', async release => {
    const nodes = await OperatedNodes.prepare()
    await nodes.found(three, release)
    await nodes.write('n1', 'before')
    for (const node of ['n1', 'n2']) {
      await nodes.wipe(node, await nodes.backUp(node))
      nodes.start(node)
      await nodes.expectHealthy(three)
    }
    await Promise.all(three.map(node => nodes.stop(node, 'SIGTERM')))
    for (const node of three) nodes.start(node, { peers: three })
    expect(await nodes.write('n1', 'after')).toBe(1)
  }))
