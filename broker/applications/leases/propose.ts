// Proposes the commands of the lease machine.

import type { BrokerCore } from '../../core/api.ts'
import { acceptedOrThrow } from '../../service/propose.ts'
import { commandOf } from '../../state/application.ts'
import { type LeaseCommand, leaseState } from './state/lease-machine.ts'

/** Resolves once the command is applied. @throws its rejection, or like {@link BrokerCore.propose} */
export async function proposeLeaseCommand(
  broker: BrokerCore,
  command: LeaseCommand,
): Promise<void> {
  const rows =
    'ids' in command ? command.ids.length : 'leases' in command ? command.leases.length : 1
  // Under overload, healthy holders must keep their locks and failed ones must lose them.
  const isUrgent = command.type === 'renewLeases' || command.type === 'expireLeases'
  acceptedOrThrow(await broker.propose(commandOf(leaseState, command, { rows, isUrgent })))
}
