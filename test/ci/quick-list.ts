// What `npm test` runs within its 90 seconds on two cores: the unit tests, and one broker test for each protocol and
// application. The `components` stage of `.ci/run` has the other files that are not long tests.

import { importsOf, sourceFiles } from '../repo/sources.ts'
import { testFiles } from './stage.ts'

/** A test that imports one of these, also through its helpers, is not a unit test. */
const brokerOrProcess =
  /^(broker\/(index|broker|start\/start-broker)\.ts|bench\/launch\/.*|node:child_process)$/

const brokerTests = testFiles({
  'integration/broker/applications': `jobs/protocol leases/operations streams/permissions tables/operations
    verifiable/dishonest-broker zookeeper/watches`,
  'integration/broker/gateway': 'http-records raw-protocol',
  'integration/broker/kafka': 'records',
  'integration/client': 'typed-topic-names',
  'integration/sql': 'postgres/detection server',
})

/** They start no broker, but each takes more than about a second. */
const slowTests = testFiles({
  'chaos/reliability': 'attacks',
  'compatibility/upgrade': 'group-log',
  'integration/broker/cluster': 'rpc/bounds rpc/peer-net rpc/streams',
  'integration/client': `bundle-size connection/credit connection/failover connection/hostile-server
    producer/send-memory reader/reader`,
  'integration/loglets': 'etcd/large-objects s3/s3-metastore s3/s3-store',
  'integration/wire': 'browser transport/gate-and-ws transport/socket',
  'unit/broker/applications': 'streams/list zookeeper/machine zookeeper/write-request',
  'unit/broker/batches': 'crc32c decompress',
  'unit/broker/cluster': 'placement-monitor repair/slow-disks',
  'unit/broker/engine': 'append-window checkpoint persister read-plan tail-cache time-search',
  'unit/broker/kafka':
    'codec/fuzz codec/kafkajs codec/platformatic codec/round-trip groups/classic-group-clients',
  'unit/broker/load': 'accounts',
  'unit/broker/maintenance': `retention-steps cleaner/aborted-batches cleaner/compaction cleaner/relocation
    merging/block-merger tiering/tier-plan tiering/tiering`,
  'unit/broker/security': 'authorizer producer-limits state',
  'unit/broker/state': `batch-index classic-groups-model entry-heads group-restarts groups-model index-cursor lanes
    large-commit long-row member-steps rows share-delays share-model store store-compaction transactions-model
    checkpoints/faults checkpoints/incremental`,
  'unit/broker/tlog': 'formats',
  'unit/client': 'reader/kafka-decoder schema/round-trip-property',
  'unit/loglets': `checksums conformance-writers conformance copied-fillers handover metastore striped
    virtual-log-file virtual-log block/conformance block/cost block/disk-cache block/read-ahead block/requests
    file/full-disk-recovery file/real-disk file/slices file/sync-interval kafka/conformance kafka/faults
    native/conformance native/slices native/striped-writers s3/hedging zookeeper/conformance zookeeper/loglet
    zookeeper/outcomes`,
  'unit/sql': 'json-fields',
  'unit/wire': `async/in-flight-map async/weighted-semaphore batches/batch batches/batch-items bytes/crc32
    frames/frame frames/pack-sliced text/json-check transport/frame-gate`,
})

export interface TestFiles {
  readonly quick: readonly string[]
  readonly components: readonly string[]
}

/** Divides the files that are not long tests. @throws if a listed file does not exist */
export function divideTestFiles(): TestFiles {
  const files = sourceFiles('test').filter(file => /(?<!\.long)\.test\.ts$/.test(file))
  const missing = [...brokerTests, ...slowTests].filter(file => !files.includes(file))
  if (missing.length > 0)
    throw new Error(`test/ci/quick-list.ts lists missing files: ${missing.join(', ')}`)
  const excluded = new Set([...findBrokerUsers(), ...slowTests])
  for (const file of brokerTests) excluded.delete(file)
  return {
    quick: files.filter(file => !excluded.has(file)),
    components: files.filter(file => excluded.has(file)),
  }
}

function findBrokerUsers(): ReadonlySet<string> {
  const imports = importsOf('test')
  const users = new Set(
    imports.filter(({ target }) => brokerOrProcess.test(target)).map(({ file }) => file),
  )
  // The loop also visits the files that it adds.
  for (const user of users) {
    for (const { file, target } of imports) if (target === user) users.add(file)
  }
  return users
}
