// The Kafka protocol adapter: creates connections and owns the state that they share.

import type { Socket } from 'node:net'
import { WeightedSemaphore } from '../../wire/async/weighted-semaphore.ts'
import type { ClientConnection } from '../gateway/client-connection.ts'
import type { ProtocolAdapter } from '../gateway/kafka-listener.ts'
import { LengthPrefixedSocket } from '../gateway/length-prefixed-socket.ts'
import type { ServiceContext } from '../service/context.ts'
import { ClusterMetadata } from './cluster-metadata.ts'
import { KafkaConnection } from './connection.ts'
import { FetchSessionCache } from './fetch/session-cache.ts'
import { GroupCoordinator } from './groups/coordinator.ts'
import { concurrentElementsMax } from './large-request.ts'
import { type SharedState } from './request-queue.ts'
import { ShareSessions } from './share/sessions.ts'

export class KafkaAdapter implements ProtocolAdapter {
  private readonly context: ServiceContext
  private readonly shared: SharedState

  constructor(context: ServiceContext) {
    this.context = context
    const metadata = new ClusterMetadata(context)
    this.shared = {
      metadata,
      fetchSessions: new FetchSessionCache(context, metadata),
      shareSessions: new ShareSessions(context),
      groups: new GroupCoordinator(context),
      elementSemaphore: new WeightedSemaphore(concurrentElementsMax),
    }
  }

  accept(socket: Socket, onDisconnect: (connection: ClientConnection) => void): ClientConnection {
    const { context, shared } = this
    const messages = new LengthPrefixedSocket(socket, context.settings.socketRequestMaxBytes)
    return new KafkaConnection(context, shared, messages, onDisconnect)
  }

  close(): void {
    this.shared.groups.close()
  }
}
