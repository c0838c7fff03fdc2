// Formats the segment table. An old log can have hundreds of segments, so similar neighbors are collapsed into one row.

import type { LogSegment } from '../../../client/index.ts'
import { formatBytes } from '../../../wire/text/units.ts'
import { type Cell, formatTable } from '../base/table.ts'

/** Rows are collapsed only if there are more segments than this. */
const collapseThreshold = 20

export function formatSegments(segments: readonly LogSegment[]): string {
  const runs: LogSegment[][] = []
  for (const segment of segments) {
    const last = runs.at(-1)
    if (segments.length > collapseThreshold && isSimilar(last?.[0], segment)) last?.push(segment)
    else runs.push([segment])
  }
  const rows = runs.map((run): Cell[] => {
    const first = run[0] as LogSegment
    const last = run.at(-1) as LogSegment
    const number = first === last ? first.index : `${first.index}-${last.index}`
    const range = `${first.start}..${last.end ?? '(tail)'}`
    const bytes = run.reduce((sum, each) => sum + (each.bytes ?? Number.NaN), 0)
    const size = Number.isNaN(bytes) ? null : formatBytes(bytes)
    const holders = new Set(run.flatMap(each => each.directories ?? each.nodes ?? []))
    const location = [...holders].sort().join(',') || null
    return [number, range, first.spec, stateOf(first), size, first.stripes ?? null, location]
  })
  return formatTable(['SEGMENT', 'RANGE', 'SPEC', 'STATE', 'SIZE', 'STRIPES', 'LOCATION'], rows)
}

function isSimilar(a: LogSegment | undefined, b: LogSegment): boolean {
  return a?.spec === b.spec && a.stripes === b.stripes && stateOf(a) === stateOf(b)
}

function stateOf({ state, volatile }: LogSegment): string {
  return volatile ? `${state}, volatile` : state
}
