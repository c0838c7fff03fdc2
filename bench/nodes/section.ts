// Presents the results of `scale-node-costs`. A part that was not run is left out.

import { blocks, count, number, table } from '../report/text.ts'
import type { Section } from '../scenario.ts'
import { type Params, type PerNode, type Result, stripedSpec } from './result.ts'

export function section(result: Result, p: Params): Section {
  return {
    body: blocks(
      `Each node is a broker and a log server with default settings, and each broker has an SDK producer. Each figure is
      a single measurement. *Large* batches hold 64 KiB. *One consumer* reads all partitions through one broker; *a
      group* divides them among all brokers. \`native\` has five replicas from five nodes on, and \`${stripedSpec}\`
      has three. Failed sends, switches included: ${result.errors}.`,
      trafficText(result, p),
      latencyText(result, p),
      followerText(result),
    ),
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

function latencyText({ latency }: Result, p: Params): string {
  if (latency.length === 0) return ''
  return blocks(
    `**Latency at light load**: single records at random times, on ${p.latencyNodes} nodes that share this machine's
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
