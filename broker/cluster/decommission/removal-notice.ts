// Tells a running node about its removal. A node that misses it finds out when the others reject its connections.
//
//   cluster.leave { stage: "removing" }   hand over the clients, while their requests can still complete
//   cluster.leave { stage: "removed" }    stop

import type { Net, NodeId } from '../../../loglets/ports/net.ts'
import { handoverMsMax } from '../../gateway/handover.ts'
import { operationsLevel } from '../../state/feature-level.ts'
import type { Membership } from '../membership.ts'

const verb = 'cluster.leave'
const timeoutMs = handoverMsMax + 2000

/** Never rejects. */
export async function sendRemovalNotice(
  { net, members, logger }: Pick<Membership, 'members' | 'logger'> & { readonly net: Net },
  node: NodeId,
  stage: 'removing' | 'removed',
): Promise<void> {
  const { level = 0, incarnation } = members().find(member => member.node === node) ?? {}
  if (level < operationsLevel) return
  try {
    await net.call(node, verb, { stage, incarnation }, { timeoutMs })
  } catch (error) {
    logger.info({ node, error: (error as Error).message }, 'a node was not told about its removal')
  }
}

export function serveRemovalNotices(
  net: Net,
  incarnation: string,
  on: { readonly removing: () => Promise<void>; readonly removed: () => void },
): void {
  net.handle(verb, async (_, request) => {
    if (request.incarnation !== incarnation) return {}
    if (request.stage === 'removed') on.removed()
    else await on.removing()
    return {}
  })
}
