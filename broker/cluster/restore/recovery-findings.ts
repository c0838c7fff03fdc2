// The findings about nodes that were restored from a backup. Pure.

import { type NodeRecovery, segmentByIndex } from '../../../loglets/chain.ts'
import { nodeOf } from '../../../loglets/metastore/cluster-metastore.ts'
import { type Finding, finding } from '../../core/host/health.ts'
import {
  describeRecovery,
  excludedNodes,
  planRecovery,
  type RecoveryView,
} from './recovery-plan.ts'

/** How long health reports a loss that an operator has accepted. */
const lossShownMs = 24 * 3_600_000

/** `now` is the wall clock. */
export function recoveryFindings(view: RecoveryView, now: number): readonly Finding[] {
  const { chain } = view
  const excluded = excludedNodes(view)
  const { recoveries = [] } = chain
  const losses = recoveries.filter(({ index, lostFrom, isWitness }) => {
    const { createdAt = 0 } = segmentByIndex(chain, index + 1) ?? {}
    return lostFrom !== undefined && !isWitness && now - createdAt < lossShownMs
  })
  const found = recoveries
    .filter(({ index, isWitness }) => isWitness && segmentByIndex(chain, index) !== undefined)
    .map(rollback => rollbackFinding(view, rollback))
  if (excluded.length > 0) {
    found.push(finding('NODE_RECOVERING', describeRecovery(planRecovery(view), excluded)))
  }
  if (losses.length > 0) {
    const text =
      'remove --assume-loss from the flags of all nodes: offsets have jumped, because ' +
      `${losses.map(({ node }) => node).join(', ')} continued from a backup, and later records may be lost`
    found.push(finding('LOSS_ACCEPTED', text))
  }
  return found
}

function rollbackFinding({ members, up }: RecoveryView, rollback: NodeRecovery): Finding {
  const { node, index, lostFrom } = rollback
  const lost =
    `a disk was rolled back, so segment ${index} ends at position ${lostFrom}, ` +
    'and later acknowledged records are lost'
  return members.map(nodeOf).includes(node) && up.every(each => each.node !== node)
    ? finding('SEGMENT_LOST', `back up the directories of ${node}, and rebuild its state: ${lost}`)
    : finding('SEGMENT_TRUNCATED', `reset the consumers that had read past the rollback: ${lost}`)
}
