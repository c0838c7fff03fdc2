// The report's section on Kafka.

import { blocks, bytesText, count, number, ratiosBySize, spread, table } from '../report/text.ts'
import type { Headline, Section } from '../scenario.ts'
import {
  type KafkaParams,
  type KafkaResult,
  type KafkaRow,
  latencyBytes,
  type SideName,
} from './result.ts'

const names: Readonly<Record<SideName, string>> = {
  kafka: 'Kafka (Java)',
  door: 'Logloom (Java)',
  sdk: 'Logloom (SDK)',
}
const sides = ['kafka', 'door', 'sdk'] as const

const workloads = [
  { title: 'produce, synced', durability: 'sync', throughput: 'produce', cpu: 'produceCpu' },
  { title: 'produce, unsynced', durability: 'later', throughput: 'produce', cpu: 'produceCpu' },
  { title: 'consume, unsynced', durability: 'later', throughput: 'consume', cpu: 'consumeCpu' },
] as const
type Workload = (typeof workloads)[number]

export function kafkaSection({ versions, rows }: KafkaResult, p: KafkaParams): Section {
  const measured = workloads.filter(({ durability }) => p.durabilities.includes(durability))
  const produced = measured.filter(({ throughput }) => throughput === 'produce')
  const rowOf = (side: SideName, { durability }: Workload): KafkaRow | undefined =>
    rows.find(row => row.name === side && row.durability === durability)
  const throughput = (side: SideName, workload: Workload, size: number): string => {
    const measure = rowOf(side, workload)?.sizes[size]?.[workload.throughput]
    return measure === undefined ? '' : spread(measure.value)
  }
  const cpuSize = Math.max(0, p.sizes.indexOf(latencyBytes))
  const cpu = (side: SideName, workload: Workload): string =>
    number(rowOf(side, workload)?.sizes[cpuSize]?.[workload.cpu]?.value.median ?? Number.NaN)
  const latency = (row: KafkaRow | undefined): string =>
    row === undefined ? '' : `${number(row.p50.median)} / ${number(row.p99.median)}`
  return {
    body: blocks(
      `${versions}. One partition and one client (Kafka's Java client or the Logloom SDK) with five batches of 64 KiB
      in flight.
      Consumers use no group and read from memory. *Synced* is \`log.flush.interval.messages=1\` against \`file\`;
      *unsynced* is Kafka's default against \`file,sync=1000ms\`. Throughput in MB/s:`,
      table(
        ['record', 'broker', ...measured.map(({ title }) => title)],
        p.sizes.flatMap((bytes, size) =>
          sides.map(side => [
            bytesText(bytes),
            names[side],
            ...measured.map(w => throughput(side, w, size)),
          ]),
        ),
      ),
      `Produce latency (p50 / p99 ms) at ${count(p.rate)} records/s of ${bytesText(latencyBytes)}, and CPU µs per
      ${bytesText(p.sizes[cpuSize] ?? 0)} record for the workloads above:`,
      table(
        ['broker', ...produced.map(({ title }) => title), 'CPU'],
        sides.map(side => [
          names[side],
          ...produced.map(w => latency(rowOf(side, w))),
          measured.map(w => cpu(side, w)).join(' / '),
        ]),
      ),
    ),
    comparisons: measured.map(workload => ({
      label: `Bulk vs Kafka: ${workload.title}`,
      cases: (['sdk', 'door'] as const).flatMap(side =>
        (rowOf(side, workload)?.sizes ?? []).flatMap(size => {
          const value = size[workload.throughput]?.ratio?.median
          const name = `${side === 'sdk' ? 'SDK' : 'Java'}, ${bytesText(size.bytes)}`
          return value === undefined ? [] : [{ name, value }]
        }),
      ),
    })),
    headlines: measured.flatMap(workload =>
      (['sdk', 'door'] as const).map(
        (side): Headline => ({
          label: `Versus Kafka, bulk: ${workload.title}, ${side === 'sdk' ? 'SDK' : 'Java client'}`,
          value: ratiosBySize(
            rowOf(side, workload)?.sizes.map(size => ({
              bytes: size.bytes,
              ratio: size[workload.throughput]?.ratio,
            })) ?? [],
          ),
        }),
      ),
    ),
  }
}
