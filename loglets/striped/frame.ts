// The frame that a striped loglet stores in its stripes: one type byte, then the unchanged entry.
//
//   data    | 1 | entry bytes ... |        filler  | 0 |
//
// Stripes refuse empty entries, so a filler needs one byte. The prefix also makes nesting work: a filler of the outer
// loglet is data to the inner one.

import { type Entry, padding } from '../contract.ts'

export const prefixBytes = 1

const data = Uint8Array.of(1)

/** The buffers are not copied. */
export const dataFrame = (entry: Entry): Entry => [data, ...entry]

export const fillerFrame = (): Entry => padding

/** `corrupt`: not written by a striped loglet. */
export function frameKind(frame: Uint8Array): 'data' | 'filler' | 'corrupt' {
  if (frame[0] === 1 && frame.length > prefixBytes) return 'data'
  return frame[0] === 0 && frame.length === prefixBytes ? 'filler' : 'corrupt'
}
