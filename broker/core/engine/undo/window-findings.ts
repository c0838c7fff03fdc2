// Says why a window that an operator has chosen reaches back less far than it should.

import { formatIsoSeconds } from '../../../../wire/text/iso-time.ts'
import { formatDuration } from '../../../../wire/text/units.ts'
import type { Place } from '../../state/undo/commands.ts'
import type { DatedPoint } from '../../state/undo/restore-points.ts'
import { chosenMs as findChosenMs, type WindowSources } from './window-length.ts'
import { isIntact, type LogExtent } from './window-plan.ts'

export interface WindowCoverage {
  readonly place: Place
  readonly chosenMs: number
  /** Less than `chosenMs` if erasure limits it. */
  readonly windowMs: number
  /** The first restore point that the window has. */
  readonly oldest: DatedPoint | undefined
  /** The first one that it should have. */
  readonly expected: DatedPoint | undefined
  /** Whether the log lacks the space for another point. */
  readonly lacksSpace: boolean
}

/** `points` are those that the window needs, and `extent` is what the place still has. */
export function findCoverage(
  sources: WindowSources,
  place: Place,
  points: readonly DatedPoint[],
  extent: LogExtent,
): Omit<WindowCoverage, 'windowMs' | 'lacksSpace'> {
  const { setAt = 0, expectedFrom } = sources.machine.undo.points.settings
  const oldest = points.find(point => isIntact(point, extent))
  // Earlier points may have been kept only for a shorter window, or for the other place.
  const from = Math.max(expectedFrom?.[place] ?? setAt, sources.log.chain.promotion?.position ?? 0)
  const expected = points.find(point => point.addedAt >= from || point === oldest)
  return { place, chosenMs: findChosenMs(sources, place), oldest, expected }
}

/** The text of HISTORY_SHORTENED; undefined if the window is whole. */
export function findShortening(coverage: WindowCoverage): string | undefined {
  const { place, chosenMs, windowMs, oldest, expected, lacksSpace } = coverage
  const name = place === 'log' ? 'the history window' : "the mirror's history window"
  if (oldest === undefined && lacksSpace)
    return `add space, or shorten ${name}: the log has no space for its ${formatDuration(windowMs)}`
  if (oldest !== expected) {
    const since = oldest === undefined ? 'now' : formatIsoSeconds(oldest.time)
    return place === 'log'
      ? `add space, or shorten ${name}: the history before ${since} was given up for lack of space`
      : `check the mirror's bucket: the mirror lacks the history before ${since}, because it was ` +
          'seeded again, has lost objects, or has reached its quota'
  }
  if (windowMs === chosenMs) return undefined
  return `raise logEraseIntervalMs, or shorten ${name}: erasure limits it to ${formatDuration(windowMs)}`
}
