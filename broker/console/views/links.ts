// The links between the nodes of a cluster, for the Brokers view.

import type { ClusterNodeStatus, LinkStatus } from '../../../client/index.ts'
import { numberColumn, pagedTable, textColumn } from '../data-table.ts'
import { badge, card, h } from '../dom.ts'
import { milliseconds } from '../format.ts'

type Link = LinkStatus & { readonly from: string }

export interface LinksCard {
  /** Hidden while there are no links. */
  readonly element: HTMLElement
  show(nodes: readonly Pick<ClusterNodeStatus, 'node' | 'links'>[]): void
}

export function linksCard(): LinksCard {
  const table = pagedTable<Link>(
    'Links',
    [
      textColumn('From', link => link.from),
      textColumn('To', link => link.to),
      { title: 'State', value: link => link.state, cell: linkState },
      numberColumn('Round trip', link => link.roundTripMs, milliseconds),
      numberColumn('Latency', link => link.latencyMs, milliseconds),
      numberColumn('Failures', link => link.failures ?? 0),
    ],
    'No links.',
  )
  const element = h('div')
  const content = card('Links', table.element)
  const show: LinksCard['show'] = nodes => {
    const all = nodes.flatMap(({ node, links = [] }) =>
      links.map(link => ({ ...link, from: node })),
    )
    if (all.length === 0) content.remove()
    else if (!content.parentNode) element.append(content)
    table.show(all.sort((a, b) => Number(a.state === 'up') - Number(b.state === 'up')))
  }
  return { element, show }
}

function linkState({ state, error }: Link): HTMLElement {
  const tone = state === 'up' ? 'good' : state === 'slow' ? 'warn' : 'bad'
  return h('span', {}, badge(state, tone), ' ', error)
}
