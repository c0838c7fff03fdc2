// The parts of `.ci/full`: all tests that run-list.ts leaves out. Each part takes at most 30 minutes on two cores.

import { execFileSync } from 'node:child_process'
import { scenarios } from '../simulation/run.ts'
import {
  clients,
  longFiles,
  type Program,
  recoveries,
  type Stage,
  type TestList,
  toolsDirectory,
} from './stage.ts'

const freshSeeds = 2000

/** `firstSeed` starts the fresh seeds of the simulation. */
export function fullList(firstSeed = seedFromCommit()): TestList {
  const names = Object.keys(scenarios)
  const range = [
    '--from',
    String(firstSeed),
    '--seeds',
    String(Math.ceil(freshSeeds / names.length)),
  ]
  const programs = names.map((name): Program => ['simulation/run', '--scenario', name, ...range])
  return { seeds: { programs }, ...fixedParts }
}

function seedFromCommit(): number {
  return Number.parseInt(
    execFileSync('git', ['rev-parse', 'HEAD'], { encoding: 'utf8' }).slice(0, 7),
    16,
  )
}

/** A query takes about 80 ms of CPU time. */
function sqlQueries(...seeds: readonly number[]): Stage {
  return {
    programs: seeds.map(seed => ['integration/sql/differential/run', '12500', String(seed)]),
  }
}

