// The Overview view: health, failed jobs, disk space, throughput and latency.

import type { ClusterNodeStatus, JobQueueListing } from '../../../client/index.ts'
import { fill, h, heading, refill, type Tile, tiles } from '../dom.ts'
import { bytes, compactCount, count, decimalBytes, milliseconds, seconds, sum } from '../format.ts'
import type { Stats } from '../stats.ts'
import { clusterDenial, repeat, type View } from '../view.ts'
import { loadPlots } from './load-plots.ts'
import { isListed } from './topics.ts'

export const overviewView: View = context => {
  const { client, main, signal, stats } = context
  const errors = h('div')
  const problems = h('div')
  const numbers = h('div')
  const denial = clusterDenial(context, 'throughput, latency and the log')
  const plots = (): HTMLElement =>
    loadPlots(context, 'Produce latency', [
      { name: 'p50', color: '--blue', value: point => point.p50Ms },
      { name: 'p99', color: '--orange', value: point => point.p99Ms },
    ])
  fill(main, heading(['Overview']), errors, problems, numbers, denial ?? plots())
  let lag = '–'
  let topics = '–'
  let queues: readonly JobQueueListing[] = []
  let nodes: readonly ClusterNodeStatus[] = []
  const render = (): void => {
    const { health, isHealthCurrent, currentLoad: last } = stats
    const { broker, log } = stats.isLoadCurrent ? stats : {}
    const open = log?.segments.at(-1)
    const self = nodes.length > 1 ? ` of ${nodes.find(node => node.self)?.node}` : ''
    const visible: readonly Tile[] = isHealthCurrent
      ? [['Total lag', lag], ['Topics', topics], ...failedJobsTile(queues)]
      : [
          ['Total lag', '–'],
          ['Topics', '–'],
        ]
    refill(
      numbers,
      tiles(
        denial !== undefined
          ? [healthTile(stats), ...visible]
          : [
              healthTile(stats),
              ['Records in', last === undefined ? '–' : `${compactCount(last.records)}/s`],
              ['Records out', last === undefined ? '–' : `${compactCount(last.fetchRecords)}/s`],
              ['Bytes in', last === undefined ? '–' : `${decimalBytes(last.bytes)}/s`],
              ['Produce p50', milliseconds(last?.p50Ms)],
              ['Produce p99', milliseconds(last?.p99Ms)],
              ...visible,
              [`Connections${self}`, broker === undefined ? '–' : count(broker.connections)],
              ['Loglet', open?.spec ?? '–'],
              ...(isHealthCurrent ? diskTile(stats, nodes) : []),
              [`Memory${self}`, broker === undefined ? '–' : bytes(broker.rssBytes)],
              [`Uptime${self}`, broker === undefined ? '–' : seconds(broker.uptimeMs / 1000)],
            ],
      ),
    )
    refill(
      problems,
      isHealthCurrent &&
        health !== undefined &&
        health.problems.length > 0 &&
        h(
          'section',
          { class: 'problems', 'aria-label': 'Problems' },
          h('h2', {}, health.status === 'ok' ? 'Notices' : `The broker is ${health.status}`),
          h('ul', {}, ...problemItems(health)),
        ),
    )
  }
  stats.watch(render, signal)
  repeat(context, 3000, errors, async () => {
    const admin = client.admin()
    const [groups, names] = await Promise.all([admin.listGroups(), admin.listTopics()])
    lag = compactCount(sum(groups, group => group.lag))
    topics = count(names.filter(isListed).length)
    render()
    queues = names.some(({ jobs }) => jobs !== undefined) ? await admin.listJobQueues() : []
    if (denial === undefined) nodes = (await admin.describeCluster()).nodes
    render()
  })
}

function problemItems({ findings }: NonNullable<Stats['health']>): readonly HTMLElement[] {
  return findings.map(({ code, level, text }) =>
    h('li', {}, h('code', {}, code), ` (${level}): ${text}`),
  )
}

function failedJobsTile(queues: readonly JobQueueListing[]): readonly Tile[] {
  const failed = sum(queues, queue => queue.failed)
  return queues.length === 0 ? [] : [['Failed jobs', count(failed), failed > 0 ? 'bad' : 'good']]
}

/** The fullest disk of the cluster. A broker that stores nothing has no tile. */
function diskTile({ health }: Stats, nodes: readonly ClusterNodeStatus[]): readonly Tile[] {
  const owners = nodes.length > 0 ? nodes : [{ node: undefined, logDirs: health?.logDirs }]
  const disks = owners.flatMap(({ node, logDirs = [] }) =>
    logDirs.flatMap(({ freeBytes = 0, totalBytes, state }) =>
      totalBytes ? { node, state, freeBytes, used: 1 - freeBytes / totalBytes } : [],
    ),
  )
  const [fullest] = disks.sort((a, b) => b.used - a.used)
  if (fullest === undefined) return []
  const { freeBytes, node, state, used } = fullest
  const name = `Disk${node === undefined ? '' : ` of ${node}`}, ${bytes(freeBytes)} free`
  return [
    [
      name,
      `${Math.round(100 * used)}% full`,
      state === 'full' ? 'bad' : used > 0.85 ? 'warn' : 'good',
    ],
  ]
}

function healthTile({ health, isHealthCurrent }: Stats): Tile {
  const status = isHealthCurrent && health !== undefined ? health.status : 'unreachable'
  return ['Health', status, status === 'ok' ? 'good' : status === 'degraded' ? 'warn' : 'bad']
}
