// Cost per record by the number of connected consumers, each of which reads one partition.

import { connect } from '../../client/index.ts'
import { startBroker } from '../brokers.ts'
import { alternate, type BenchContext } from '../context.ts'
import { tailPartitions } from '../load/common-loads.ts'
import { blocks, count, number, spread, table } from '../report/text.ts'
import { NotRunError, type Section, scenario } from '../scenario.ts'
import { type Spread, spreadOf } from '../stats.ts'
import { type Cost, costOf } from './cost.ts'

interface Params {
  readonly rounds: number
  readonly seconds: number
  readonly consumers: readonly number[]
}

interface Result {
  readonly rows: readonly {
    readonly consumers: number
    readonly cpuUs: Spread
    readonly recordsPerSecond: Spread
    readonly p99: Spread
  }[]
}

/** Overrides the broker's default. */
const handshakesPerSecondMax = 20_000
const shape = { recordBytes: 100, batchBytes: 1144, inFlight: 32 } as const

export const consumers = scenario<Params, Result>({
  name: 'scale-consumers',
  group: 'scale',
  title: 'Consumers',
  params: {
    tiny: { rounds: 1, seconds: 0.2, consumers: [1, 10] },
    short: { rounds: 5, seconds: 1, consumers: [1, 100, 1000, 5000] },
    full: { rounds: 15, seconds: 8, consumers: [1, 10, 100, 1000, 5000] },
  },
  seconds: p =>
    4 +
    p.consumers.reduce((sum, n) => sum + n * 0.002, 0) +
    (p.rounds + 0.5) * p.consumers.length * (p.seconds + 0.2),
  run: async (p, context) => {
    const sides: {
      readonly consumers: number
      readonly measure: (seconds: number) => Promise<Cost>
    }[] = []
    for (const count of p.consumers)
      sides.push({ consumers: count, measure: await withConsumers(context, count) })
    for (const { measure } of sides) await measure(p.seconds / 2)
    const results = await alternate(context, p.rounds, sides, side => side.measure(p.seconds))
    return {
      rows: sides.map(({ consumers: count }, i) => {
        const rounds = results[i] ?? []
        return {
          consumers: count,
          cpuUs: spreadOf(rounds.map(m => m.cpuUs)),
          recordsPerSecond: spreadOf(rounds.map(m => m.recordsPerSecond)),
          p99: spreadOf(rounds.map(m => m.p99)),
        }
      }),
    }
  },
  section,
})

function section({ rows }: Result): Section {
  return {
    body: blocks(
      `The same load, with one partition and one connection per consumer. The consumers share one process, which limits
      throughput, and connect at once (\`handshakesPerSecondMax\` is raised to ${count(handshakesPerSecondMax)}).`,
      table(
        ['consumers', 'records/s', 'CPU µs per record', 'produce p99 ms'],
        rows.map(r => [
          count(r.consumers),
          number(r.recordsPerSecond.median),
          spread(r.cpuUs),
          number(r.p99.median),
        ]),
      ),
    ),
  }
}

async function withConsumers(
  context: BenchContext,
  count: number,
): Promise<(seconds: number) => Promise<Cost>> {
  // All consumers connect at once, from one process.
  const args = ['--handshakes-per-second-max', String(handshakesPerSecondMax)]
  const server = await startBroker(context, { loglet: 'file', args })
  const client = await connect(server.url)
  await client.admin().createTopic({ topic: 'bench', partitions: count })
  await client.close()
  try {
    const follower = await tailPartitions([server.url], 'bench', count)
    context.defer(() => follower.stop())
  } catch (error) {
    if (/EMFILE|ENFILE/.test((error as Error).message))
      throw new NotRunError(`${count} connections need more open files than \`ulimit -n\` allows`)
    throw error
  }
  return seconds => costOf(server, { ...shape, topic: 'bench', partitions: count, seconds })
}
