// The stages of `.ci/run`: the same tests and seeds for each commit. Move a test here from full-list.ts once it has
// caught a bug.

import { lastRelease } from '../upgrade/releases.ts'
import { divideTestFiles } from './quick-list.ts'
import { clients, longFiles, type TestList } from './stage.ts'

export const runList: TestList = {
  check: { script: 'check' },
  quick: { script: 'test' },
  // Three workers, because many of these wait for timers and disks.
  components: { workers: 3, files: divideTestFiles().components },
  simulation: {
    files: longFiles({
      mutations: 'mutations',
      simulation: 'commands determinism',
    }),
  },
  integration: {
    files: longFiles({
      acceptance: 'applications',
      backends: 'etcd-store kafka-loglet s3-store versions zookeeper-session',
      'broker/applications':
        'leases/faults streams/conformance tables/table-model verifiable/proof zookeeper/differential',
      'broker/cli': 'admin/health sql/file-columns',
      'broker/cluster': 'decommission five-nodes handover members repair/repair storage',
      'broker/engine': 'check-store checkpoint-crash',
      'broker/gateway': 'bad-input',
      'broker/kafka': 'groups-failover share/share-consumers',
      'broker/maintenance': 'cleaner/cleaning',
      'broker/schemas': 'decoder-process',
      'broker/security': 'authentication tls',
      'broker/snapshot': 'round-trip',
      'broker/start': 'incomplete-store',
      browser: 'browser chat console',
      client: 'package producer/retries reader/as-of',
      docs: 'samples',
      grafana: 'values',
      loglets: 'crash-points file/crash-points',
      reliability: 'supply-chain',
      sql: `clients/libraries clients/node-postgres differential/events differential/imports
        differential/round-trip postgres/differential postgres/translation read/schemas read/times read/types
        write-model write-values writes`,
    }),
  },
  chaos: {
    workers: 1,
    programs: [
      ['acceptance/chaos', '30', '--nodes', '4', '--seed', '1'],
      ['acceptance/operator-chaos', '--tasks', '4'],
    ],
  },
  upgrade: {
    workers: 1,
    files: longFiles({
      upgrade:
        'resume-tokens rolling-upgrade stored-buckets stored-layouts stored-loglets stored-recovery',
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
        'test/loglets/ports/node-disk-space',
        'test/broker/security/certificate-chain',
        'test/client/connection/',
        'test/broker/security/peer-tls',
        'test/broker/start/start-broker',
        'test/broker/cli/loads',
      ],
    },
  },
  // These assert on latency or memory.
  timing: {
    workers: 1,
    files: longFiles({
      'broker/gateway': 'stalled-consumer stalled-stream',
      client: 'close-time',
      // A slow connection adds a warning to the output that it compares.
      docs: 'sessions',
      wire: 'async/time-slice',
    }),
  },
}
