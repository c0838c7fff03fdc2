// The report's section on Redis Streams and NATS JetStream.

import { barsSvg } from '../report/bars.ts'
import { blocks, bytesText, count, number, oneLine, ratiosBySize, table } from '../report/text.ts'
import type { Plot, Section } from '../scenario.ts'
import type { PeerKind } from './peer-client.ts'
import {
  inFlightBytes,
  latencyBytes,
  type PeerRow,
  type PeersParams,
  type PeersResult,
} from './result.ts'

const names: Readonly<Record<PeerKind, string>> = {
  logloom: 'Logloom',
  redis: 'Redis Streams',
  nats: 'NATS JetStream',
  kafka: 'Kafka',
}
const modes = { sync: 'synced', later: 'unsynced' } as const
const operations = ['produce', 'consume'] as const

export function peersSection({ rows, notRun }: PeersResult, p: PeersParams): Section {
  const synced = rows.filter(row => row.durability === 'sync')
  const unsynced = rows.filter(row => row.durability === 'later')
  // Kafka's own scenario compares it with its Java client, which is much faster than this Node client.
  const compared = synced.filter(row => row.kind !== 'logloom' && row.kind !== 'kafka')
  // Kafka is optional here, because it has its own scenario.
  const missing = notRun.filter(
    ({ kind, reason }) => kind !== 'kafka' || reason.startsWith('failed'),
  )
  return {
    body: blocks(
      `${[...new Set(rows.map(row => row.version))].join(', ')}. One stream and one Node client (the SDK, \`redis\`,
      \`@nats-io/jetstream\` or \`@platformatic/kafka\`) with ${bytesText(inFlightBytes)} in flight; reads come
      from memory. The SDK sends batches; the clients of Redis and NATS pipeline one command per record.
      Logloom and Redis share a sync among many records; NATS syncs each
      one. Latency is at ${count(p.rate)} records/s of ${bytesText(latencyBytes)}.`,
      table(
        ['broker', 'mode', 'settings', 'p50 ms', 'p99 ms'],
        rows.map(row => [
          names[row.kind],
          modes[row.durability],
          row.how,
          number(row.p50.median),
          number(row.p99.median),
        ]),
      ),
      missing
        .map(
          ({ kind, durability, reason }) =>
            `- ${names[kind]}, ${modes[durability]}: not run, ${oneLine(reason)}`,
        )
        .join('\n'),
      ...[synced, unsynced].flatMap(([row]) =>
        row === undefined ? [] : `{plot:${row.durability}}`,
      ),
    ),
    plots: [synced, unsynced].flatMap(group => plotOf(group, p)),
    comparisons: compared.map(row => ({
      label: `One stream vs ${names[row.kind]}, synced`,
      cases: operations.flatMap(operation =>
        row[operation].map(({ bytes, ratio }) => ({
          name: `${operation}, ${bytesText(bytes)}`,
          value: ratio.median,
        })),
      ),
    })),
    headlines: compared.flatMap(row =>
      operations.map(operation => ({
        label: `Versus ${names[row.kind]}, ${operation}, synced`,
        value: ratiosBySize(row[operation]),
      })),
    ),
  }
}

/** Plots rows of one durability, with each bar labeled by its figures; no plot if there are none. */
function plotOf(rows: readonly PeerRow[], p: PeersParams): readonly Plot[] {
  const durability = rows[0]?.durability
  if (durability === undefined) return []
  const title = `Throughput by record size, ${modes[durability]}`
  const groups = operations.flatMap(operation =>
    p.sizes.map((bytes, size) => ({
      name: `${operation}, ${bytesText(bytes)}`,
      values: rows.map(row => row[operation][size]?.mb),
    })),
  )
  const svg = barsSvg({ title, axis: 'MB/s', series: rows.map(row => names[row.kind]), groups })
  return [{ name: durability, alt: title, svg }]
}
