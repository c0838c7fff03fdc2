// The Brokers view: the nodes with their state and load, their links and log directories, and the connected broker's
// process.

import type { BrokerDescription, ClusterNodeStatus, LogDirStatus } from '../../../client/index.ts'
import type { NodeLoad } from '../../../wire/load-history.ts'
import { numberColumn, pagedTable, table, textColumn } from '../data-table.ts'
import { badge, card, fill, h, heading, note, panel, refill, tiles } from '../dom.ts'
import { bytes, count, decimalBytes, milliseconds, seconds } from '../format.ts'
import type { Stats } from '../stats.ts'
import { clusterDenial, polled, type View } from '../view.ts'
import { linksCard } from './links.ts'

type Node = Omit<ClusterNodeStatus, 'peerUrl'> & {
  readonly load: Omit<NodeLoad, 'node'> | undefined
}
type Directory = LogDirStatus & { readonly node: string }

export const brokersView: View = context => {
  const { client, main, stats, signal } = context
  const denial = clusterDenial(context, 'the brokers')
  if (denial !== undefined) return fill(main, heading(['Brokers']), denial)
  const summary = h('div')
  const list = h('div')
  const links = linksCard()
  const directories = pagedTable<Directory>(
    'Log directories',
    [
      textColumn('Node', d => d.node),
      { title: 'Path', value: d => d.path, cell: d => h('code', {}, d.path) },
      { title: 'State', value: d => d.state, cell: directoryState },
      numberColumn('Log size', d => d.usedBytes, bytes),
      numberColumn('Free', d => d.freeBytes, bytes),
      numberColumn('Disk size', d => d.totalBytes, bytes),
    ],
    'No log directories: the log is in memory or on a storage backend.',
  )
  let cluster: readonly ClusterNodeStatus[] | undefined
  const render = (): void => {
    if (cluster === undefined || stats.broker === undefined) return
    const nodes =
      cluster.length === 0 ? [standalone(stats, stats.broker)] : withLoad(stats, cluster)
    refill(summary, summaryOf(nodes, stats.broker))
    refill(list, nodesTable(nodes))
    links.show(nodes)
    directories.show(nodes.flatMap(({ node, logDirs = [] }) => logDirs.map(d => ({ ...d, node }))))
  }
  stats.watch(render, signal)
  fill(
    main,
    heading(['Brokers']),
    polled(
      context,
      () => client.admin().describeCluster(),
      ({ nodes }) => {
        cluster = nodes
        render()
      },
      summary,
      panel(list, note("Load is for the latest second, and counts each broker's own clients.")),
      links.element,
      card('Log directories', directories.element),
    ),
  )
}

function withLoad({ nodes: loads }: Stats, nodes: readonly ClusterNodeStatus[]): readonly Node[] {
  return nodes
    .map(node => ({ ...node, load: node.up ? loads.find(l => l.node === node.node) : undefined }))
    .sort((a, b) => a.node.localeCompare(b.node, 'en', { numeric: true }))
}

function standalone({ health, currentLoad }: Stats, broker: BrokerDescription): Node {
  return {
    node: 'standalone',
    up: true,
    self: true,
    joining: false,
    url: new URL('..', location.href).href.replace(/^http/, 'ws').replace(/\/$/, ''),
    version: broker.version,
    featureLevel: broker.featureLevel,
    logDirs: health?.logDirs ?? [],
    load: currentLoad,
  }
}

function summaryOf(nodes: readonly Node[], broker: BrokerDescription): HTMLElement {
  const self = nodes.length > 1 ? ` of ${nodes.find(node => node.self)?.node}` : ''
  return tiles([
    ['Nodes up', `${nodes.filter(({ up }) => up).length} of ${nodes.length}`],
    ['Feature level', String(broker.featureLevel ?? '–')],
    [`Uptime${self}`, seconds(broker.uptimeMs / 1000)],
    [`Memory${self}`, bytes(broker.rssBytes)],
    [`Connections${self}`, count(broker.connections)],
  ])
}

function nodesTable(nodes: readonly Node[]): HTMLElement {
  const rolesOf = ({ url, logServer }: Node): string =>
    [url !== undefined && 'broker', logServer === true && 'log server'].filter(Boolean).join(', ')
  const topology = [
    textColumn<Node>('Rack', n => n.rack),
    textColumn<Node>('Labels', n => n.labels?.join(', ')),
  ]
  return table<Node>(
    'Brokers',
    [
      textColumn('Node', n => n.node),
      { title: 'State', cell: nodeState },
      textColumn('Address', n => n.url),
      textColumn('Roles', rolesOf),
      ...(nodes.some(({ rack, labels }) => rack ?? labels) ? topology : []),
      textColumn('Version', n => n.version),
      numberColumn('Feature level', n => n.featureLevel),
      numberColumn('Records in/s', n => n.load?.records),
      numberColumn('Records out/s', n => n.load?.fetchRecords),
      numberColumn('Bytes in/s', n => n.load?.bytes, decimalBytes),
      numberColumn('Produce p99', n => n.load?.p99Ms, milliseconds),
    ],
    nodes,
  )
}

function nodeState({ up, joining, condition = up ? 'healthy' : 'down' }: Node): HTMLElement {
  if (joining) return badge('joining', 'warn')
  if (condition === 'healthy') return up ? badge('up', 'good') : badge('unreachable', 'warn')
  return badge(condition, condition === 'down' || condition === 'isolated' ? 'bad' : 'warn')
}

function directoryState({ state, problem }: Directory): HTMLElement {
  const tone = state === 'online' ? 'good' : state === 'cordoned' ? 'warn' : 'bad'
  return h('span', {}, badge(state, tone), ' ', problem)
}
