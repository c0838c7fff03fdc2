// Calls the other brokers that are up, for information about share group workers that is not in the log.

import type { Message, Net } from '../../../loglets/ports/net.ts'
import type { ClusterNodeStatus } from '../../../wire/responses/log.ts'

export interface Peers {
  /** Undefined for a standalone broker. */
  readonly cluster: { readonly net: Net } | undefined
  readonly nodes: () => readonly ClusterNodeStatus[]
}

const timeoutMs = 1000

/** Resolves with each broker's response or failure. */
export function callBrokers(
  { cluster, nodes }: Peers,
  verb: string,
  message: Message,
): Promise<readonly PromiseSettledResult<Message | undefined>[]> {
  return Promise.allSettled(
    nodes()
      .filter(({ self, url }) => !self && url !== undefined)
      .map(async ({ node }) => cluster?.net.call(node, verb, message, { timeoutMs })),
  )
}
