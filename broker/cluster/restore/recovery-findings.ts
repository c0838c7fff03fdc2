// The findings about nodes that were restored from a backup. Pure.

import { segmentByIndex } from '../../../loglets/chain.ts'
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
  const losses = (chain.recoveries ?? []).filter(({ index, lostFrom }) => {
    const { createdAt = 0 } = segmentByIndex(chain, index + 1) ?? {}
    return lostFrom !== undefined && now - createdAt < lossShownMs
  })
  const found: Finding[] = []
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
