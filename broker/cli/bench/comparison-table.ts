// Formats the load before and after a switch, and the verdict on it, for a terminal.

import type { LoadWindow, SwitchComparison } from '../../../client/index.ts'
import { formatBottleneck } from '../../../wire/bottleneck.ts'
import { describeVerdict } from '../../../wire/text/switch-verdict.ts'
import { printableLine } from '../base/printable.ts'
import { type Cell, formatTable } from '../base/table.ts'

const header = ['', 'SPEC', 'SECONDS', 'RECORDS/S', 'MB/S', 'P50-MS', 'P99-MS', 'SATURATED']
const firstNumericColumn = 2

/** A row for each window, the bottlenecks, the notes and the verdict. */
export function formatComparison(comparison: SwitchComparison): string {
  const { from, to, before, after, notes } = comparison
  const { summary, reason } = describeVerdict(comparison)
  const rows = [
    ['before', from, ...cellsOf(before)],
    ['after', to, ...cellsOf(after)],
  ]
  const bottlenecks = Object.entries({ before, after }).flatMap(([when, { bottleneck }]) =>
    bottleneck ? `bottleneck ${when}: ${formatBottleneck(bottleneck)}: ${bottleneck.reason}` : [],
  )
  const lines = [
    ...bottlenecks,
    ...notes.map(note => `note: ${note}`),
    `verdict: ${summary}: ${reason}`,
  ].map(line => `${printableLine(line)}\n`)
  return formatTable(header, rows, firstNumericColumn) + lines.join('')
}

function cellsOf(load: LoadWindow): readonly Cell[] {
  if (load.seconds === 0) return [0, null, null, null, null, null]
  const { seconds, recordsPerSecond: records, bytesPerSecond, p50Ms, p99Ms, saturated } = load
  const rate = records < 100 ? records : Math.round(records)
  return [seconds, rate, (bytesPerSecond / 1e6).toFixed(2), p50Ms, p99Ms, saturated ? 'yes' : 'no']
}
