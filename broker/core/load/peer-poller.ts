// How a node asks another for state that it reads periodically. The request shares a message with the next heartbeat.

import type { CallOptions, Message, NodeId } from '../../../loglets/ports/net.ts'

export interface PollOptions extends CallOptions {
  /** Once it aborts, the request no longer waits for a heartbeat. */
  readonly expedite?: AbortSignal
}

export interface PeerPoller {
  /**
   * Like `Net.call`, but sent up to one heartbeat interval later. `request` is called each time that it is sent, which
   * may be twice, so the verb must be idempotent.
   */
  poll(to: NodeId, verb: string, request: () => Message, options: PollOptions): Promise<Message>
}
