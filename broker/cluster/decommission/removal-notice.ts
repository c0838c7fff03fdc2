// Tells a running node about its removal. A node that misses it finds out when the others reject its connections.
//
//   cluster.leave { stage: "removing" }   hand over the clients, while their requests can still complete
//   cluster.leave { stage: "removed" }    stop
//   cluster.leave { stage: "rejected" }   serve clients again

import type { Net, NodeId } from '../../../loglets/ports/net.ts'
import { handoverMsMax } from '../../gateway/handover.ts'
import type { Availability } from '../availability.ts'
import type { Membership } from '../membership.ts'

const verb = 'cluster.leave'
const timeoutMs = handoverMsMax + 2000

/** Never rejects. */
export async function sendRemovalNotice(
  { net, members, logger }: Pick<Membership, 'members' | 'logger'> & { readonly net: Net },
  node: NodeId,
  stage: 'removing' | 'removed' | 'rejected',
): Promise<void> {
  const { incarnation } = members().find(member => member.node === node) ?? {}
  if (incarnation === undefined) return
  try {
    await net.call(node, verb, { stage, incarnation }, { timeoutMs })
  } catch (error) {
    logger.info({ node, error: (error as Error).message }, 'a node was not told about its removal')
  }
}

/** The receiving side. */
export class RemovalListener {
  private readonly removal = Promise.withResolvers<void>()
  /** Resolves when the node should stop. */
  readonly removed = this.removal.promise
  private isAnnounced = false

  constructor(net: Net, incarnation: string, availability: () => Availability | undefined) {
    net.handle(verb, async (_, request) => {
      if (request.incarnation !== incarnation) return {}
      this.isAnnounced = request.stage !== 'rejected'
      if (request.stage === 'removed') this.removal.resolve()
      else if (request.stage === 'rejected') availability()?.cancelRemoval()
      else await availability()?.withdrawForRemoval()
      return {}
    })
  }

  /** The connections may close before the second notice arrives. Without the first, the others may be mistaken. */
  onNotMember(): void {
    if (this.isAnnounced) this.removal.resolve()
  }
}
