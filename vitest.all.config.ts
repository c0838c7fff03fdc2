import { configDefaults, defineConfig } from 'vitest/config'
import { BaseSequencer, type TestSpecification } from 'vitest/node'
import { nodeEnv, nodeFlags } from './broker/cli/start/node-flags.ts'
import quick from './vitest.config.ts'

/** These start first, so that the run does not end waiting for one of them. */
const slowest = [
  'integration/bench/scenarios',
  'chaos/acceptance/acceptance',
  'compatibility/pairwise/compatibility',
  'simulation/determinism',
  'chaos/reliability/hostile-frames',
  'compatibility/upgrade/rolling-upgrade',
  'compatibility/upgrade/feature-gates',
  'chaos/reliability/load',
  'integration/broker/cli/produce-consume',
  'integration/broker/security/authentication',
  'integration/broker/snapshot/command',
  // Vitest starts small files last, and these only call a long suite.
  'chaos/reliability/supply-chain',
  'integration/broker/applications/streams/conformance',
  'integration/sql/differential/events',
  'integration/sql/differential/imports',
]

/** Only detects hangs. Tests share the CPU, so one that takes 45 s alone can take several minutes on a slow machine. */
const longTimeoutMs = 600_000

/** Long tests start clusters, JVMs and browsers, so more would overload two cores. */
const maxWorkers = 2

const long = {
  ...quick.test,
  exclude: configDefaults.exclude,
  maxWorkers,
  testTimeout: longTimeoutMs,
  hookTimeout: longTimeoutMs,
  isolate: true,
}

/** It needs the broker's heap flags and malloc settings: with Node's defaults, a GC pause is about twice as long. */
const eventLoopTest = 'test/chaos/event-loop/commands.long.test.ts'

class SlowestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const rank = ({ moduleId }: TestSpecification): number => {
      const at = slowest.findIndex(name => moduleId.endsWith(`/test/${name}.long.test.ts`))
      return at < 0 ? slowest.length : at
    }
    return (await super.sort(files)).sort((a, b) => rank(a) - rank(b))
  }
}

// Runs all tests. CI selects files with the lists in test/ci/.
export default defineConfig({
  test: {
    sequence: { sequencer: SlowestFirst },
    projects: [
      // Projects run in the order of their names.
      {
        ...quick,
        test: {
          ...long,
          name: 'long',
          include: ['test/**/*.long.test.ts'],
          exclude: [...configDefaults.exclude, eventLoopTest],
          globalSetup: ['test/support/broker/cli/one-file.ts', 'test/support/packages.ts'],
        },
      },
      {
        ...quick,
        test: {
          ...long,
          name: 'pauses',
          include: [eventLoopTest],
          execArgv: [...nodeFlags],
          env: { ...quick.test.env, ...nodeEnv },
        },
      },
      { ...quick, test: { ...quick.test, name: 'quick', maxWorkers } },
    ],
  },
})
