// The advice of `adviseLog` in words. The CLI and the console show it.

import type { LogAdvice } from '../bottleneck.ts'

export interface AdviceText {
  /** The verdict. If there is a next spec, this precedes it, and may be empty. */
  readonly summary: string
  /** Absent unless a switch would help. */
  readonly next?: {
    readonly spec: string
    readonly gain: string
    readonly latency: string
    readonly failures: string
  }
}

export function describeAdvice({ verdict, recommendation, tradeoff }: LogAdvice): AdviceText {
  if (recommendation) {
    const { spec, gain, latency, nextBottleneck, failuresTolerated } = recommendation
    const next = {
      spec,
      gain: `${gain.low.toFixed(1)}x to ${gain.high.toFixed(1)}x, then limited by ${nextBottleneck}`,
      latency,
      failures: `${failuresTolerated.after} tolerated (now ${failuresTolerated.before})`,
    }
    return { summary: '', next }
  }
  if (tradeoff) {
    const next = {
      spec: tradeoff.spec,
      gain: `at least ${tradeoff.gainMin.toFixed(1)}x; the producers' speed decides how much more`,
      latency: 'lower, as acks do not wait for a sync',
      failures: `a power failure can lose records: ${tradeoff.weaker.join(', and ')}`,
    }
    return { summary: 'only weaker durability helps: ', next }
  }
  return {
    summary: verdict === 'unknown' ? 'it is not known whether a switch helps' : 'no switch helps',
  }
}
