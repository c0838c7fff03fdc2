// The parts of `.ci/full`: all tests that run-list.ts leaves out. Each part takes at most 30 minutes on two cores.

import { execFileSync } from 'node:child_process'
import { scenarios } from '../simulation/run.ts'
import { clients, longFiles, type Program, type Stage, type TestList } from './stage.ts'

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
  return { programs: seeds.map(seed => ['sql/differential/run', '12500', String(seed)]) }
}

const fixedParts: TestList = {
  mutations: { programs: [['mutations/run'], ['simulation/coverage']] },
  aging: {
    programs: [['aging/run']],
    files: longFiles({ aging: 'planted-leaks', simulation: 'limits' }),
  },
  cli: {
    files: longFiles({
      'broker/cli': `admin/acl admin/connection admin/group admin/log-try admin/profile admin/topic-log
        bench/bench bench/trial clock completion/completion consume/consume-range
        consume/queue demo/demo help npm-scripts produce-consume
        produce/produce-input produce/text-files sql/files sql/sql start/dev start/hangup
        start/start start/start-help table/table job/job`,
      examples: 'kubernetes tables',
    }),
  },
  cluster: {
    files: longFiles({
      'broker/cluster': `add-partitions admin-token first-node foreign import-crash import-local
        incremental-checkpoints last-stop log-dir-reports log-dirs majority-start
        remote-checkpoints repair/generated rotating storage-processes storage-secrets two-disks
        lost-log-dirs unreachable`,
      'broker/start': 'backend-outage log-dirs move-cluster move-standalone ownership read-only',
      upgrade: `block-loglets checkpoints copied-fillers downgrade feature-gates index-migration node-removal
        produce-many security-snapshots subscription-sets`,
    }),
  },
  guard: { files: longFiles({ upgrade: 'programs/planted-breaks' }), guard: '0.9.1' },
  applications: {
    files: longFiles({
      'broker/applications': `large-heads leases/scale streams/conformance-cluster tables/cluster
        tables/expiry tables/repair tables/slow-store tables/snapshots tables/storage tables/watch verifiable/cluster
        verifiable/storage zookeeper/limits zookeeper/storage`,
      sql: `clients/catalog clients/drivers clients/psql confinement engine postgres/connection
        postgres/queries pushdown read/consistency server tpch`,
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
      files: longFiles({ sql: 'differential/round-trip postgres/differential write-model' }),
    },
  },
  backends: {
    files: longFiles({
      backends: `etcd-conformance etcd-faults first-node growth-path kafka-cluster s3-conformance
        s3-errors s3-metastore tiering-s3 zookeeper-loglet`,
      'broker/backends': 'aws-environment s3',
      loglets: 'file/sync-interval paxos',
    }),
  },
  broker: {
    files: longFiles({
      'broker/engine': 's3-cost',
      'broker/gateway': 'cloud-events http-clients idempotency-upgrade',
      'broker/kafka': 'acl-lists client-quotas kafkajs-groups scram-users',
      'broker/maintenance':
        'cleaner/erasure merging/merged-log merging/storage-merge tiering/tiered-log',
      'broker/schemas': 'decoding',
      'broker/security': 'replace-ca sdk-revocation secrets subject-commands three-nodes',
      'broker/service': 'large-records',
      'broker/snapshot': 'command hostile',
      'broker/state': 'assignment retention',
      reliability: 'authentication',
      wire: 'batches/body-scan',
    }),
    programs: [['reliability/acl-matrix', '--short']],
  },
  clients: {
    files: longFiles({
      browser: `console-admin console-format console-jobs console-log console-proxy console-records
        console-sql console-tables event-source kafka-codecs rejected-origin sign-in watch`,
      client: `connection/large-messages producer/add-partitions producer/throttle
        reader/lost-records sql/query table/reconnect`,
      compatibility: 'compatibility verifiable',
      grafana: 'dashboards',
    }),
  },
  faults: {
    workers: 1,
    files: longFiles({
      acceptance:
        'acceptance full-log full-state http-writers parallel-disks table-chaos zookeeper-chaos',
    }),
    programs: [
      ['acceptance/table-chaos', '--rounds', '1', '--seed', '1'],
      ['acceptance/groups-chaos', '20'],
      ['reliability/disk-full', '--short'],
      ['reliability/sync-error', '--short'],
    ],
  },
  'backend-faults': {
    workers: 1,
    programs: [
      ['reliability/backend-faults', '--short'],
      ['reliability/kafka-leaders', '--short'],
      ['reliability/tiering', '--short'],
      ['reliability/volume-loss', '--short'],
    ],
  },
  // These assert on latency or memory.
  load: {
    workers: 1,
    files: longFiles({
      'broker/load': 'connection-limiter overload',
      'event-loop': 'commands',
      fuzz: 'fuzz',
      reliability: 'hostile-frames load',
    }),
  },
  kafka: {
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
      bench: 'scenarios',
    }),
    programs: [
      clients('kafka', 'speed'),
      ['acceptance/failover-gap', '2'],
      ['acceptance/repair', '--mb', '300'],
      ['acceptance/queue-load', '--records', '10000'],
    ],
  },
}
