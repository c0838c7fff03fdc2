// Leases: liveness that clients prove by renewing. Other applications tie their state to them through
// `LeaseMachine.isLive` and `onEnd`.

import { idleIf, type Task } from '../../core/host/background-tasks.ts'
import type { Application } from '../../gateway/application.ts'
import type { ApplicationBroker } from '../../service/application-context.ts'
import { LeaseTimer, leaseCheckMs } from './lease-timer.ts'
import { leaseOperations } from './operations.ts'
import { proposeLeaseCommand } from './propose.ts'
import { leaseState } from './state/lease-machine.ts'

export const leases: Application = {
  state: leaseState,
  start: ({ broker }) => ({
    operations: leaseOperations(broker),
    tasks: [leaseExpiryTask(broker)],
    metrics: registry =>
      registry.scalarGauge('logloom_leases', 'Live leases, including ZooKeeper sessions', () =>
        broker.isLeader ? broker.machineOf(leaseState).size : undefined,
      ),
  }),
}

function leaseExpiryTask(broker: ApplicationBroker): Task {
  const timer = new LeaseTimer({
    machine: broker.machineOf(leaseState),
    clock: broker.clock,
    isLeader: () => broker.isLeader,
    propose: command => proposeLeaseCommand(broker, command),
  })
  return {
    name: 'lease-expiry',
    consequence: 'leases do not expire',
    intervalMs: leaseCheckMs,
    run: signal => timer.check(signal).then(() => idleIf(timer.isEmpty)),
  }
}
