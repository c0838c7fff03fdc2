// Keeps the chain short although maintenance tasks seal segments periodically.

import { segmentsMax } from '../../../loglets/chain.ts'

/**
 * Target number of segments in the log. Beyond it, segments get progressively larger or longer-lived, so that the chain
 * stays small and never approaches its limit, however long records are retained.
 */
const targetSegments = segmentsMax / 10

/** The fraction of the log's size or age that the open segment must reach before a task may seal it. */
export function segmentFractionMin(segments: number): number {
  return segments ** 2 / targetSegments ** 3
}
