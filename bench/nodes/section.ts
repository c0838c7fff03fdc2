// Presents the results of `scale-nodes`. A part that was not run is left out.

import { blocks, count, number, table } from '../report/text.ts'
import type { Headline, Section } from '../scenario.ts'
import {
  linkLimits,
  type Params,
  type PerNode,
  type Rates,
  type Result,
  stripedSpec,
} from './result.ts'

export function section(result: Result, p: Params): Section {
  return {
    body: blocks(
      `Each node is a broker and a log server with default settings, and each broker has an SDK producer. Each figure is
      a single measurement. *Large* batches hold 64 KiB. *One consumer* reads all partitions through one broker; *a
      group* divides them among all brokers. \`native\` has five replicas from five nodes on, and \`${stripedSpec}\`
      has three. Failed sends, switches included: ${result.errors}.`,
      trafficText(result, p),
      throughputText(result, p),
      latencyText(result, p),
      followerText(result),
    ),
    headlines: headlinesOf(result, p),
  }
}

function trafficText({ traffic }: Result, p: Params): string {
  if (traffic.length === 0) return ''
  const cell = ({ busiest, average }: PerNode): string => `${number(busiest)} (${number(average)})`
  return blocks(
    `**Load per node** and MB produced, on the busiest (and the average) of ${p.trafficNodes} nodes. Nothing is
    emulated. The producers send ${p.trafficRate} MB/s in large batches, or ${count(p.keyedRate)} *keyed* records of
    200 B per second to 100 partitions.`,
    table(
      ['loglet', 'load', 'MB in', 'MB out', 'CPU ms'],
      traffic.map((row, i) => [
        row.spec === traffic[i - 1]?.spec ? '' : `\`${row.spec}\``,
        row.load,
        ...[row.received, row.sent, row.cpuMs].map(cell),
      ]),
    ),
  )
}

function throughputText({ throughput }: Result, p: Params): string {
  if (throughput.length === 0) return ''
  const cell = ({ produced, consumed }: Rates): string =>
    `${number(produced)} (${number(consumed)})`
  const failovers = throughput.reduce((sum, row) => sum + row.failovers, 0)
  return blocks(
    `**Throughput** in MB/s produced (and consumed), on emulated links of ${p.link} MB/s in each direction. The log is
    switched under load. The producers keep ${p.inFlightMs} ms of the link limit in flight, in large batches. Each of N
    striped nodes with three replicas receives 3/N of the bytes, which sets that limit.
    Other reconfigurations: ${failovers}.`,
    table(
      [
        'nodes',
        '`native`',
        '5-replica stripes',
        '3-replica stripes',
        'link limit',
        'cores',
        'with a group',
        'with one consumer',
      ],
      throughput.map(row => [
        row.nodes,
        number(row.native),
        number(row.stripedFive ?? Number.NaN),
        number(row.striped),
        number(linkLimits(row.nodes, p.link).striped),
        number(row.cores),
        cell(row.withGroup),
        cell(row.withConsumer),
      ]),
    ),
  )
}

function latencyText({ latency }: Result, p: Params): string {
  if (latency.length === 0) return ''
  return blocks(
    `**Latency at light load**: single records at random times, on ${p.nodes.at(-1)} nodes that share this machine's
    cores and disk. Log positions count entries, heartbeats and fillers.`,
    table(
      ['loglet', 'records/s', 'p50 ms', 'p99 ms', 'log positions per record'],
      latency.map(({ spec, rate, p50, p99, positions }) => [
        `\`${spec}\``,
        rate,
        ...[p50, p99, positions].map(number),
      ]),
    ),
  )
}

function followerText({ follower }: Result): string {
  if (follower === undefined) return ''
  const { batchesPerSecond, batchesPerPosition, batchUs } = follower
  const ceiling = 500_000 / batchUs
  return blocks(
    `**The ceiling of one log**: each broker applies each batch. One of four brokers is written to at full speed, and
    one without a log server follows: ${number(batchesPerSecond)} batches of one record per second,
    ${number(batchesPerPosition)} per log position. The ceilings are computed from the follower's CPU time, for half of
    its main thread.`,
    table(
      ['main thread, µs per batch', 'batches/s', 'MB/s at 200 B', 'MB/s at 16 KiB'],
      [[batchUs, ceiling, (ceiling * 200) / 1e6, (ceiling * 16_384) / 1e6].map(number)],
    ),
  )
}

function headlinesOf({ throughput }: Result, p: Params): readonly Headline[] {
  const [first, last] = [throughput[0], throughput.at(-1)]
  if (first === undefined || last === undefined || first === last) return []
  const label = `Throughput from ${first.nodes} to ${last.nodes} nodes (emulated ${p.link} MB/s links)`
  const [striped, native] = [last.striped / first.striped, last.native / first.native].map(number)
  return [{ label, value: `${striped}× with a stripe per node, ${native}× on \`native\`` }]
}
