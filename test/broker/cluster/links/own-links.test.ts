// What a broker concludes from its links to the sequencers, if no majority is fully connected.

import { expect, it } from 'vitest'
import { parseLinkReport } from '../../../../broker/cluster/links/link-report.ts'
import { LinkView } from '../../../../broker/cluster/links/link-view.ts'
import { judgeOwnLinks } from '../../../../broker/cluster/links/own-links.ts'
import { firstChain, lastSegment } from '../../../../loglets/chain.ts'

const nodes = ['n0', 'n1', 'n2', 'n3', 'n4']
const areNeighbors = (a: string, b: string): boolean =>
  [1, 4].includes(Math.abs(nodes.indexOf(a) - nodes.indexOf(b)))

function judgeInRing(self: string, sequencers: readonly string[]): string {
  const reports = nodes
    .filter(from => from === self || areNeighbors(self, from))
    .map(from => {
      const links = nodes
        .filter(to => to !== from)
        .map(to => ({ to, state: areNeighbors(from, to) ? 'up' : 'down' }))
      return [from, parseLinkReport({ network: { links } })] as const
    })
  const view = new LinkView(self)
  view.update({ nodes, servers: nodes, reports: new Map(reports), now: 0 })
  const servers = nodes.map(node => `${node}@s`).join()
  const placement = sequencers.map(node => `${node}@i;${servers}`)
  const spec = `striped:${sequencers.length}:native,replicas=5`
  const open = lastSegment(firstChain({ id: '000000-a', spec, placement }))
  return judgeOwnLinks({ view, connected: () => undefined }, open).state
}

it('in a ring, only a broker with links to all sequencers can serve', () => {
  const states = nodes.map(self => judgeInRing(self, ['n4', 'n0', 'n1']))
  expect(states).toEqual(['usable', 'incomplete', 'incomplete', 'incomplete', 'incomplete'])
})
