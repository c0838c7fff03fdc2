// The order of a graceful shutdown: the other brokers learn of it first, then the clients, and the log is closed last.

import type { Broker } from '../broker.ts'
import type { ClusterNode } from '../cluster/cluster-node.ts'
import { canWrite } from '../cluster/node/node-health.ts'
import { quorumLossSignal } from '../cluster/quorum-loss.ts'
import type { Gateway } from '../gateway/gateway.ts'

interface Parts {
  readonly broker: Broker
  readonly gateway: Gateway
  readonly cluster: ClusterNode | undefined
}

/** A fenced broker only has to tell its clients to reconnect. */
const fencedDrainMs = 1000

/** Closes the gateway and the broker. The cluster node keeps serving its replicas until it is closed too. */
export async function stopBroker(
  { broker, gateway, cluster }: Parts,
  drainMs: number,
): Promise<void> {
  if (cluster !== undefined) await cluster.withdraw()
  await gateway.drain(cluster?.fence?.signal.aborted === true ? fencedDrainMs : drainMs)
  cluster?.release()
  const closed = new AbortController()
  // All clients have their responses. Only internal writes remain, so stop waiting for them if the quorum is lost.
  const hopeless =
    cluster && quorumLossSignal(() => canWrite(cluster.membership), broker.clock, closed.signal)
  await broker.close({ drainMs, ...(hopeless && { hopeless }) })
  closed.abort()
}
