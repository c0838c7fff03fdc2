import { program, type Run } from '../../ci/target.ts'

const run = (name: string, args: string, areas: readonly string[]): Run => ({
  name,
  areas,
  load: 'timing',
  action: program(`chaos/acceptance/${name}`, ...args.split(' ')),
})

const cluster = ['broker/cluster', 'loglets/native', 'loglets/virtual-log', 'loglets/metastore']

export const runs: readonly Run[] = [
  run('chaos', '30 --nodes 4 --seed 1', [...cluster, 'broker/core/engine', 'client/producer']),
  run('operator-chaos', '--tasks 4', [...cluster, 'broker/start']),
  run('failover-gap', '2', [...cluster, 'client/connection']),
  run('repair', '--mb 300', ['broker/cluster/repair', 'loglets/native']),
  run('table-chaos', '--rounds 1 --seed 1', ['broker/applications/tables', 'client/table']),
  run('groups-chaos', '20', [
    'broker/core/state/groups',
    'broker/service/groups',
    'client/consumer',
  ]),
  run('queue-load', '--records 10000', [
    'broker/core/state/share',
    'broker/service/share',
    'client/queue',
  ]),
]
