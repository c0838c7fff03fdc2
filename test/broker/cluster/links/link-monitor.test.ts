// Which of its links node `a` finds delayed. Its reference is the link to `b`.

import { expect, it } from 'vitest'
import { findDelayed } from '../../../../broker/cluster/links/link-monitor.ts'
import { parseLinkReport } from '../../../../broker/cluster/links/link-report.ts'

it.each([
  { name: 'a link above the limit', ab: 2, ac: 100, bc: 2, delayed: ['c'] },
  { name: 'a node with one link just below the limit', ab: 2, ac: 50, bc: 100, delayed: ['c'] },
  { name: 'a node with both links below the limit', ab: 2, ac: 50, bc: 50, delayed: [] },
  { name: 'one slow link between the others', ab: 2, ac: 10, bc: 800, delayed: [] },
  { name: 'links that are all slow', ab: 400, ac: 800, bc: 800, delayed: [] },
])('$name', ({ ab, ac, bc, delayed }) => {
  const reference = { node: 'b', latencyMs: ab }
  const links = [reference, { node: 'c', latencyMs: ac }]
  for (const [from, to] of [
    ['b', 'c'],
    ['c', 'b'],
  ] as const) {
    const report = parseLinkReport({ network: { links: [{ to, state: 'up', latencyMs: bc }] } })
    const found = findDelayed(links, reference, new Map([[from, report]]))
    expect(found.map(({ node }) => node)).toEqual(delayed)
  }
})
