// Whether a slow link is a fault, or only a distance.

import { expect, it } from 'vitest'
import { linkFindings } from '../../../../broker/cluster/links/link-findings.ts'
import { parseLinkReport } from '../../../../broker/cluster/links/link-report.ts'
import { LinkView } from '../../../../broker/cluster/links/link-view.ts'

it.each([
  [1, 70, 'LINK_SLOW'],
  [70, 70, 'LINK_DISTANT'],
  [120, 130, 'LINK_DISTANT'],
  [120, 800, 'LINK_SLOW'],
])('a slow link with %i ms at best and %i ms now is %s', (bestRoundTripMs, latencyMs, code) => {
  const nodes = ['a', 'b']
  const links = [{ to: 'b', state: 'slow', bestRoundTripMs, latencyMs }]
  const reports = new Map([['a', parseLinkReport({ network: { links } })]])
  const view = new LinkView('a')
  view.update({ nodes, servers: nodes, reports, now: 0 })
  const urls = new Map(nodes.map(node => [node, `ws://${node}`]))
  expect(linkFindings(view, urls)).toMatchObject([{ code }])
})
