// The conditions that the nodes give each other over time, as they exchange their reports.

import { expect, it } from 'vitest'
import { type LinkReport, parseLinkReport } from '../../../../broker/cluster/links/link-report.ts'
import { LinkView } from '../../../../broker/cluster/links/link-view.ts'
import type { LinkState } from '../../../../wire/responses/links.ts'

const nodes = ['a', 'b', 'c']
/** `ab` means that `a` cannot connect to `b`. */
const isolateC = ['ac', 'ca', 'bc', 'cb']

class Cluster {
  readonly views = new Map(nodes.map(node => [node, new LinkView(node)]))
  readonly extras = new Map<string, Partial<LinkReport>>()
  private now = 0

  constructor() {
    this.run(10)
  }

  /** Returns the conditions as `observer` sees them afterwards. */
  run(seconds: number, blocked: readonly string[] = [], observer = 'b'): string {
    const stateOf = (from: string, to: string): LinkState => {
      if (blocked.includes(from + to)) return blocked.includes(to + from) ? 'down' : 'incoming-only'
      return blocked.includes(to + from) ? 'outgoing-only' : 'up'
    }
    for (const end = this.now + 1000 * seconds; this.now < end; this.now += 250) {
      const all = [...this.views].map(([from, view]) => {
        const links = nodes.filter(to => to !== from).map(to => ({ to, state: stateOf(from, to) }))
        const report = parseLinkReport({ network: { links, ...view.describeProbations(this.now) } })
        return [from, { ...report, ...this.extras.get(from) }] as const
      })
      for (const [self, view] of this.views) {
        const reports = new Map(all.filter(([from]) => stateOf(self, from) !== 'down'))
        view.update({ nodes, servers: nodes, reports, now: this.now })
      }
    }
    return nodes.map(node => this.views.get(observer)?.condition(node)).join(' ')
  }

  /** `c` has reconnected to `b` alone, and has no report from it yet. */
  reconnectFirstLink(): void {
    const report = parseLinkReport({ network: { links: [{ to: 'b', state: 'up' }] } })
    const reports = new Map([['c', report]])
    this.views.get('c')?.update({ nodes, servers: nodes, reports, now: this.now })
  }

  /** Cuts `c` off, and returns the seconds until it is healthy again. */
  flap(): number {
    this.run(5, isolateC)
    let seconds = 0
    while (this.run(1) !== 'healthy healthy healthy') seconds++
    this.run(2)
    return seconds
  }
}

it.each(nodes)('%s blames a node that is blocked in one direction', observer => {
  expect(new Cluster().run(1, ['ac', 'bc'], observer)).toBe('healthy healthy isolated')
  expect(new Cluster().run(1, ['ca', 'cb'], observer)).toBe('healthy healthy isolated')
})

it.each(nodes)(
  '%s blames both ends of a single broken link, unless it was only brief',
  observer => {
    const cluster = new Cluster()
    expect(cluster.run(0.75, ['ac', 'ca'], observer)).toBe('healthy healthy healthy')
    expect(cluster.run(1, ['ac', 'ca'], observer)).toBe('partitioned healthy partitioned')
  },
)

it.each(nodes)('%s gives a returning node time to regain all of its links', observer => {
  const cluster = new Cluster()
  cluster.run(5, isolateC)
  expect(cluster.run(5, ['ac', 'ca'], observer)).toBe('healthy healthy isolated')
  expect(cluster.run(5, ['ac', 'ca'], observer)).toBe('partitioned healthy partitioned')
})

it('the probation grows with each failure, up to a limit, and is forgotten', () => {
  const cluster = new Cluster()
  expect(Array.from({ length: 6 }, () => cluster.flap())).toEqual([0, 20, 60, 180, 540, 540])
  cluster.run(610)
  expect(cluster.flap()).toBe(0)
})

it('a returning node counts no failure of a node that it has not reached yet', () => {
  const cluster = new Cluster()
  for (const expected of ['healthy healthy healthy', 'healthy healthy suspect']) {
    cluster.run(5, isolateC)
    cluster.reconnectFirstLink()
    expect(cluster.run(2)).toBe(expected)
  }
})

it('without a majority, prefers the node that can still send to a quorum', () => {
  expect(new Cluster().run(2, [...isolateC, 'ab'])).toBe('partitioned healthy down')
})

it('a shutdown does not repeat a probation that has ended', () => {
  const cluster = new Cluster()
  expect([cluster.flap(), cluster.flap()]).toEqual([0, 20])
  cluster.extras.set('c', { isStopping: true })
  cluster.run(1)
  expect(cluster.flap()).toBe(0)
})

it('a node that has restarted learns of its probation, and blames no other', () => {
  const cluster = new Cluster()
  cluster.flap()
  cluster.run(5, isolateC)
  cluster.views.set('c', new LinkView('c'))
  expect(cluster.run(1, [], 'c')).toBe('healthy healthy suspect')
})

it('a shutdown has no probation', () => {
  const cluster = new Cluster()
  cluster.extras.set('c', { isStopping: true })
  cluster.run(1)
  expect([cluster.flap(), cluster.flap(), cluster.flap()]).toEqual([0, 0, 0])
})
