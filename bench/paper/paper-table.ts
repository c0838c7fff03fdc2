// The table that shows a scenario's figures beside those of the Delos paper.

import { table } from '../report/text.ts'

export function paperTable(
  rows: readonly (readonly [figure: string, delos: string, logloom: string])[],
): string {
  return table(['figure', 'Delos', 'Logloom'], rows)
}
