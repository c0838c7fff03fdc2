// What `npm test` runs within its 90 seconds on two cores: the unit tests, and one broker test for each protocol and
// application. The `components` stage of `.ci/run` has the other files that are not long tests.

import { sourceFiles } from '../repo/sources.ts'
import { testFiles } from './stage.ts'

/** Fast tests from outside unit/ and repo/. */
const otherTests = testFiles({
  'chaos/acceptance': 'kafka-checker kafka-rules',
  'chaos/fuzz': 'fixture-holder',
  'compatibility/recovery': 'completeness',
  'integration/bench': 'free-port run',
  'integration/broker/applications': `jobs/protocol leases/operations streams/permissions tables/operations
    verifiable/dishonest-broker zookeeper/watches`,
  'integration/broker/cluster': 'cluster-settings rpc/net-contract',
  'integration/broker/gateway': 'http-records length-prefixed-socket raw-protocol',
  'integration/broker/kafka': 'records',
  'integration/broker/schemas': 'schema-cache',
  'integration/broker/security': 'jwt-names',
  'integration/client': `connection/connection connection/credential producer/linger producer/outcomes
    producer/producer typed-topic-names`,
  'integration/examples': 'examples',
  'integration/loglets': 'etcd/metastore etcd/outcomes zookeeper/session',
  'integration/sql': 'postgres/detection server',
  'integration/wire': 'transport/channel transport/gate-and-streams transport/masking',
  simulation: 'strict',
})

/** Each takes more than about a second. */
const slowTests = testFiles({
  'unit/broker/applications': 'streams/list zookeeper/machine zookeeper/write-request',
  'unit/broker/batches': 'crc32c decompress',
  'unit/broker/cluster':
    'placement-model placement-monitor repair/absent-servers repair/slow-disks',
  'unit/broker/engine':
    'append-window checkpoint fair-shares persister read-plan tail-cache time-search',
  'unit/broker/kafka':
    'codec/fuzz codec/kafkajs codec/platformatic codec/round-trip groups/classic-group-clients',
  'unit/broker/load': 'accounts memory-pool',
  'unit/broker/maintenance': `cleaner/aborted-batches cleaner/compaction cleaner/relocation merging/block-merger
    retention-steps tiering/tier-plan tiering/tiering`,
  'unit/broker/security': 'authorizer producer-limits state',
  'unit/broker/state': `batch-index checkpoints/faults checkpoints/incremental classic-groups-model entry-heads
    group-restarts groups-model index-cursor lanes large-commit long-row member-steps rows share-delays share-model
    store-compaction store transactions-model recovery/producers-model`,
  'unit/broker/tlog': 'formats',
  'unit/client': 'reader/kafka-decoder schema/round-trip-property',
  'unit/loglets': `block/conformance block/cost block/disk-cache block/grouped block/read-ahead block/requests checksums
    conformance-writers conformance copied-fillers file/full-disk-recovery file/real-disk file/slices file/preallocation
    file/sync-interval handover kafka/conformance kafka/faults metastore native/conformance native/slices
    native/striped-writers s3/hedging striped virtual-log-file virtual-log zookeeper/conformance zookeeper/loglet
    zookeeper/outcomes native/server-stream`,
  'unit/sql': 'json-fields',
  'unit/wire': `async/in-flight-map async/weighted-semaphore batches/batch-items batches/batch bytes/crc32
    frames/frame frames/pack-sliced text/json-check transport/frame-gate`,
})

export interface TestFiles {
  readonly quick: readonly string[]
  readonly components: readonly string[]
}

/** Divides the files that are not long tests. @throws if a listed file does not exist */
export function divideTestFiles(): TestFiles {
  const files = sourceFiles('test').filter(file => /(?<!\.long)\.test\.ts$/.test(file))
  const missing = [...otherTests, ...slowTests].filter(file => !files.includes(file))
  if (missing.length > 0)
    throw new Error(`test/ci/quick-list.ts lists missing files: ${missing.join(', ')}`)
  const isQuick = (file: string): boolean =>
    /^test\/(unit|repo)\//.test(file) ? !slowTests.includes(file) : otherTests.includes(file)
  return { quick: files.filter(isQuick), components: files.filter(file => !isQuick(file)) }
}
