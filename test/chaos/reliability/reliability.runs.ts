import { program, type Run } from '../../ci/target.ts'

const run = (name: string, areas: readonly string[]): Run => ({
  name,
  areas,
  load: 'timing',
  action: program(`chaos/reliability/${name}`, '--short'),
})

const disks = [
  'loglets/file',
  'broker/core/host',
  'broker/core/engine/space',
  'broker/core/state/store',
]

export const runs: readonly Run[] = [
  {
    ...run('acl-matrix', [
      'broker/core/security',
      'broker/service',
      'broker/gateway',
      'broker/applications',
    ]),
    load: 'heavy',
  },
  run('disk-full', disks),
  run('sync-error', disks),
  run('volume-loss', ['broker/start', 'loglets/s3', 'loglets/block']),
  run('backend-faults', [
    'broker/core/backends',
    'loglets/etcd',
    'loglets/kafka',
    'loglets/s3',
    'loglets/zookeeper',
  ]),
  run('kafka-leaders', ['loglets/kafka']),
  run('tiering', ['broker/core/maintenance/tiering', 'loglets/s3', 'loglets/block']),
]
