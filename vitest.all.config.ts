import { configDefaults, defineConfig } from 'vitest/config'
import { BaseSequencer, type TestSpecification } from 'vitest/node'
import { rotated } from './test/rotation.ts'
import quick from './vitest.config.ts'

/** These start first, so that the run does not end waiting for one of them. */
const slowest = [
  'bench/scenarios',
  'acceptance/acceptance',
  'compatibility/compatibility',
  'simulation/determinism',
  'reliability/hostile-frames',
  'upgrade/rolling-upgrade',
  'reliability/load',
  'broker/cli/produce-consume',
  'broker/security/authentication',
  'broker/snapshot/command',
]

/**
 * CI runs a third of these files, which take 30 s or more. They are sorted by duration, so that the thirds are similar.
 * Tests of upgrades, crash recovery and security always run.
 */
const rotating = [
  'reliability/supply-chain',
  'reliability/load',
  'broker/cli/produce-consume',
  'broker/cluster/import-local',
  'backends/kafka-cluster',
  'acceptance/table-chaos',
  'grafana/dashboards',
  'backends/kafka-loglet',
  'sql/writes',
  'broker/maintenance/tiering/tiered-log',
  'broker/cli/admin/topic-log',
  'broker/start/move-standalone',
  'broker/cluster/rotating',
  'browser/console-admin',
  'broker/maintenance/merging/storage-merge',
  'backends/growth-path',
  'broker/start/move-cluster',
  'browser/console-records',
  'broker/snapshot/command',
  'sql/server',
  'backends/zookeeper-loglet',
  'backends/etcd-faults',
  'client/producer/add-partitions',
  'broker/gateway/http-clients',
  'broker/schemas/decoding',
  'broker/maintenance/merging/merged-log',
  'sql/tpch',
  'backends/zookeeper-session',
  'browser/console',
  'broker/engine/s3-cost',
].map(name => `test/${name}.long.test.ts`)
const selected = rotated(rotating, 3)

/** Only detects hangs. Tests share the CPU, so one that takes 45 s alone can take several minutes on a slow machine. */
const longTimeoutMs = 600_000

class SlowestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const rank = ({ moduleId }: TestSpecification): number => {
      const at = slowest.findIndex(name => moduleId.endsWith(`/test/${name}.long.test.ts`))
      return at < 0 ? slowest.length : at
    }
    return (await super.sort(files)).sort((a, b) => rank(a) - rank(b))
  }
}

// Runs all tests, unless LOGLOOM_TEST_ROTATION is set.
export default defineConfig({
  test: {
    sequence: { sequencer: SlowestFirst },
    projects: [
      {
        ...quick,
        test: {
          ...quick.test,
          // Projects run in the order of their names.
          name: 'long',
          include: ['test/**/*.long.test.ts'],
          exclude: [
            ...configDefaults.exclude,
            ...rotating.filter(file => !selected.includes(file)),
          ],
          testTimeout: longTimeoutMs,
          hookTimeout: longTimeoutMs,
          isolate: true,
          globalSetup: ['test/broker/cli/one-file.ts'],
        },
      },
      { ...quick, test: { ...quick.test, name: 'quick' } },
    ],
  },
})
