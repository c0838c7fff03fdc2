// Presents the comparison with ZooKeeper: its section of the report, and its goals for the terminal.

import { goalsText } from '../report/goals.ts'
import { blocks, bytesText, count, number, spread, table } from '../report/text.ts'
import type { Section } from '../scenario.ts'
import {
  dataBytes,
  partsOf,
  type Row,
  type ServerKind,
  type ZooKeeperParams,
  type ZooKeeperResult,
} from './result.ts'

const serverNames: Readonly<Record<ServerKind, string>> = {
  logloom: 'Logloom',
  zookeeper: 'ZooKeeper',
}

export function section({ versions, rows }: ZooKeeperResult, p: ZooKeeperParams): Section {
  const jitShare = Math.max(...rows.map(({ jitUs, serverUs }) => jitUs / (jitUs + serverUs) || 0))
  return {
    body: blocks(
      `${versions.join(' and ')}, with the same minimal client. Both sync before they acknowledge a write, and read
      from the local node. ZooKeeper has the JVM's default flags. ${p.sessions} sessions are spread over the nodes, and
      each has ${count(p.znodes)} znodes of ${bytesText(dataBytes)}. A session has ${p.depth} outstanding requests
      (*pipelined*) or one (*concurrent*). A *single* caller sends one request at a time, to each node in turn. CPU is
      per request, and includes all nodes. It excludes the JVM's compiler, which after the warm-up took at most
      ${Math.round(jitShare * 100)}% of ZooKeeper's CPU time in a row.`,
      tables(rows),
    ),
    comparisons: [
      {
        label: 'Znodes vs ZooKeeper, synced',
        cases: rows.flatMap(({ nodes, ratio, workload }) =>
          ratio === undefined
            ? []
            : [{ name: `${partsOf(workload)[0]}, ${nodesText(nodes)}`, value: ratio.median }],
        ),
      },
    ],
    headlines: p.nodes.flatMap(nodes => {
      const ratios = rows.flatMap(({ ratio, workload, ...row }) => {
        const [operation, load] = partsOf(workload)
        const isShown = ratio !== undefined && row.nodes === nodes && load === 'concurrent'
        return isShown ? [`${number(ratio.median)}× (${operation})`] : []
      })
      const label = `Versus ZooKeeper: requests/s, ${nodesText(nodes)}, synced`
      return ratios.length === 0 ? [] : [{ label, value: ratios.join(', ') }]
    }),
  }
}

/** The goal is that writes and reads are at least as fast as ZooKeeper's. */
export function printout({ rows }: ZooKeeperResult): string {
  const goals = rows.map(({ workload, nodes, ratio }) => ({
    label: `${partsOf(workload).join(', ')}, ${nodesText(nodes)}: requests/s relative to ZooKeeper`,
    value: ratio?.median,
    min: 1,
  }))
  return blocks(tables(rows), goalsText(goals))
}

function tables(rows: readonly Row[]): string {
  const single = rows.filter(({ p50Ms }) => p50Ms !== undefined)
  return blocks(
    table(
      ['nodes', 'operation', 'load', 'server', 'requests/s', 'server CPU µs', 'client CPU µs'],
      rows.map(row => [
        row.nodes,
        ...partsOf(row.workload),
        serverNames[row.kind],
        spread(row.perSecond),
        number(row.serverUs),
        number(row.clientUs),
      ]),
    ),
    single.length === 0
      ? ''
      : table(
          ['nodes', 'single caller', 'server', 'p50 ms', 'p99 ms'],
          single.map(({ nodes, workload, kind, p50Ms = Number.NaN, p99Ms = Number.NaN }) => [
            nodes,
            partsOf(workload)[0],
            serverNames[kind],
            number(p50Ms),
            number(p99Ms),
          ]),
        ),
  )
}

const nodesText = (nodes: number): string => (nodes === 1 ? '1 node' : `${nodes} nodes`)
