// The broker's CPU time when one kind of client reads what the other wrote, relative to reading its own kind's records.

import { supportedCodecs } from '../../wire/batches/batch.ts'
import { ArgumentError } from '../arguments.ts'
import { startBroker } from '../brokers.ts'
import { resolveBaseline } from '../compare/baseline.ts'
import { alternate, type BenchContext, withContext } from '../context.ts'
import { trackUsage } from '../process-usage.ts'
import { blocks, number, table, timesSpread } from '../report/text.ts'
import { type Section, scenario } from '../scenario.ts'
import { medianOf, ratioOf } from '../stats.ts'
import { type ClientKind, type Prepared, prepare, type Workload, workloads } from './workloads.ts'

interface Params {
  readonly workloads: readonly string[]
  readonly baseline: string
  readonly rounds: number
  readonly warmUpRounds: number
  /** Multiplies the number of batches. */
  readonly scale: number
}

/** The figures are µs for each delivered record, round by round. */
interface Row {
  readonly reader: string
  readonly batch: string
  readonly same: readonly number[]
  readonly mixed: readonly number[]
  /** Like `mixed`. It is empty without a baseline. */
  readonly baseline: readonly number[]
}

interface Result {
  readonly rows: readonly Row[]
}

/** A short read is repeated for this long, so that a round has its share of major GCs. */
const roundMsMin = 400
const names = workloads.map(({ name }) => name)
const short: Params = { workloads: names, baseline: '', rounds: 5, warmUpRounds: 2, scale: 1 }

export const mixedClients = scenario<Params, Result>({
  name: 'mixed-clients',
  group: 'limits',
  title: 'Mixing the SDK and Kafka clients',
  params: {
    tiny: {
      ...short,
      workloads: ['headers', 'live-single'],
      rounds: 1,
      warmUpRounds: 0,
      scale: 0.02,
    },
    short,
    full: { ...short, rounds: 15 },
  },
  seconds: p =>
    select(p).length * (3 + p.scale * (p.rounds + p.warmUpRounds) * (p.baseline === '' ? 1.25 : 3)),
  run: async (p, context) => {
    const baseline = resolveBaseline(p.baseline, context)
    const rows: Row[] = []
    for (const workload of select(p)) {
      const tick = (message: string): void => context.tick(`${workload.name}, ${message}`)
      await withContext(context.directory('workload'), tick, async inner => {
        rows.push(...(await measure(workload, baseline, p, inner)))
      })
    }
    return { rows }
  },
  section,
  printout: (result, p) => section(result, p).body,
})

/** @throws ArgumentError */
function select(p: Params): readonly Workload[] {
  const unknown = p.workloads.find(name => !names.includes(name))
  if (unknown !== undefined)
    throw new ArgumentError(`unknown workload ${unknown}: use ${names.join(', ')}`)
  return workloads
    .filter(
      ({ codec = 'none', name }) => p.workloads.includes(name) && supportedCodecs.includes(codec),
    )
    .map(workload => ({ ...workload, batches: Math.ceil(workload.batches * p.scale) }))
}

async function measure(
  workload: Workload,
  checkout: string | undefined,
  p: Params,
  context: BenchContext,
): Promise<readonly Row[]> {
  const { label, liveConsumers } = workload
  // With a small tail cache, a replay reads from the log.
  const args = liveConsumers === undefined ? ['--tail-cache-bytes', '64KiB'] : []
  const start = async (checkout?: string): Promise<Prepared & { readonly pid: number }> => {
    const { process, url } = await startBroker(context, { args, checkout, gauges: false })
    return { ...(await prepare(workload, url, context)), pid: process.pid }
  }
  const [current, older] = await Promise.all([
    start(),
    checkout === undefined ? undefined : start(checkout),
  ])
  const rows: Row[] = []
  for (const reader of workload.readers) {
    const other: ClientKind = reader === 'sdk' ? 'kafka' : 'sdk'
    const sides = [
      { ...current, writer: reader },
      { ...current, writer: other },
    ]
    if (older !== undefined) sides.push({ ...older, writer: other })
    const rounds = await alternate(context, p.warmUpRounds + p.rounds, sides, async side => {
      await side.beforeRound(side.writer)
      const usage = trackUsage(side.pid)
      const until = performance.now() + (workload.codec === undefined ? roundMsMin * p.scale : 0)
      let records = 0
      do records += await side.round(side.writer, reader)
      while (performance.now() < until)
      return (usage().cpuMs * 1000) / records
    })
    const [same = [], mixed = [], baseline = []] = rounds.map(each => each.slice(p.warmUpRounds))
    const how = liveConsumers === undefined ? 'replay' : `${liveConsumers} live`
    rows.push({
      reader: `${reader === 'sdk' ? 'SDK' : 'Kafka'}, ${how}`,
      batch: label,
      same,
      mixed,
      baseline,
    })
  }
  return rows
}

function section({ rows }: Result, p: Params): Section {
  const hasBaseline = p.baseline !== ''
  return {
    body: blocks(
      "The table shows the broker's CPU time in µs for each delivered record of about 200 B. The same batches were " +
        'written by the kind of client that reads them, and by the other kind. Live consumers each fetch all ' +
        'records, like separate groups, and their rows include the writes.',
      table(
        [
          'reader',
          'batch',
          'same kind',
          'other kind',
          'ratio',
          ...(hasBaseline ? ['other kind, baseline'] : []),
        ],
        rows
          .toSorted((a, b) => a.reader.localeCompare(b.reader))
          .map(({ baseline, batch, mixed, reader, same }) => [
            reader,
            batch,
            number(medianOf(same)),
            number(medianOf(mixed)),
            timesSpread(ratioOf(mixed, same)),
            ...(hasBaseline ? [number(medianOf(baseline))] : []),
          ]),
      ),
    ),
  }
}
