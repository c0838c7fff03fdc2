// The stages of `.ci/run`: the same tests and seeds for each commit. Move a test here from full-list.ts once it has
// caught a bug.

import { lastRelease } from '../compatibility/upgrade/releases.ts'
import { divideTestFiles } from './quick-list.ts'
import { clients, longFiles, recoveries, type TestList } from './stage.ts'

export const runList: TestList = {
  check: { script: 'check' },
  quick: { script: 'test' },
  // Three workers, because many of these wait for timers and disks.
  components: { workers: 3, files: divideTestFiles().components },
  // It uses virtual time, and takes the CPU time that the next stages leave idle.
  simulation: { schedule: 'background', files: longFiles({ simulation: 'commands determinism' }) },
  integration: {
    files: longFiles({
      'integration/backends': 'etcd-store s3-store versions',
      'integration/broker/applications': 'leases/faults',
      'integration/broker/cli': 'admin/health',
      'integration/broker/cluster': 'five-nodes labels members slow-node storage',
      'integration/broker/engine': 'check-store checkpoint-crash',
      'integration/broker/gateway': 'bad-input key-index',
      'integration/broker/kafka': 'groups-failover share/share-consumers',
      'integration/broker/maintenance': 'cleaner/cleaning',
      'integration/broker/schemas': 'decoder-process',
      'integration/broker/security': 'authentication remedies tls',
      'integration/broker/snapshot': 'round-trip',
      'integration/browser': 'browser console samples',
      'integration/client': 'package producer/retries reader/as-of undefined-selectors',
      'integration/docs': 'kafka-tests python samples',
      'integration/import': 'guide',
      'integration/sql': `clients/node-postgres differential/round-trip postgres/translation read/schemas
        write-values`,
      'simulation/mutations': 'mutations',
      'unit/broker/applications': 'tables/table-model',
      'unit/broker/cluster': 'repair/repair',
      'unit/loglets': 'file/crash-points',
    }),
  },
  chaos: {
    workers: 1,
    programs: [
      ['chaos/acceptance/chaos', '30', '--nodes', '4', '--seed', '1'],
      ['chaos/acceptance/operator-chaos', '--tasks', '4'],
    ],
  },
  upgrade: {
    workers: 1,
    files: longFiles({
      'compatibility/upgrade': `recovered-logs resume-tokens rolling-upgrade stored-buckets
        stored-layouts stored-loglets stored-mirrors stored-recovery`,
    }),
  },
  guard: { guard: lastRelease },
  compatibility: {
    programs: [clients('kafka', 'compare', 'kcat', 'java'), clients('zookeeper', 'kazoo')],
  },
  'newer-node': {
    onNode: {
      majors: [22, 24],
      paths: [
        'test/wire/',
        'test/wire/',
        'test/loglets/ports/node-disk-space',
        'test/broker/core/security/certificate-chain',
        'test/client/connection/',
        'test/broker/gateway/reader-codecs',
        'test/broker/core/security/peer-tls',
        'test/broker/start/start-broker',
        'test/broker/cli/loads',
      ],
    },
  },
  // The heartbeats and polls of its clients saturate a broker that gets only a tenth of a core.
  recovery: {
    schedule: 'exclusive',
    workers: 1,
    programs: recoveries(1, 'promotion-sync promotion-async copy'),
  },
  overload: { schedule: 'exclusive', programs: [['chaos/overload/main', '--short']] },
  // These assert on latency or memory.
  timing: {
    schedule: 'exclusive',
    workers: 1,
    files: longFiles({
      'integration/broker/gateway': 'stalled-consumer stalled-stream',
      'integration/client': 'close-time',
      // A slow connection adds a warning to the output that it compares.
      'integration/docs': 'sessions',
      'unit/wire': 'async/time-slice',
    }),
  },
}
