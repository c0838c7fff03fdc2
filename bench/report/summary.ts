// The table of docs/internals/benchmarks.md: the worst and the best case of each comparison.

import type { Comparison } from '../scenario.ts'
import { blocks, number, table } from './text.ts'

export interface SummaryRow extends Comparison {
  readonly scenario: string
  /** The link to the scenario's section. */
  readonly target: string
}

export function summaryTable(all: readonly SummaryRow[]): string {
  const rows = mergeByLabel(all.filter(({ cases }) => cases.length > 0))
  if (rows.length === 0) return ''
  const links = new Set(rows.map(({ scenario, target }) => `[${scenario}]: ${target}`))
  return blocks(
    table(
      ['comparison', 'worst', 'best'],
      rows.map(row => [`[${row.label}][${row.scenario}]`, ...extremesOf(row)]),
    ),
    [...links].join('\n'),
  )
}

/** The variants of a scenario share a row, which links to the first of them. */
function mergeByLabel(rows: readonly SummaryRow[]): readonly SummaryRow[] {
  const merged = new Map<string, SummaryRow>()
  for (const row of rows) {
    const first = merged.get(row.label)
    merged.set(row.label, first ? { ...first, cases: [...first.cases, ...row.cases] } : row)
  }
  return [...merged.values()]
}

function extremesOf({ cases, isLowerBetter, unit = '×' }: Comparison): readonly string[] {
  const ranked = cases
    .toSorted((a, b) => (isLowerBetter === true ? b.value - a.value : a.value - b.value))
    .map(({ name, value }) => `${number(value)}${unit} (${name})`)
  return [ranked[0] as string, ranked.length > 1 ? (ranked.at(-1) as string) : '']
}
