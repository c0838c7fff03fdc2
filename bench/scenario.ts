// The interface of a scenario: a measurement and the section of the report that presents it. main.ts runs scenarios,
// report/page.ts displays them.

import type { BenchContext } from './context.ts'

/** `tiny` is for tests: it takes seconds, and its figures are meaningless. */
export type Mode = 'tiny' | 'short' | 'full'

export const groups = [
  'sdk',
  'everyday',
  'java',
  'old-records',
  'switch',
  'jobs',
  'windows',
  'scale',
  'backends',
  'limits',
  'paper',
] as const
export type Group = (typeof groups)[number]

/** A row of the table in docs/internals/benchmarks.md, which shows the worst case and the best. */
export interface Comparison {
  readonly label: string
  readonly cases: readonly { readonly name: string; readonly value: number }[]
  /** Default: `×`. */
  readonly unit?: string
  readonly isLowerBetter?: boolean
}

/** A line at the end of a section, with figures that its tables lack. */
export interface Headline {
  readonly label: string
  readonly value: string
}

export interface Section {
  /** Markdown for a page in docs/internals/benchmarks/. `{plot:NAME}` on its own line is replaced by that plot. */
  readonly body: string
  readonly plots?: readonly Plot[]
  readonly comparisons?: readonly Comparison[]
  readonly headlines?: readonly Headline[]
}

export interface Plot {
  /** File name suffix, after the scenario's name. */
  readonly name: string
  readonly alt: string
  readonly svg: string
}

export interface Scenario<P = unknown, R = unknown> {
  readonly name: string
  readonly group: Group
  readonly title: string
  /** It creates namespaces, and so runs only if `--only` names it. */
  readonly needsRoot?: boolean
  /** The default run has no time for it, so it runs only if `--only` names it. */
  readonly isOptIn?: boolean
  readonly params: Readonly<Record<Mode, P>>
  /** Estimated duration of a run. */
  seconds(params: P): number
  /** @returns a JSON-serializable result */
  run(params: P, context: BenchContext): Promise<R>
  /** Pure: the same result gives the same section. */
  section(result: R, params: P): Section
  /** Text for the terminal after a run, such as which goals were met. */
  printout?(result: R, params: P): string
}

/** Erases the parameter and result types, which only the scenario itself uses. */
export function scenario<P, R>(definition: Scenario<P, R>): Scenario {
  return definition
}
