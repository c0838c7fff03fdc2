// A poller for tests without heartbeats, which sends each request at once.

import type { PeerPoller } from '../../../../broker/core/load/peer-poller.ts'
import type { Net } from '../../../../loglets/ports/net.ts'

export function directPolls(net: Pick<Net, 'call'>): PeerPoller {
  return { poll: (to, verb, request, options) => net.call(to, verb, request(), options) }
}
