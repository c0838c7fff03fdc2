// Panels for the links between the nodes of a cluster. Each node reports its own links.

import { ascending, collapsedRow, graph, table } from '../presets.ts'
import { aggregate, ofCluster, rate } from '../queries.ts'

const by = 'node, peer'
const legend = '{{node}} → {{peer}}'
const noValue = 'Requires a cluster'
const perLink = (metric: string, ...matchers: readonly string[]): string =>
  aggregate('max', ofCluster(metric, ...matchers), by)

const latency = perLink('logloom_peer_latency_seconds')
const sent = rate(ofCluster('logloom_peer_sent_bytes_total'), by)
const currentState = aggregate(
  'max',
  `${ofCluster('logloom_peer_link_state')} == 1`,
  `${by}, state`,
)

export const linksRow = collapsedRow('Links between nodes')
  .withPanel(
    table(
      'Links',
      'Each link as its first node sees it. If all bad links end at one node, that node is at fault.',
      { node: 'From', peer: 'To', state: 'State' },
      [
        {
          header: 'Failures',
          unit: 'short',
          expr: withState(perLink('logloom_peer_link_failures_total')),
        },
        {
          header: 'Round trip',
          unit: 's',
          expr: withState(perLink('logloom_peer_round_trip_seconds')),
        },
        { header: 'Latency', unit: 's', expr: withState(latency) },
        { header: 'Queued', unit: 'bytes', expr: withState(perLink('logloom_peer_queued_bytes')) },
      ],
    )
      .sortBy(ascending('From', 'To'))
      .noValue('–'),
  )
  .withPanel(
    graph('Bad links', '1 while a link is slow, one-way or down.', 'locale', {
      [legend]: perLink('logloom_peer_link_state', 'state!="up"'),
    })
      .noValue(noValue)
      .span(12),
  )
  .withPanel(
    graph(
      'Link latency (without event loop delays)',
      'Round trip of requests that wait behind data. On a fast link it can be 0.',
      's',
      {
        [legend]: latency,
      },
    )
      .noValue(noValue)
      .span(12),
  )
  .withPanel(
    graph(
      'Link traffic',
      'Bytes that each node sends to its peers, and receives from them.',
      'Bps',
      {
        [legend]: sent,
        '{{node}} ← {{peer}}': rate(ofCluster('logloom_peer_received_bytes_total'), by),
      },
    )
      .fillOpacity(0)
      .noValue(noValue)
      .span(12),
  )
  .withPanel(
    graph(
      'Unhealthy nodes',
      'How many brokers see the node as suspect, partitioned, slow, isolated or down.',
      'locale',
      {
        '{{peer}}': aggregate(
          'sum',
          ofCluster('logloom_peer_condition', 'condition!="healthy"'),
          'peer',
        ),
      },
    )
      .noValue(noValue)
      .span(12),
  )
  .withPanel(
    graph(
      'Unhealthy disks',
      "1 while a node's disks are suspect, slow, full or failed, compared with those of the other nodes.",
      'locale',
      {
        '{{node}}': aggregate(
          'max',
          ofCluster('logloom_disk_condition', 'condition!="healthy"'),
          'node',
        ),
      },
    )
      .noValue(noValue)
      .span(24),
  )

/** The table merges the columns that have the same labels. */
function withState(expr: string): string {
  return `${currentState} * on (${by}) group_left () ${expr}`
}
