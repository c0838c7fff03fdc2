// The messages about the removal of a node that the broker and the CLI share.

import { LogloomError } from '../errors.ts'
import type { SegmentLoss } from '../responses/log.ts'
import { pluralize } from './plural.ts'

const shownMax = 5

export function describeLoss({ index, start, end, loses }: SegmentLoss): string {
  const what = loses === 'records' ? 'the last known copy of records' : 'its quorum'
  return end === undefined
    ? `the open segment ${index} (positions from ${start}) loses ${what}, so the log cannot continue`
    : `segment ${index} (positions ${start} to ${end}) loses ${what}`
}

/** The open segment and lost records come first. */
export function describeLosses(losses: readonly SegmentLoss[]): string {
  const rank = ({ end, loses }: SegmentLoss): number =>
    end === undefined ? 0 : loses === 'records' ? 1 : 2
  const shown = [...losses].sort((a, b) => rank(a) - rank(b)).slice(0, shownMax)
  const more = losses.length - shown.length
  const rest =
    more > 0 ? [`${pluralize(more, 'more segment is', 'more segments are')} affected`] : []
  return [...shown.map(describeLoss), ...rest].join('; ')
}

export function drainCancelled(node: string): LogloomError {
  const message = `the drain of node ${node} was cancelled: the node is still in the cluster`
  return new LogloomError(
    'NODE_EXISTS',
    message,
    { node },
    { hint: 'run the command again to remove it' },
  )
}
