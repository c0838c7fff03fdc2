// Counts a standalone broker's JavaScript calls per record. Unlike CPU time, that needs no idle machine. It does not
// detect slower native code, longer loops or lost optimizations.

import { fileURLToPath } from 'node:url'
import { releaseIn } from '../compatibility/upgrade/release.ts'
import { type BrokerProcess, startBrokerProcess } from '../support/broker-process.ts'
import { RawClient } from '../support/kafka/raw-client.ts'
import { withDirectory } from '../support/temp-directory.ts'
import type { Cost } from './compare.ts'
import { type Round, workloads } from './workloads.ts'

const countingCli = fileURLToPath(new URL('counting-cli.js', import.meta.url))
const rounds = 3
/** Only detects hangs. */
const timeoutMs = 60_000

/** The calls per record of each workload, with the broker and the SDK that were built in `folder`. */
export function measureCalls(folder: string): Promise<readonly Cost[]> {
  return withDirectory(async data => {
    const env = { LOGLOOM_TEST_BUILD: folder }
    const broker = await startBrokerProcess({ cli: countingCli, data, env })
    try {
      return await runWorkloads(folder, broker)
    } finally {
      await broker.kill('SIGKILL')
    }
  })
}

async function runWorkloads(folder: string, broker: BrokerProcess): Promise<readonly Cost[]> {
  const { connect } = (await releaseIn(folder)).client
  const sdk = await connect(broker.url, { brokerTimeoutMs: timeoutMs, connectTimeoutMs: timeoutMs })
  const openKafka = (): Promise<RawClient> => RawClient.open(new URL(broker.url).host, timeoutMs)
  try {
    const costs: Cost[] = []
    for (const [name, prepare] of Object.entries(workloads)) {
      const byFile = await countRounds(
        broker,
        await prepare({ sdk, openKafka }, `t${costs.length}`),
      )
      costs.push({ name: `calls per record, ${name}`, total: sum(byFile), byFile })
    }
    return costs
  } finally {
    await sdk.close()
  }
}

/**
 * Each file's calls per record in the round in which it had the fewest. Periodic tasks and time slicing only add calls,
 * and add more on a busy machine.
 */
async function countRounds(broker: BrokerProcess, run: Round): Promise<Map<string, number>> {
  await takeCalls(broker, 1)
  let fewest: Map<string, number> | undefined
  for (let round = 0; round < rounds; round++) {
    const { records, steps } = await run()
    const calls = await takeCalls(broker, steps)
    const files = [...(fewest ?? calls).keys()]
    const lower = (file: string): number =>
      Math.min((calls.get(file) ?? 0) / records, fewest?.get(file) ?? Number.POSITIVE_INFINITY)
    fewest = new Map(files.map(file => [file, lower(file)]))
  }
  return fewest ?? new Map()
}

/** The calls since the last time that recur in each of `steps` steps, by file. */
async function takeCalls(
  broker: BrokerProcess,
  steps: number,
): Promise<ReadonlyMap<string, number>> {
  broker.writeLine(String(steps))
  const calls = new Map<string, number>()
  for (const [url, count] of JSON.parse(await broker.line()) as [string, number][]) {
    // Only the name and the parent folder, so that a file still matches after its folder has moved.
    const file = url.split('/').slice(-2).join('/')
    calls.set(file, (calls.get(file) ?? 0) + count)
  }
  return calls
}

function sum(byFile: ReadonlyMap<string, number>): number {
  return [...byFile.values()].reduce((total, calls) => total + calls, 0)
}
