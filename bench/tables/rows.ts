// How a table's size affects the broker's memory, reads, checkpoints and restarts.

import { type Client, connect } from '../../client/index.ts'
import { forEachConcurrent } from '../../wire/async/map-concurrent.ts'
import { commitState, startBroker } from '../brokers.ts'
import type { BenchContext } from '../context.ts'
import { anonymousBytesOf, samplePeak } from '../process-usage.ts'
import { blocks, bytesText, count, number, table } from '../report/text.ts'
import { type Section, scenario } from '../scenario.ts'
import { valueBytes } from './result.ts'

interface Params {
  readonly rows: readonly number[]
}

interface Row {
  readonly rows: number
  readonly putsPerSecond: number
  readonly getsPerSecond: number
  readonly listedPerSecond: number
  /** Anonymous resident memory: the peak until the kill, and after the restart and a list. */
  readonly peakBytes: number
  readonly restartedBytes: number
  readonly restartSeconds: number
}

const putsInFlight = 5000
const getsInFlight = 64
const getsMax = 20_000
const value = Buffer.alloc(valueBytes, 'v')
/** A permutation, so that keys do not arrive in order. */
const keyOf = (i: number): string => `user/${(Math.imul(i, 0x9e3779b1) >>> 0).toString(16)}`

export const tableRows = scenario<Params, readonly Row[]>({
  name: 'tables-rows',
  group: 'tables',
  title: 'Rows',
  params: {
    tiny: { rows: [2000] },
    short: { rows: [100_000, 1_000_000] },
    full: { rows: [100_000, 1_000_000, 5_000_000] },
  },
  seconds: p => p.rows.reduce((sum, rows) => sum + 4 + rows / 25_000, 0),
  run: async (p, context) => {
    const results: Row[] = []
    for (const rows of p.rows) results.push(await measure(rows, context))
    return results
  },
  section,
})

async function measure(rows: number, context: BenchContext): Promise<Row> {
  const options = { data: context.directory('broker'), gauges: false }
  const first = await startBroker(context, options)
  const stopSampling = samplePeak(() => anonymousBytesOf(first.process.pid))
  let client = await connect(first.url)
  await client.admin().createTable('users')
  const users = client.table('users', { as: 'bytes', keyAs: 'text' })
  const putsPerSecond = await rateOf(rows, putsInFlight, i => users.put(keyOf(i), value))
  await commitState(client.admin())
  const getsPerSecond = await rateOf(Math.min(rows, getsMax), getsInFlight, async i => {
    if ((await users.get(keyOf(i))) === undefined) throw new Error(`${keyOf(i)} is missing`)
  })
  const listedPerSecond = await listAll(client, rows)
  const peakBytes = stopSampling()
  await client.close()
  await first.stop('SIGKILL')

  const startedAt = performance.now()
  const second = await startBroker(context, options)
  client = await connect(second.url)
  await client.table('users').get(keyOf(0))
  const restartSeconds = (performance.now() - startedAt) / 1000
  await listAll(client, rows)
  const restartedBytes = anonymousBytesOf(second.process.pid)
  await client.close()
  await second.stop()
  context.remove(options.data)
  const rates = { putsPerSecond, getsPerSecond, listedPerSecond }
  return { rows, ...rates, peakBytes, restartedBytes, restartSeconds }
}

async function rateOf(
  calls: number,
  inFlight: number,
  call: (i: number) => Promise<unknown>,
): Promise<number> {
  const indexes = Array.from({ length: calls }, (_, i) => i)
  const startedAt = performance.now()
  await forEachConcurrent(indexes, inFlight, async i => void (await call(i)))
  return (calls * 1000) / (performance.now() - startedAt)
}

/** @returns rows per second */
async function listAll(client: Client, expected: number): Promise<number> {
  const startedAt = performance.now()
  let rows = 0
  for await (const _ of client.table('users', { as: 'bytes', keyAs: 'text' }).list()) rows++
  if (rows !== expected) throw new Error(`listed ${rows} of ${expected} rows`)
  return (rows * 1000) / (performance.now() - startedAt)
}

function section(results: readonly Row[]): Section {
  return {
    body: blocks(
      `One SDK client loads a table with values of ${bytesText(valueBytes)} in random key order, with
      ${count(putsInFlight)} puts in flight. It then gets rows, ${getsInFlight} at a time, and lists the table. The
      broker is killed and restarted, and the table is listed again. Memory is the broker's resident memory without the
      mapped state store, which the kernel can evict. Single runs.`,
      table(
        ['rows', 'puts/s', 'gets/s', 'listed/s', 'peak MB', 'restart s', 'MB after the restart'],
        results.map(r => [
          count(r.rows),
          ...[r.putsPerSecond, r.getsPerSecond, r.listedPerSecond].map(number),
          ...[r.peakBytes / 1e6, r.restartSeconds, r.restartedBytes / 1e6].map(number),
        ]),
      ),
    ),
  }
}
