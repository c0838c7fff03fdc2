// Proposes the commands of the lease machine.

import { commandOf } from '../../core/state/application.ts'
import { heapWeights } from '../../core/state/heap-size.ts'
import type { ApplicationBroker } from '../../service/application-context.ts'
import { acceptedOrThrow } from '../../service/propose.ts'
import { type LeaseCommand, leaseState } from './state/lease-machine.ts'

/** Resolves once the command is applied. @throws its rejection, or like {@link ApplicationBroker.propose} */
export async function proposeLeaseCommand(
  broker: ApplicationBroker,
  command: LeaseCommand,
): Promise<void> {
  const rows =
    'ids' in command ? command.ids.length : 'leases' in command ? command.leases.length : 1
  // Under overload, healthy holders must keep their locks and failed ones must lose them.
  const isUrgent = command.type === 'renewLeases' || command.type === 'expireLeases'
  const heapGrowth = { part: 'leases', bytes: heapWeights.lease, isNew: false } as const
  const options = { rows, isUrgent, ...(command.type === 'grantLease' && { heapGrowth }) }
  acceptedOrThrow(await broker.propose(commandOf(leaseState, command, options)))
}
