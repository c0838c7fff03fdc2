// The switches that the demo walks through, and its verdict on each.

export interface Step {
  readonly spec: string
  readonly expected: 'gain' | 'loss'
  readonly tradeoff: string
}

export const initialSpec = 'file'

/** Ends on `initialSpec`, so that the steps can repeat, and so that a gain cannot be mistaken for warm-up. */
export const steps: readonly Step[] = [
  {
    spec: 'file,sync=1000ms',
    expected: 'gain',
    tradeoff:
      'Acks no longer wait for an fsync. A power failure can lose the last second of acked records.',
  },
  {
    spec: 'memory',
    expected: 'gain',
    tradeoff:
      'Appends no longer write to a file. New records are lost if the broker stops before the next switch.',
  },
  {
    spec: initialSpec,
    expected: 'loss',
    tradeoff:
      'Acks wait for an fsync again and survive a power failure. The records in memory are copied to disk.',
  },
]

/** Smaller ratios are within the noise of a short measurement. */
const significantRatio = 1.1

/** States the measured change in records per second, whether or not it is the expected one. */
export function verdictOf(expected: Step['expected'], before: number, after: number): string {
  if (before === 0 || after === 0)
    return 'No result: no records were acked on one side of the switch.'
  const ratio = after / before
  const change = `${ratio.toFixed(2)}× the throughput`
  if (expected === 'gain')
    return ratio >= significantRatio
      ? `Gain: ${change}.`
      : `No gain on this machine: ${change}. The CPU may be the bottleneck, or busy with other programs.`
  return ratio <= 1 / significantRatio
    ? `Cost of durability: ${change}.`
    : `Durability had no measurable cost on this machine: ${change}.`
}
