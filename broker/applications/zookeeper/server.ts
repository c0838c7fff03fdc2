// What the ZooKeeper connections of one broker share. It passes the machine's events and results on to them.

import type { Socket } from 'node:net'
import { count } from '../../../wire/count.ts'
import { LogThrottle } from '../../core/host/log-throttle.ts'
import type { SharedPort } from '../../gateway/protocol-detection.ts'
import type { AdminContext, ClusterContext } from '../../service/context.ts'
import { proposeLeaseCommand } from '../leases/propose.ts'
import { Renewals } from '../leases/renewals.ts'
import { Connection } from './connection.ts'
import type { Stats } from './metrics.ts'
import { Reads } from './reads.ts'
import type { Dependencies, RequestProcessor } from './request-processor.ts'
import { zookeeperState } from './state/machine.ts'
import { Watches } from './watches.ts'
import { WriteBatcher } from './write-batcher.ts'

export class Server {
  private readonly dependencies: Dependencies

  constructor(context: ClusterContext & AdminContext, stats: Stats) {
    const { broker, logger } = context
    const machine = broker.machineOf(zookeeperState)
    const watches = new Watches(stats, context.load.budget.hardBytes)
    const attached = new Map<number, RequestProcessor>()
    const logThrottle = new LogThrottle(broker.clock)
    machine.observer = {
      onEvent: (event, zxid) => watches.trigger(event, zxid),
      onResult: (session, epoch, result) => attached.get(session)?.onResult(epoch, result),
      onDetached: session => attached.get(session)?.onDetached(),
    }
    this.dependencies = {
      context,
      stats,
      machine,
      watches,
      attached,
      reads: new Reads(broker, machine, watches),
      writes: new WriteBatcher(context),
      renewals: new Renewals(command => proposeLeaseCommand(broker, command)),
      warn: (fields, message) => {
        if (logThrottle.isDue) logger.warn(fields, message)
      },
    }
  }

  accept(socket: Socket, port: SharedPort): void {
    const rejection = port.checkCapacity()
    if (rejection !== undefined) count(this.dependencies.context.stats.rejected, rejection.code)
    if (rejection !== undefined || socket.destroyed) socket.destroy()
    else port.register(new Connection(socket, this.dependencies, port))
  }
}
