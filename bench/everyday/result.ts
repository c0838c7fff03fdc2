// Parameters and results of the `everyday` scenario.

import { ratioOf, type Spread } from '../stats.ts'
import type { Input, PeerName, Size } from './rows.ts'

/** `baseline` is the SDK, the CLI and the broker of another build. */
export type SideName = 'logloom' | 'baseline' | PeerName

export interface EverydayParams {
  /** Names of rows, or their beginnings. */
  readonly rows: readonly string[]
  readonly sizes: readonly Size[]
  /** A built checkout or a git revision to add as a side, or empty. */
  readonly baseline: string
  readonly rounds: number
  /** The duration of a round, which has at least one call. */
  readonly seconds: number
  /** Logloom's warm-up for each row. The other warm-ups are multiples of it. */
  readonly warmUpSeconds: number
  /** See `inputOf`. */
  readonly scale: number
}

/** The CPU times are per operation. */
export interface Round {
  readonly perSecond: number
  readonly serverUs: number
  readonly clientUs: number
}

export interface Measurement {
  readonly row: string
  readonly size: Size
  readonly input: Input
  readonly rounds: Readonly<Partial<Record<SideName, readonly Round[]>>>
}

export interface EverydayResult {
  readonly versions: readonly string[]
  readonly measurements: readonly Measurement[]
  /** Peers that are not installed. */
  readonly notRun: readonly { readonly side: SideName; readonly reason: string }[]
}

const figures = {
  rate: (round: Round): number => round.perSecond,
  cpu: (round: Round): number => round.serverUs + round.clientUs,
} as const

/** Logloom's figure divided by that of `side`, or undefined if that side did not run. */
export function ratioTo(
  { rounds }: Measurement,
  side: SideName,
  figure: keyof typeof figures,
): Spread | undefined {
  const [ours, theirs] = [rounds.logloom, rounds[side]]
  return ours && theirs && ratioOf(ours.map(figures[figure]), theirs.map(figures[figure]))
}
