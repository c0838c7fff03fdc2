// What `logloom log try` reports under the load of `logloom bench switch --saturate`.

import { SaturatingLoad } from '../../broker/cli/bench/bench-load.ts'
import { trySpec } from '../../broker/cli/bench/trial.ts'
import type { LoadWindow, SwitchComparison } from '../../client/index.ts'
import { startBroker } from '../brokers.ts'
import { blocks, count, number, table } from '../report/text.ts'
import { type Section, scenario } from '../scenario.ts'
import { warmClients } from './warm-clients.ts'

interface Params {
  readonly specs: readonly string[]
  readonly connections: number
  readonly bytes: number
  /** Length of each window. */
  readonly seconds: number
}

interface Result {
  readonly comparisons: readonly SwitchComparison[]
  readonly errors: number
}

const specs = ['striped:4:file', 'file,sync=1000ms']

export const saturatedScenario = scenario<Params, Result>({
  name: 'switch-saturated',
  group: 'switch',
  title: 'A closed-loop load on one disk',
  params: {
    tiny: { specs: specs.slice(0, 1), connections: 1, bytes: 10, seconds: 1 },
    short: { specs, connections: 4, bytes: 1000, seconds: 4 },
    full: { specs, connections: 4, bytes: 1000, seconds: 15 },
  },
  seconds: p => p.specs.length * (2 * p.seconds + 8),
  run: async (p, context) => {
    const comparisons: SwitchComparison[] = []
    let errors = 0
    for (const spec of p.specs) {
      const broker = await startBroker(context, { loglet: 'file' })
      const addresses = Array.from({ length: p.connections }, () => broker.url)
      const { clients, admin } = await warmClients(context, addresses, { ...p, rate: 1, warm: 0 })
      const load = new SaturatingLoad(clients, { topic: 'load', bytes: p.bytes })
      const { comparison } = await trySpec(admin, spec, p)
      await load.stop()
      if (comparison === undefined) throw new Error(`the broker has no figures for ${spec}`)
      comparisons.push(comparison)
      errors += load.errors
      await Promise.all(clients.map(client => client.close()))
      await broker.stop()
      context.tick(spec)
    }
    return { comparisons, errors }
  },
  section,
})

function section({ comparisons, errors }: Result, p: Params): Section {
  const cellsOf = ({ before, after }: SwitchComparison): readonly string[] => {
    const both = (pick: (load: LoadWindow) => string): string => `${pick(before)} → ${pick(after)}`
    return [
      both(load => number(load.bytesPerSecond / 1e6)),
      both(load => number(load.p50Ms ?? 0)),
      both(load => number(load.p99Ms ?? 0)),
      both(load => (load.saturated ? 'yes' : 'no')),
    ]
  }
  return {
    body: blocks(
      `${p.connections} connections send ${count(p.bytes)} B records as fast as acks arrive. The broker measures
      ${p.seconds} s before and after a switch from \`file\`, as for \`logloom log try\`. Where the log is not
      saturated, the CPU is the limit. Failed records: ${errors}.`,
      table(
        ['switch to', 'MB/s', 'p50 ms', 'p99 ms', 'log saturated'],
        comparisons.map(each => [`\`${each.to}\``, ...cellsOf(each)]),
      ),
    ),
    plots: [],
  }
}
