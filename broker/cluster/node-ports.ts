// What a cluster node needs from its machine besides disks. The simulation replaces it (architecture.md 7).

import type { Net } from '../../loglets/ports/net.ts'
import { nodeClock, nodeRandom } from '../../loglets/ports/node-clock.ts'
import type { Clock, Random } from '../../loglets/ports/ports.ts'
import { currentBootId } from '../core/host/process-liveness.ts'
import { probeBroker } from './probe-broker.ts'
import { PeerNet, type PeerNetOptions } from './rpc/peer-net.ts'

/** A `Net` with a peer list and connection states. */
export type PeerNetwork = Net &
  Pick<
    PeerNet,
    | 'port'
    | 'addPeer'
    | 'removePeer'
    | 'peers'
    | 'rejections'
    | 'onPeer'
    | 'onConnectionChange'
    | 'eventLoopDelayMs'
    | 'close'
  >

export interface NodePorts {
  readonly clock: Clock
  readonly random: Random
  readonly bootId: typeof currentBootId
  readonly probeBroker: typeof probeBroker
  readonly listen: (options: PeerNetOptions) => Promise<PeerNetwork>
}

export const machinePorts: NodePorts = {
  clock: nodeClock,
  random: nodeRandom,
  bootId: currentBootId,
  probeBroker,
  listen: options => PeerNet.listen(options),
}
