// What the last 20 records of one key cost with the key index, without it, and on JetStream; and what the index costs.

import { alternate, type BenchContext } from '../context.ts'
import { anonymousBytesOf, samplePeak } from '../process-usage.ts'
import { blocks, number, table, timesSpread } from '../report/text.ts'
import { type Section, scenario } from '../scenario.ts'
import { medianOf, ratioOf } from '../stats.ts'
import { LogloomSide, liveProducers, partitions, type Writing } from './logloom-side.ts'
import { measureNats } from './nats-side.ts'
import { last, type Params, type ReadRow } from './workload.ts'

/** The CPU times are µs for each record, round by round. Each pair has the topic without the index first. */
interface WriteRow {
  readonly writing: Writing
  readonly records: number
  readonly cpu: readonly (readonly number[])[]
  readonly peakBytes: readonly number[]
}

interface Result {
  readonly reads: ReadRow[]
  readonly writes: WriteRow[]
  natsVersion?: string
}

const short: Params = {
  users: 10_000,
  records: 1_000_000,
  factor: 10,
  reads: 2000,
  rounds: 5,
  nats: true,
}

export const keyIndex = scenario<Params, Result>({
  name: 'scale-key-index',
  group: 'scale',
  title: 'The last records of one key',
  isOptIn: true,
  params: {
    tiny: { users: 50, records: 1000, factor: 2, reads: 5, rounds: 1, nats: false },
    short,
    full: short,
  },
  seconds: p => 30 + (p.records * (300 + 30 * p.factor)) / 1e6,
  run: async (p, context) => {
    const result: Result = { reads: [], writes: [] }
    // First, so that a server that is missing or too old fails the scenario early.
    const nats = p.nats ? await measureNats(context, p) : undefined
    for (const writing of ['live', 'bulk'] as const)
      await measureLogloom(context, p, writing, result)
    if (nats === undefined) return result
    return { ...result, reads: [...result.reads, ...nats.rows], natsVersion: nats.version }
  },
  section,
  printout: (result, p) => section(result, p).body,
})

async function measureLogloom(
  context: BenchContext,
  p: Params,
  writing: Writing,
  { reads, writes }: Result,
): Promise<void> {
  const plain = await LogloomSide.start(context, p, false)
  const indexed = await LogloomSide.start(context, p, true)
  const sides = [plain, indexed]
  for (const records of writing === 'live' ? [p.records] : [p.records, p.records * p.factor]) {
    context.tick(`${writing}, ${records} records`)
    const count = (records - plain.records) / p.rounds
    const peaks = sides.map(({ pid }) => samplePeak(() => anonymousBytesOf(pid)))
    const cpu = await alternate(context, p.rounds, sides, side => side.write(writing, count))
    writes.push({ writing, records, cpu, peakBytes: peaks.map(stop => stop()) })
    if (records === p.records)
      reads.push(await plain.readAfterRestart(`no index, ${writing}`, Math.ceil(p.reads / 20)))
    reads.push(await indexed.readAfterRestart(`index, ${writing}`))
  }
  for (const side of sides) await side.remove()
}

function section({ natsVersion, reads, writes }: Result, p: Params): Section {
  const mb = (bytes: number): string => number(bytes / 1e6)
  return {
    body: blocks(
      `${number(p.users)} users take turns in a topic with ${partitions} partitions and records of 200 B. Live, ` +
        `${liveProducers} producers await each record, so each batch has one. In bulk, one producer fills its batches. ` +
        `After a restart, with a warm page cache, the SDK reads the last ${last} records of one user after another, ` +
        `from all partitions. The later reads are the mean of ${number(p.reads)}, or of a twentieth as many without ` +
        'the index or for a whole subject. The figures are those of the server, and memory is anonymous resident memory. ' +
        "Logloom's first read also compiles the code, and starts the thread that all later scattered reads use.",
      table(
        [
          '',
          'records',
          'first: CPU ms',
          'kB read',
          'later: CPU ms',
          'kB read',
          'memory MB',
          'index B/record',
        ],
        reads.map(({ first, indexBytes, later, memoryBytes, name, records }) => [
          name,
          number(records),
          ...[first, later].flatMap(({ cpuMs, readBytes }) => [
            number(cpuMs),
            number(readBytes / 1000),
          ]),
          mb(memoryBytes),
          indexBytes ? number(indexBytes / records) : '',
        ]),
      ),
      natsVersion === undefined
        ? 'JetStream was not run.'
        : `JetStream (${natsVersion}) has a subject for each user, and is read with a batched direct get. That reads ` +
            `only forward, so a client either reads the whole subject, or must know where its last ${last} messages start. ` +
            "In the large stream, a whole subject exceeded the client's timeout.",
      "The next table shows the broker's CPU time in µs for each written record, and its peak memory meanwhile.",
      table(
        ['written', 'up to records', 'no index', 'index', 'ratio', 'MB, no index', 'MB, index'],
        writes.map(({ cpu: [plain = [], indexed = []], peakBytes, records, writing }) => [
          writing,
          number(records),
          number(medianOf(plain)),
          number(medianOf(indexed)),
          timesSpread(ratioOf(indexed, plain)),
          ...peakBytes.map(mb),
        ]),
      ),
    ),
  }
}
