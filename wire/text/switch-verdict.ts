// The words for the verdict on a switch, which the CLI, the console and the demo share.

import type { SwitchComparison } from '../load-history.ts'

/** `summary` is a few words, such as "gain 2.31×". `reason` is a sentence without the final period. */
export function describeVerdict({
  verdict,
  complete,
}: Pick<SwitchComparison, 'verdict' | 'complete'>): {
  readonly summary: string
  readonly reason: string
} {
  if (verdict === undefined)
    return complete
      ? { summary: 'no verdict', reason: 'the broker is too old to give one' }
      : { summary: 'measuring', reason: 'the window after the switch has not ended yet' }
  const { outcome, ratio, reason } = verdict
  const summary =
    ratio === undefined ? outcome.replace('-', ' ') : `${outcome} ${ratio.toFixed(2)}×`
  return { summary, reason }
}
