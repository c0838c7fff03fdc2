// The disk space that a chosen history window takes on a broker with default settings, against none. It is measured
// from outside the broker.

import { setTimeout as sleep } from 'node:timers/promises'
import type { BenchContext } from '../context.ts'
import { diskBytesOf } from '../disk-space.ts'
import { produceOnce, startGenerator } from '../load/generator.ts'
import { goalsText } from '../report/goals.ts'
import { blocks, bytesText, count, number, table } from '../report/text.ts'
import { type Section, scenario } from '../scenario.ts'
import { bulk, keyed, startHistoryBroker, writtenBytesOf } from './history-broker.ts'

interface Params {
  readonly partitions: number
  readonly windowSeconds: number
  /** The rate at which short-lived records are written. */
  readonly perSecond: number
  /** The records that never expire. */
  readonly keptRecords: readonly number[]
}

interface Space {
  readonly keptRecords: number
  /** The log bytes that producers write in one window. */
  readonly writtenBytes: number
  /** The mean size of the data directory in the steady state. */
  readonly offBytes: number
  readonly onBytes: number
}

interface Result {
  readonly spaces: readonly Space[]
}

const sampleMs = 500

const short: Params = {
  partitions: 100,
  windowSeconds: 60,
  perSecond: 40_000,
  keptRecords: [0, 250_000],
}

export const historyWindow = scenario<Params, Result>({
  name: 'scale-history',
  group: 'scale',
  title: 'The history window',
  isOptIn: true,
  params: {
    tiny: { partitions: 4, windowSeconds: 1, perSecond: 1000, keptRecords: [0] },
    short,
    full: { ...short, windowSeconds: 120 },
  },
  seconds: p => 3 * p.windowSeconds * p.keptRecords.length,
  async run(p, context) {
    const spaces: Space[] = []
    for (const kept of p.keptRecords) spaces.push(await measureSpace(p, context, kept))
    return { spaces }
  },
  section,
  printout: (result, p) =>
    blocks(
      section(result, p).body,
      goalsText(
        result.spaces.map(each => ({
          label: `extra space per byte written, ${count(each.keptRecords)} records kept`,
          value: extraSpace(each),
          max: 1.3,
        })),
      ),
    ),
})

const extraSpace = ({ onBytes, offBytes, writtenBytes }: Space): number =>
  (onBytes - offBytes) / writtenBytes

async function measureSpace(p: Params, context: BenchContext, keptRecords: number): Promise<Space> {
  context.tick(`space, with ${count(keptRecords)} records that never expire`)
  const windowMs = 1000 * p.windowSeconds
  const measure = async (window: string) => {
    const { data, target, stop } = await startHistoryBroker(context, {
      window,
      partitions: p.partitions,
      topics: { kept: -1, events: windowMs / 10 },
    })
    await produceOnce(target, keyed('kept', bulk), { records: Math.max(keptRecords, 1000) })
    const generator = await startGenerator([target])
    await generator.call('start', keyed('events', { kind: 'paced', perSecond: p.perSecond }))
    // Without a window, only the retention must have begun.
    await sleep((window === '0' ? 0.25 : 1.5) * windowMs)
    const samples: number[] = []
    const [before, startedAt] = [await writtenBytesOf(target.url), performance.now()]
    for (let ms = 0; ms < 0.6 * windowMs; ms += sampleMs)
      samples.push(await sleep(sampleMs).then(() => diskBytesOf(data)))
    const written = (await writtenBytesOf(target.url)) - before
    const writtenBytes = (written * windowMs) / (performance.now() - startedAt)
    await generator.call('finish')
    await generator.stop()
    await stop()
    return { bytes: samples.reduce((sum, each) => sum + each, 0) / samples.length, writtenBytes }
  }
  const [off, on] = [await measure('0'), await measure(String(windowMs))]
  return { keptRecords, writtenBytes: off.writtenBytes, offBytes: off.bytes, onBytes: on.bytes }
}

function section({ spaces }: Result, p: Params): Section {
  return {
    body: blocks(
      `One broker with default settings takes ${count(p.perSecond)} short-lived keyed records of 200 B per second, in ` +
        `${p.partitions} partitions. The table has the mean size of its data directory, without a ` +
        `[window](../../operate/undo.md) and with one of ${p.windowSeconds} s. The cleaner relocates the records that ` +
        'never expire.',
      table(
        [
          'never expire',
          'written in a window',
          'without',
          'with the window',
          'extra per byte written',
        ],
        spaces.map(each => [
          count(each.keptRecords),
          ...[each.writtenBytes, each.offBytes, each.onBytes].map(bytesText),
          `${number(extraSpace(each))}×`,
        ]),
      ),
    ),
  }
}
