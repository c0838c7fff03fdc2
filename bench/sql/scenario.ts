// SQL over a topic, compared with DuckDB on a file and with `kcat | jq`; and what a query costs producers.

import { spawnSync } from 'node:child_process'
import { statSync } from 'node:fs'
import { join } from 'node:path'
import { nodeFlags } from '../../broker/cli/start/node-flags.ts'
import { type Client, connect } from '../../client/index.ts'
import { cli, startBroker } from '../brokers.ts'
import { alternate, type BenchContext, flushPageCache } from '../context.ts'
import { type FramesResult, runPaced } from '../load/common-loads.ts'
import { type BenchProcess, scriptOf, startProcess, startProgram } from '../processes.ts'
import { NotRunError, scenario } from '../scenario.ts'
import type { FileResult } from './duckdb-file.ts'
import { type Cost, costOf } from './meter.ts'
import { checkTotals, groupBy, loadOrders } from './orders.ts'
import { type Params, printout, producerLoad, type Result, type Size, section } from './section.ts'

const topicOf = (records: number): string => `orders_${records}`
const jqProgram =
  'reduce inputs as $r ({}; .[$r.country] += $r.total) | to_entries | map({country: .key, total: .value})'

export const sql = scenario<Params, Result>({
  name: 'sql-scan',
  group: 'sql',
  title: 'Scanning a topic',
  params: {
    tiny: { records: [2000], rounds: 1, producerSeconds: 0.2 },
    short: { records: [1_000_000, 10_000_000], rounds: 5, producerSeconds: 3 },
    full: { records: [1_000_000, 10_000_000], rounds: 9, producerSeconds: 10 },
  },
  seconds: p =>
    p.records.reduce((sum, records) => sum + (records / 1e6) * (10 + 2.5 * p.rounds), 5) +
    p.rounds * 2 * (p.producerSeconds + 0.5),
  run: async (p, context) => {
    for (const program of ['kcat', 'jq'])
      if (spawnSync(program, ['-h']).error !== undefined)
        throw new NotRunError(`${program} is not installed`)
    const args = ['--sql', '--sql-timeout-ms', '600000']
    const { url } = await startBroker(context, { args, gauges: false })
    const client = await connect(url)
    context.defer(() => client.close())
    const sizes: Size[] = []
    for (const records of p.records) sizes.push(await measure(url, client, records, p, context))
    const load = { ...producerLoad, url, hello: true, topic: 'live', seconds: p.producerSeconds }
    const produce = (): Promise<FramesResult> => runPaced(load)
    await produce()
    const [idle = [], querying = []] = await alternate(
      context,
      p.rounds,
      [false, true],
      isQuerying =>
        isQuerying ? whileQuerying(client, topicOf(Math.max(...p.records)), produce) : produce(),
    )
    return { sizes, producers: { idle, querying } }
  },
  section,
  printout,
})

async function measure(
  url: string,
  client: Client,
  records: number,
  { rounds }: Params,
  context: BenchContext,
): Promise<Size> {
  const topic = topicOf(records)
  const file = join(context.directory('file'), 'orders.ndjson')
  const totals = await loadOrders(client, topic, records, file)
  flushPageCache()
  const fileQuerySeconds: number[] = []
  const sides = {
    file: async () => {
      const query = groupBy(`read_ndjson('${file}')`)
      const [result] = await outputOf(startProcess(scriptOf('sql/duckdb-file.js'), [query]))
      fileQuerySeconds.push((result as FileResult).querySeconds)
      return (result as FileResult).rows
    },
    cli: () => {
      const args = ['sql', groupBy(topic), '--url', url, '--threads', '1', '--json']
      return outputOf(startProcess(cli, args, { flags: nodeFlags }), Object.keys(totals).length)
    },
    broker: async () => (await client.sql(groupBy(topic))).rows,
    jq: async () => {
      const pipeline = 'kcat -b "$1" -t "$2" -C -e -q | jq -cn "$3"'
      const args = ['-c', pipeline, 'sh', new URL(url).host, topic, jqProgram]
      return (await outputOf(startProgram('sh', args))).flat()
    },
  }
  const run = (side: keyof typeof sides): Promise<Cost> =>
    costOf(async () => checkTotals(side, await sides[side](), totals))
  // Starts the broker's engine.
  await client.sql('select 1')
  const [fileCosts = [], cliCosts = [], brokerCosts = []] = await alternate(
    context,
    rounds,
    ['file', 'cli', 'broker'] as const,
    run,
  )
  const startedAt = performance.now()
  const { recordsRead } = await client.sql(`from ${topic} order by _timestamp desc limit 10`)
  const newest = { recordsRead, ms: performance.now() - startedAt }
  const costs = { file: fileCosts, cli: cliCosts, broker: brokerCosts, jq: [await run('jq')] }
  return { records, bytes: statSync(file).size, costs, fileQuerySeconds, newest }
}

/** The first lines that a process prints, parsed as JSON. */
async function outputOf(child: BenchProcess, lines = 1): Promise<unknown[]> {
  const output: unknown[] = []
  while (output.length < lines) output.push(JSON.parse(await child.line()))
  await child.stop()
  return output
}

/** Repeats the query in the broker for as long as `work` takes. */
async function whileQuerying<T>(client: Client, topic: string, work: () => Promise<T>): Promise<T> {
  const stop = new AbortController()
  const querying = async (): Promise<never> => {
    for (;;) await client.sql(groupBy(topic), [], { signal: stop.signal })
  }
  return Promise.race([querying(), work()]).finally(() => stop.abort())
}
