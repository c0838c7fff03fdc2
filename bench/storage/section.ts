// Presents the results of `storage`: a section of the report, and the goals for the terminal.

import { pluralize } from '../../wire/text/plural.ts'
import { type Goal, goalsText } from '../report/goals.ts'
import { blocks, count, number, spread, table, timesSpread } from '../report/text.ts'
import type { Section } from '../scenario.ts'
import { medianOf, spreadOf } from '../stats.ts'
import { requestKinds, requestsOf } from './proxy.ts'
import {
  loads,
  mbPerSecond,
  type Params,
  putsPerSecond,
  type Result,
  requestsPerMb,
  type Sample,
  throughputRatioOf,
} from './result.ts'

export function section(result: Result, p: Params): Section {
  const requests = result.counts.map(
    ({ brokers, full }) => `${number(requestsPerMb(full))} (${pluralize(brokers, 'broker')})`,
  )
  return {
    body: blocks(
      `Brokers run with \`--storage\` and default settings against MinIO. A proxy adds ${p.delayMs} ms to each request
      and counts them. MinIO and the proxy share the CPU and the disk with the brokers and the clients.`,
      throughputText(result, p),
      fullLoadText(result, p),
      lightLoadText(result, p),
    ),
    comparisons: [
      {
        label: `A log on S3 (+${p.delayMs} ms) vs a disk`,
        cases: result.comparisons.map(row => ({
          name: loads[row.load].label,
          value: throughputRatioOf(row).median,
        })),
      },
    ],
    headlines: [{ label: 'S3 requests per MB at full load', value: requests.join(', ') }],
  }
}

function throughputText({ comparisons }: Result, p: Params): string {
  const cpu = (samples: readonly Sample[], of: keyof Sample['cpuMs']): string =>
    number(medianOf(samples.map(({ cpuMs, producedMb }) => cpuMs[of] / producedMb)))
  const common = (samples: readonly Sample[]): readonly string[] => [
    number(medianOf(samples.map(({ p50 }) => p50))),
    cpu(samples, 'clients'),
    cpu(samples, 'brokers'),
  ]
  const rate = (samples: readonly Sample[]): string => spread(spreadOf(samples.map(mbPerSecond)))
  return blocks(
    `**Throughput** of one broker with ${p.producers} SDK producers, which send batches of 64 KiB to
    ${loads.large.partitions} partitions, or keyed records of 200 B to ${count(loads.keyed.partitions)}. The last four
    columns are CPU seconds per GB.`,
    table(
      ['load', 'log', 'MB/s', 'ratio', 'requests/MB', 'p50 ms', 'SDK', 'broker', 'MinIO', 'proxy'],
      comparisons.flatMap(row => [
        [loads[row.load].label, '`file`', rate(row.file), '', '', ...common(row.file), '', ''],
        [
          '',
          'S3',
          rate(row.storage),
          timesSpread(throughputRatioOf(row)),
          number(medianOf(row.storage.map(requestsPerMb))),
          ...common(row.storage),
          cpu(row.storage, 'minio'),
          cpu(row.storage, 'proxy'),
        ],
      ]),
    ),
  )
}

function fullLoadText({ counts }: Result, p: Params): string {
  const cells = (sample: Sample): readonly string[] => {
    const { traffic, producedMb, consumedMb, seconds } = sample
    return [
      mbPerSecond(sample),
      consumedMb / seconds,
      requestsPerMb(sample),
      ...requestKinds.map(kind => traffic.requests[kind] / producedMb),
      traffic.downloadedBytes / 1e6 / producedMb,
    ].map(number)
  }
  const kinds = requestKinds.map(kind => kind.toUpperCase())
  return blocks(
    `**Requests per MB** produced in large batches at full load, with producers on all brokers. The consumers tail the
    topic and divide its partitions among the brokers. Each row is one measurement of ${p.countSeconds} s.`,
    table(
      ['brokers', 'consumers', 'MB/s in', 'MB/s out', 'requests', ...kinds, 'MB downloaded'],
      counts.flatMap(({ brokers, full, tailed }) => [
        [brokers, 'no', ...cells(full)],
        ['', 'yes', ...cells(tailed)],
      ]),
    ),
  )
}

function lightLoadText({ counts }: Result, p: Params): string {
  const cells = (sample: Sample): readonly string[] => {
    const { traffic, seconds, p50, p99 } = sample
    const others = (requestsOf(traffic) - traffic.requests.put) / seconds
    return [putsPerSecond(sample), others, p50, p99].map(number)
  }
  return blocks(
    `**Requests per second** of the whole cluster, while each broker gets ${p.lightRate} records of 200 B per second,
    and when idle. Each row is one measurement of ${p.countSeconds} s.`,
    table(
      ['brokers', 'load', 'PUT', 'other', 'ack p50 ms', 'p99 ms'],
      counts.flatMap(({ brokers, light, flushed, idle }) => [
        [brokers, 'light', ...cells(light)],
        ['', `light, ${p.flushIntervalMs} ms flush interval`, ...cells(flushed)],
        [
          '',
          'idle',
          number(idle.requests.put / p.countSeconds),
          number((requestsOf(idle) - idle.requests.put) / p.countSeconds),
          '',
          '',
        ],
      ]),
    ),
  )
}

export function goalsTable({ comparisons, counts }: Result, p: Params): string {
  const throughputs = comparisons.map(
    (row): Goal => ({
      label: `${loads[row.load].label}: throughput relative to file`,
      value: throughputRatioOf(row).median,
      min: 0.5,
    }),
  )
  const requests = counts.flatMap(({ brokers, full, flushed }): readonly Goal[] => {
    const cluster = pluralize(brokers, 'broker')
    return [
      { label: `${cluster}: requests per MB`, value: requestsPerMb(full), max: 0.5 },
      {
        label: `${cluster}: PUTs per second and broker, ${p.flushIntervalMs} ms flush interval`,
        value: putsPerSecond(flushed) / brokers,
        max: 5,
      },
    ]
  })
  return goalsText([...throughputs, ...requests])
}
