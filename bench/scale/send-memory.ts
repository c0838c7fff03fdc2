// Memory of a program that sends faster than the broker accepts records.

import { startBroker } from '../brokers.ts'
import { withGenerator } from '../load/generator.ts'
import { residentBytesOf } from '../process-usage.ts'
import { blocks, count, number, table } from '../report/text.ts'
import { type Section, scenario } from '../scenario.ts'

interface Params {
  readonly records: readonly number[]
}

interface Row {
  readonly records: number
  /** Whether the client awaits `producer.ready()` before each send. */
  readonly isReady: boolean
  /** Peak growth of the resident set size. */
  readonly memoryBytes: number
  readonly acked: number
  readonly failed: number
  readonly seconds: number
}

interface Result {
  readonly rows: readonly Row[]
}

export const sendMemory = scenario<Params, Result>({
  name: 'scale-send-memory',
  group: 'scale',
  title: 'Producer memory',
  params: {
    tiny: { records: [1000, 5000] },
    short: { records: [100_000, 300_000] },
    full: { records: [100_000, 1_000_000, 3_000_000] },
  },
  seconds: p => p.records.reduce((sum, records) => sum + 1 + records / 35_000, 0),
  run: async (p, context) => {
    const rows: Row[] = []
    for (const records of p.records)
      for (const isReady of [false, true]) {
        const server = await startBroker(context, { loglet: 'file' })
        rows.push(await measure(server.url, records, isReady))
        await server.stop()
      }
    return { rows }
  },
  section,
})

function measure(url: string, records: number, isReady: boolean): Promise<Row> {
  const load = {
    topic: 'bench',
    records: { value: 'numbered', bytes: 100 },
    shape: { kind: 'full-buffer', method: 'send', ready: isReady ? 'always' : 'never' },
    countsErrors: true,
  } as const
  return withGenerator([{ driver: 'sdk', url }], async generator => {
    await generator.call('produce', load, { records: 1 })
    const before = residentBytesOf(generator.pid).current
    const result = await generator.call('produce', load, { records })
    const memoryBytes = residentBytesOf(generator.pid).peak - before
    const { records: acked, errors: failed, seconds } = result
    return { records, isReady, memoryBytes, acked, failed, seconds }
  })
}

function section({ rows }: Result): Section {
  return {
    body: blocks(
      'A client sends 100 B records without awaiting their acks. Single runs.',
      table(
        ['records', '`await producer.ready()`', 'memory growth, MB', 'failed'],
        rows.map(r => [
          count(r.records),
          r.isReady ? 'yes' : 'no',
          number(r.memoryBytes / 1e6),
          count(r.failed),
        ]),
      ),
    ),
  }
}
