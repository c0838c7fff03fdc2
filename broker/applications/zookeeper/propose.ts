// Proposes the commands of the ZooKeeper machine.

import type { Frame } from '../../../wire/frames/frame.ts'
import type { BrokerCore } from '../../core/api.ts'
import { commandOf } from '../../core/state/application.ts'
import { acceptedOrThrow } from '../../service/propose.ts'
import { type ZooKeeperCommand, zookeeperState } from './state/machine.ts'

/** Resolves with the command's result once it is applied. @throws its rejection, or like {@link BrokerCore.propose} */
export async function propose(
  broker: BrokerCore,
  command: ZooKeeperCommand,
  options?: Parameters<typeof commandOf>[2],
): Promise<Frame> {
  const decision = await broker.propose(commandOf(zookeeperState, command, options))
  return acceptedOrThrow(decision).result ?? {}
}
