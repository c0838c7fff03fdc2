// Stops a broker whose state includes entries past the end that the chain gives their segment. The other nodes have
// then continued from a disk that was rolled back without `--assume-loss`, and have used those positions again.

import { type Chain, lastSegment, type Segment, withRecoveries } from '../../../loglets/chain.ts'
import { isExcluded, parseState, verbs } from '../../../loglets/native/messages.ts'
import type { Net } from '../../../loglets/ports/net.ts'
import type { VirtualLog } from '../../../loglets/virtual-log/virtual-log.ts'
import { LogloomError } from '../../../wire/errors.ts'
import type { Membership } from '../membership.ts'
import { nativeLeaves } from '../repair/leaves.ts'
import { annotateChain, chainIn } from '../stored-chain.ts'
import type { Divergence } from './diverged.ts'

export interface RollbackCheck {
  readonly cluster: Membership
  readonly net: Net
  readonly log: VirtualLog
  readonly diverged: Divergence
  /** This node's copy of the metastore's value at its start, if it stores one. */
  readonly storedValue: Uint8Array | undefined
  /** The position of its state at its start. */
  readonly storedPosition: number
  /** The position of the broker's state; undefined until the broker serves. */
  readonly applied: () => number | undefined
}

const tailTimeoutMs = 60_000

/** Checks the stored state, and from then on the running broker. Call it before the broker follows the chain. */
export async function checkRollbacks(check: RollbackCheck): Promise<void> {
  const { log, net, storedValue, storedPosition, applied } = check
  const overrun = findOverrun(log.chain, chainIn(storedValue)?.segments.at(-1)?.id, storedPosition)
  if (overrun !== undefined && (await hasLongerReplica(net, overrun))) await stop(check, overrun)
  let openId = lastSegment(log.chain).id
  log.onChain(chain => {
    const segment = findOverrun(chain, openId, applied() ?? storedPosition)
    openId = lastSegment(chain).id
    if (segment !== undefined) void stop(check, segment)
  })
}

/** The native segment that this node knew as open, if the chain ends it below the position of the state. */
function findOverrun(chain: Chain, id: string | undefined, applied: number): Segment | undefined {
  const segment = chain.segments.findLast(each => each.id === id)
  const isOverrun = segment?.end !== undefined && applied > segment.end
  return isOverrun && nativeLeaves(segment).length > 0 ? segment : undefined
}

/** The stored chain can be older than the stored state, which is then rightly in a later segment. */
async function hasLongerReplica(net: Net, segment: Segment): Promise<boolean> {
  for (const { id, servers, end = 0 } of nativeLeaves(segment)) {
    const { store } = servers.find(({ node }) => node === net.self) ?? {}
    if (store === undefined) continue
    try {
      const options = { timeoutMs: tailTimeoutMs }
      if (parseState(await net.call(net.self, verbs.tail, { id, store }, options)).tail > end)
        return true
    } catch (error) {
      if (!isExcluded(error)) throw error
    }
  }
  return false
}

/** The chain records the loss too, for the health of the other nodes. */
function stop(
  { cluster, diverged }: RollbackCheck,
  { id, index, start, end = start }: Segment,
): Promise<void> {
  const { self: node } = cluster.config
  const error = new LogloomError(
    'LOG_DIVERGED',
    `node ${node} stops, because it has applied entries past position ${end}, where the other nodes have ended ` +
      `segment ${index}: one of their disks was rolled back, and acknowledged records are lost; ` +
      'its data was not changed',
    { index },
    {
      hint:
        'back up the directories of this node, which hold those records; then move the directory state out of its ' +
        'data directory, and start it',
    },
  )
  const rollback = { node, id, index, lostFrom: end, isWitness: true as const }
  return diverged.stop(error, true, async () => {
    const version = await annotateChain(cluster.metaStore, chain =>
      withRecoveries(chain, [rollback]),
    )
    if (version !== undefined) await cluster.onChainChanged(version)
  })
}
