// ZooKeeper's client protocol on `zookeeperPort` (docs/develop/zookeeper.md). All brokers keep the state; the server
// is loaded with the first client.

import { backendOf } from '../../../loglets/durability.ts'
import type { BrokerCore } from '../../core/api.ts'
import { invalidConfig } from '../../core/config/setting-value.ts'
import type { Task } from '../../core/host/background-tasks.ts'
import { type Finding, finding } from '../../core/host/health.ts'
import type { Application, ApplicationService } from '../../gateway/application.ts'
import type { ServiceContext } from '../../service/context.ts'
import { Stats, zookeeperMetrics } from './metrics.ts'
import { propose } from './propose.ts'
import { checkRestore, restorePage } from './restore.ts'
import type { Server } from './server.ts'
import { zookeeperState } from './state/machine.ts'

/** `health` reports the tree as nearly full above this fraction of `zookeeperBytesMax`. */
const nearlyFull = 0.9

export const zookeeper: Application<ServiceContext> = {
  state: zookeeperState,
  ports: ['zookeeperPort'],
  start: context => {
    const { broker, settings } = context
    // Other brokers may have the port, and a snapshot can be restored before it is opened.
    const isInUse = (): boolean =>
      settings.zookeeperPort >= 0 || broker.machineOf(zookeeperState).nodes.totals.nodes > 0
    const common: ApplicationService = {
      restorePage: (restore, page) => restorePage(context, restore, page),
      checkRestore: restore => checkRestore(context, restore),
      rules: {
        checkLoglet: async spec => {
          if (isInUse()) await (await import('./own-cluster.ts')).rejectOwnCluster(context, spec)
        },
      },
    }
    if (settings.zookeeperPort < 0) return common
    if (broker.isReadOnly)
      throw invalidConfig(
        'a read-only broker cannot serve zookeeperPort, because sessions are writes',
        'zookeeperPort',
        'remove zookeeperPort',
      )
    if (settings.tierTo !== '' && backendOf(settings.tierTo) === 'zookeeper')
      throw invalidConfig(
        `tierTo ${settings.tierTo} cannot be combined with zookeeperPort, because it could be this cluster`,
        'tierTo',
        'use another backend, such as s3://BUCKET/PREFIX',
      )
    const stats = new Stats()
    let server: Promise<Server> | undefined
    return {
      ...common,
      listeners: [
        {
          setting: 'zookeeperPort',
          accept: async (socket, port) => {
            server ??= import('./server.ts').then(({ Server: Class }) => new Class(context, stats))
            ;(await server).accept(socket, port)
          },
        },
      ],
      tasks: [containerTask(broker, settings.zookeeperContainerCheckMs)],
      metrics: registry => zookeeperMetrics(registry, context, stats),
      findings: () => findingsOf(context),
    }
  },
}

/** Runs on each broker with the port, because the maintenance leader may have none. */
function containerTask(broker: BrokerCore, intervalMs: number): Task {
  const machine = broker.machineOf(zookeeperState)
  return {
    name: 'zookeeper-containers',
    consequence: 'emptied container nodes are not deleted',
    intervalMs,
    run: async signal => {
      for (let more = machine.hasEmptiedContainers; more && !signal.aborted; ) {
        const result = await propose(broker, { type: 'zkSweep' }, { rows: 2000 })
        more = result.hasMore === true
      }
    },
  }
}

function findingsOf({ broker, settings }: ServiceContext): readonly Finding[] {
  const { unfinishedRestore, nodes } = broker.machineOf(zookeeperState)
  if (unfinishedRestore !== undefined)
    return [
      finding(
        'ZOOKEEPER_RESTORE_UNFINISHED',
        `finish or drop the restore ${unfinishedRestore}: until then ZooKeeper clients cannot connect`,
      ),
    ]
  const [bytes, limit] = [nodes.totals.bytes, settings.zookeeperBytesMax]
  if (bytes <= limit * nearlyFull) return []
  return [
    finding(
      'ZOOKEEPER_NEAR_LIMIT',
      `delete ZooKeeper nodes, or raise zookeeperBytesMax: they use ${bytes} of ${limit} bytes`,
    ),
  ]
}
