// `npm run bench -- --compare REV`: checks whether this build is slower than another commit. The builds alternate, each
// with its own broker and SDK. Only ratios are printed, because background load affects both.

import { buildCommit } from '../../test/harness/build-commit.ts'
import { startBroker } from '../brokers.ts'
import { alternate, type BenchContext, makeRunDirectory, withContext } from '../context.ts'
import { sdkBulkLoad } from '../load/common-loads.ts'
import { startGenerator } from '../load/generator.ts'
import type { Mode } from '../scenario.ts'
import { ratioOf, type Spread } from '../stats.ts'

const params: Readonly<Record<Mode, { readonly rounds: number; readonly megabytes: number }>> = {
  tiny: { rounds: 1, megabytes: 2 },
  short: { rounds: 5, megabytes: 60 },
  full: { rounds: 9, megabytes: 300 },
}
const recordSizes = [100, 1024, 10_240]
const topic = 'bench'
const maxInflightBytes = 512 * 1024
const workloads = ['produce', 'consume'] as const

interface Side {
  /** Undefined for this build. */
  readonly checkout: string | undefined
}

interface Measured {
  readonly megabytesPerSecond: number
  /** Broker CPU time per megabyte, in ms. */
  readonly brokerMs: number
  readonly clientMs: number
}

type RoundResult = Readonly<Record<(typeof workloads)[number], Measured>>

/** Prints this build's throughput and CPU cost relative to `revision`. */
export async function compareWith(revision: string, mode: Mode): Promise<void> {
  const { megabytes, rounds } = params[mode]
  const built = buildCommit(revision)
  const sides: readonly Side[] = [{ checkout: built.folder }, { checkout: undefined }]
  const print = (line: string): unknown => process.stdout.write(`${line}\n`)
  const tick = (what: string): unknown => process.stderr.write(`${what}\n`)
  print(`This build relative to ${revision}: median ratio of ${rounds} rounds (min–max).\n`)
  print('| | MB/s | broker CPU per MB | client CPU per MB |')
  print('| --- | ---: | ---: | ---: |')
  await withContext(makeRunDirectory(), tick, async context => {
    for (const recordBytes of recordSizes) {
      const records = Math.floor((megabytes * 1e6) / recordBytes)
      const measure = (side: Side): Promise<RoundResult> =>
        measureSide(context, side, recordBytes, records)
      const [before = [], now = []] = await alternate(context, rounds, sides, measure)
      for (const work of workloads) {
        const cells = (['megabytesPerSecond', 'brokerMs', 'clientMs'] as const).map(what => {
          const ratio = ratioOf(
            now.map(results => results[work][what]),
            before.map(results => results[work][what]),
          )
          return cell(ratio)
        })
        print(`| ${work} ${recordBytes} B | ${cells.join(' | ')} |`)
      }
    }
  })
  built.remove()
}

const cell = ({ median, min, max }: Spread): string =>
  `${median.toFixed(2)}× (${min.toFixed(2)}–${max.toFixed(2)})`

/**
 * Measures after a warm-up, since JIT compilation would otherwise dominate. The broker restarts before the read, so
 * that records come from its files.
 */
async function measureSide(
  context: BenchContext,
  { checkout }: Side,
  recordBytes: number,
  records: number,
): Promise<RoundResult> {
  const data = context.directory('compare')
  const load = sdkBulkLoad(topic, { value: 'bytes', bytes: recordBytes }, { maxInflightBytes })
  const run = async (work: (typeof workloads)[number]): Promise<Measured> => {
    const broker = await startBroker(context, { loglet: 'file', data, checkout })
    const client = await startGenerator([{ driver: 'sdk', url: broker.url, checkout }])
    context.defer(() => client.stop())
    const pass = () =>
      work === 'produce'
        ? client.call('produce', load, { records })
        : client.call('read', topic, records, 'bytes')
    await pass()
    const before = (await broker.gauges()).cpuMs
    const { cpuMs, seconds } = await pass()
    const brokerMs = (await broker.gauges()).cpuMs - before
    await Promise.all([client.stop(), broker.stop()])
    const megabytes = (records * recordBytes) / 1e6
    return {
      megabytesPerSecond: megabytes / seconds,
      brokerMs: brokerMs / megabytes,
      clientMs: cpuMs / megabytes,
    }
  }
  const produce = await run('produce')
  const consume = await run('consume')
  context.remove(data)
  return { produce, consume }
}
