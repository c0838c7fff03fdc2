// The parameters and results of `advise`, and how an answer is scored.

export interface Params {
  readonly seed: number
  readonly setups: readonly string[]
  /** The measurement before the command, and the one after the switch. Each follows a warm-up. */
  readonly beforeSeconds: number
  readonly afterSeconds: number
  readonly warmSeconds: number
  /** A built checkout or a git revision to measure instead of this build, or empty. */
  readonly checkout: string
}

/** The part of `logloom log advise --format json` that is scored. */
export interface Advice {
  readonly bottleneck: {
    readonly resource: string
    readonly node?: string
    readonly directory?: string
  }
  readonly recommendation: {
    readonly spec: string
    readonly gain: { readonly low: number; readonly high: number }
  } | null
}

/** What a setup has limited. The answer must name one of `nodes`, and `directory`, if they are present. */
export interface Truth {
  readonly resource: 'disk-bandwidth' | 'fsync-latency' | 'link' | 'cpu' | 'backend' | 'producers'
  readonly nodes?: readonly string[]
  readonly directory?: string
}

export interface Outcome {
  readonly setup: string
  readonly description: string
  readonly truth: Truth
  readonly advice: Advice
  readonly recordsPerSecond: number
  /** The recommended spec, or else the setup's candidate. */
  readonly tried?: { readonly spec: string; readonly gain: number }
}

export interface Result {
  readonly outcomes: readonly Outcome[]
}

export interface Score {
  readonly named: number
  readonly recommended: number
  /** Recommendations whose measured gain is in their range, and those whose gain is below 1. */
  readonly inRange: number
  readonly losing: number
  /** Setups without a recommendation whose candidate has gained at least {@link worthwhileGain}. */
  readonly missed: number
  /** The largest distance of a range's ends from its middle, relative to that. */
  readonly halfWidth: number
}

export const worthwhileGain = 1.3

export function namesTruth({ advice, truth }: Outcome): boolean {
  const { resource, node = '', directory } = advice.bottleneck
  const isNodeRight = truth.nodes?.includes(node) ?? true
  return resource === truth.resource && isNodeRight && (truth.directory ?? directory) === directory
}

export function isInRange({ advice, tried }: Outcome): boolean {
  const range = advice.recommendation?.gain
  return (
    range !== undefined &&
    tried !== undefined &&
    range.low <= tried.gain &&
    tried.gain <= range.high
  )
}

export function score(outcomes: readonly Outcome[]): Score {
  const recommended = outcomes.filter(({ advice }) => advice.recommendation !== null)
  const ranges = outcomes.flatMap(({ advice }) => advice.recommendation?.gain ?? [])
  return {
    named: outcomes.filter(namesTruth).length,
    recommended: recommended.length,
    inRange: recommended.filter(isInRange).length,
    losing: recommended.filter(({ tried }) => (tried?.gain ?? 0) < 1).length,
    missed: outcomes.filter(
      ({ advice, tried }) => advice.recommendation === null && (tried?.gain ?? 0) >= worthwhileGain,
    ).length,
    halfWidth: Math.max(0, ...ranges.map(({ low, high }) => (high - low) / (high + low))),
  }
}
