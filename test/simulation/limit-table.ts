// The limits that the simulation lowers, by the name of their knob. limits.long.test.ts checks that this table has each
// knob, and that each is reached.

export interface LoweredLimit {
  /** A seed that lowers the limit picks one of these. */
  readonly values: readonly number[]
  /** A scenario that must reach it. */
  readonly reachedIn: string
  /** For a limit that rejects requests: the scenarios whose clients expect that. Default: all. */
  readonly only?: readonly string[]
}

export const limitTable: Readonly<Record<string, LoweredLimit>> = {
  'copy.holes': { values: [1, 2], reachedIn: 'moves', only: ['moves'] },
}
