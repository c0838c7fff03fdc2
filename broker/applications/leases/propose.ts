// Proposes the commands of the lease machine.

import type { Broker } from '../../broker.ts'
import { acceptedOrThrow } from '../../service/propose.ts'
import { commandOf } from '../../state/application.ts'
import { type LeaseCommand, leaseState } from './state/lease-machine.ts'

/** Resolves once the command is applied. @throws its rejection, or like {@link Broker.propose} */
export async function proposeLeaseCommand(broker: Broker, command: LeaseCommand): Promise<void> {
  const rows =
    'ids' in command ? command.ids.length : 'leases' in command ? command.leases.length : 1
  // Rejecting renewals under overload would take locks from healthy holders.
  const isUrgent = command.type === 'renewLeases'
  acceptedOrThrow(await broker.propose(commandOf(leaseState, command, { rows, isUrgent })))
}