const fixedParts: TestList = {
  mutations: { programs: [['simulation/mutations/run'], ['simulation/coverage']] },
  sdk: {
    files: longFiles({
      'simulation/sdk': `calls/model calls/overtaking consumer/model history/model jobs/model network/model
        takeover`,
    }),
  },
  aging: {
    programs: [['simulation/aging/run']],
    files: longFiles({ simulation: 'limits', 'simulation/aging': 'planted-leaks' }),
  },
  integration: {
    files: longFiles({
      'chaos/reliability': 'supply-chain',
      'compatibility/upgrade': 'grouped-blocks',
      'integration/backends': 'kafka-loglet one-partition zookeeper-session',
      'integration/broker/applications': 'zookeeper/differential',
      'integration/broker/cli': 'sql/file-columns',
      'integration/browser': 'chat',
      'integration/import': 'records services',
      'integration/sql': 'read/name-resolution read/times read/types write-model',
      'unit/broker/cluster': 'repair/generated',
      'unit/loglets': 'crash-points',
    }),
  },
  cli: {
    files: longFiles({
      'integration/broker/cli': `admin/acl admin/connection admin/group admin/log-mirror admin/log-try admin/profile
        admin/topic-log bench/bench bench/trial clock completion/completion consume/consume-range consume/queue
        demo/demo help npm-scripts produce-consume produce/produce-input produce/text-files sql/files sql/sql
        start/dev start/hangup start/start start/start-help table/table job/job`,
      'integration/examples': 'kubernetes postgres-loglet tables',
    }),
  },
  upgrades: {
    files: longFiles({
      'compatibility/upgrade': `block-loglets checkpoints copied-fillers downgrade feature-gates index-migration
        clock-jump node-removal produce-many security-snapshots stranded-log subscription-sets`,
    }),
  },
  cluster: {
    files: longFiles({
      'integration/broker/cluster': `add-partitions admin-token balance decommission first-node foreign handover
        import-crash import-local incremental-checkpoints last-stop log-dir-reports log-dirs majority-start racks
        remote-checkpoints restored-replica rotating storage-processes storage-secrets two-disks lost-log-dirs
        unreachable`,
      'integration/broker/start':
        'backend-outage incomplete-store log-dirs move-cluster move-standalone ownership read-only',
    }),
  },
  startup: {
    files: longFiles({
      'integration/broker/start': 'failback',
      'integration/broker/start/plans': 'crashes mistakes releases table',
    }),
  },
  guard: {
    files: longFiles({ 'compatibility/upgrade': 'programs/planted-breaks' }),
    guard: '0.9.1',
  },
  'guard-4771a2c0': { guard: 'level 23' },
  'guard-140cb6b7': { guard: '0.15.0' },
  'guard-ea933f89': { guard: '0.16.0' },
  'guard-1aeeef36': { guard: '0.17.0' },
  'guard-969746d2': { guard: '0.18.0' },
  'guard-d1fe4261': { guard: '0.19.0' },
  'guard-227ce4b6': { guard: '0.20.0' },
  'guard-60bbe431': { guard: '0.21.0' },
  'guard-d1d4cfdc': { guard: '0.22.0' },
  applications: {
    files: longFiles({
      'chaos/acceptance': 'applications',
      'integration/broker/applications': `large-heads streams/conformance streams/conformance-cluster
        streams/official-client-faults tables/cluster tables/expiry tables/repair tables/slow-store tables/snapshots
        tables/storage tables/watch verifiable/cluster verifiable/proof verifiable/storage zookeeper/limits
        zookeeper/storage`,
      'integration/sql': `clients/catalog clients/drivers clients/psql confinement engine postgres/connection
        postgres/queries pushdown read/consistency server tpch`,
      'unit/broker/applications': 'leases/scale',
    }),
  },
  sql: {
    files: longFiles({
      'integration/sql':
        'clients/libraries differential/events differential/imports postgres/differential writes',
    }),
  },
  'sql-queries-1': sqlQueries(1, 2),
  'sql-queries-2': sqlQueries(3, 4),
  'sql-queries-3': sqlQueries(5, 6),
  'sql-queries-4': sqlQueries(7, 8),
  'sql-statements': {
    longer: {
      env: {
        LOGLOOM_TEST_STATEMENTS: '20000',
        LOGLOOM_TEST_SEQUENCES: '200',
        LOGLOOM_TEST_ROUNDS: '100',
      },
      files: longFiles({
        'integration/sql': 'differential/round-trip postgres/differential write-model',
      }),
    },
  },
  backends: {
    files: longFiles({
      'integration/backends': `etcd-conformance etcd-faults first-node growth-path kafka-cluster s3-conformance
        s3-errors s3-metastore tiering-s3 zookeeper-loglet`,
      'integration/broker/backends': 'aws-environment s3',
      'unit/loglets': 'file/sync-interval paxos',
    }),
  },
  disaster: {
    files: longFiles({
      'integration/broker/health': 'findings',
      'integration/broker/mirror': 'check-cost disaster guide prefixes repair',
    }),
  },
  broker: {
    files: longFiles({
      'chaos/reliability': 'authentication',
      'integration/broker/engine': 's3-cost',
      'integration/broker/gateway': 'cloud-events http-clients idempotency-upgrade key-index-model',
      'integration/broker/kafka':
        'acl-lists client-quotas cluster-layouts kafkajs-groups scram-users',
      'integration/broker/maintenance':
        'cleaner/erasure merging/merged-log merging/storage-merge tiering/tiered-log',
      'integration/broker/mirror': 'long-run memory-limit',
      'integration/broker/schemas': 'decoding',
      'integration/broker/security':
        'replace-ca sdk-revocation secrets subject-commands three-nodes',
      'integration/broker/service': 'large-records',
      'integration/broker/snapshot': 'command hostile',
      'integration/broker/state': 'retention',
      'unit/broker/state': 'assignment',
      'unit/wire': 'batches/body-scan',
    }),
    programs: [['chaos/reliability/acl-matrix', '--short']],
  },
  clients: {
    files: longFiles({
      'compatibility/large-batches': 'large-batches',
      'compatibility/pairwise': 'compatibility verifiable',
      'integration/browser': `console-admin console-format console-jobs console-log console-mirror console-proxy
        console-records console-sql console-streams console-tables event-source kafka-codecs rejected-origin sign-in
        watch`,
      'integration/client': `connection/large-messages producer/add-partitions producer/throttle reader/lost-records
        sql/query stream/dead-writer stream/dead-writer-cluster table/reconnect`,
      'integration/grafana': 'dashboards mirror values',
    }),
  },
  deployment: {
    files: longFiles({
      'integration/broker/gateway': 'nginx-suites',
      'integration/deployment': 'bundlers turbopack webpack',
    }),
  },
  'package-managers': { files: longFiles({ 'integration/deployment': 'package-managers' }) },
  faults: {
    workers: 1,
    files: longFiles({
      'chaos/acceptance':
        'acceptance full-log full-state http-writers parallel-disks table-chaos zookeeper-chaos',
    }),
    programs: [
      ['chaos/acceptance/table-chaos', '--rounds', '1', '--seed', '1'],
      ['chaos/acceptance/groups-chaos', '20'],
      ['chaos/reliability/disk-full', '--short'],
      ['chaos/reliability/sync-error', '--short'],
    ],
  },
  network: { programs: [['chaos/network/main']] },
  'backend-faults': {
    workers: 1,
    programs: [
      ['chaos/reliability/backend-faults', '--short'],
      ['chaos/reliability/kafka-leaders', '--short'],
      ['chaos/reliability/tiering', '--short'],
      ['chaos/reliability/volume-loss', '--short'],
    ],
  },
  // These assert on latency or memory.
  load: {
    workers: 1,
    files: longFiles({
      'chaos/event-loop': 'commands',
      'chaos/fuzz': 'fuzz',
      'chaos/reliability': 'hostile-frames load',
      'integration/broker/engine': 'heap-estimate heap-gate',
      'integration/broker/load': 'bottleneck connection-limiter overload slow-links',
    }),
  },
  overload: { programs: [['chaos/overload/main']] },
  kafka: {
    files: longFiles({ 'integration/import': 'faults' }),
    programs: [
      clients(
        'kafka',
        'exactly-once java',
        'exactly-once librdkafka',
        'migration java',
        'migration librdkafka',
      ),
      clients(
        'kafka',
        'kafkajs',
        'platformatic',
        'confluent-kafka-python',
        'aiokafka',
        'kafka-python',
      ),
      clients(
        'kafka',
        'console tools',
        'group admin',
        'share tools',
        'positions',
        'tables',
        'schemas',
      ),
      clients('kafka', 'share queue', 'share queue cluster', 'streams', 'connect', 'mirror'),
    ],
  },
  'kafka-racks': { programs: [clients('kafka', 'racks java', 'racks librdkafka', 'racks kcat')] },
  'kafka-sequences': {
    workers: 1,
    programs: [
      ['compatibility/kafka/generated/run', `${toolsDirectory}/kafka`, '--seeds=1000'],
      ['compatibility/kafka/generated/run', `${toolsDirectory}/kafka`, '--planted'],
    ],
  },
  recovery: {
    workers: 1,
    programs: recoveries(
      1,
      `long-outage restart crash switch handover failback promotion-small-jump forced-primary
      forced-primary-assume-loss power-cut accept-loss memory-segment lost-log-dirs corruption snapshot-jump
      copy-assume-loss disk-rollback disk-rollback-assume-loss bucket-copy wipe snapshot other-log`,
    ),
  },
  'recovery-cluster': {
    workers: 1,
    programs: recoveries(
      3,
      `long-outage restart crash switch promotion-sync handover promotion-async promotion-small-jump forced-primary
      forced-primary-assume-loss power-cut forced-removal corruption snapshot snapshot-jump copy copy-assume-loss
      disk-rollback disk-rollback-assume-loss wipe other-log failover`,
    ),
  },
  // Curator's tests mostly wait.
  zookeeper: {
    workers: 4,
    programs: [
      ...['1/3', '2/3', '3/3'].map(shard => clients('zookeeper', 'curator', `--shard=${shard}`)),
      clients('zookeeper', 'curator-framework', 'zkcli', 'kafka'),
    ],
  },
  bench: {
    workers: 1,
    files: longFiles({
      'integration/bench': 'scenarios',
    }),
    programs: [
      clients('kafka', 'speed'),
      ['chaos/acceptance/failover-gap', '2'],
      ['chaos/acceptance/repair', '--mb', '300'],
      ['chaos/acceptance/queue-load', '--records', '10000'],
    ],
  },
}
