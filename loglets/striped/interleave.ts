// Merges items read from the stripes back into one order. Pure.

import { type GapKind, type LogItem, position } from '../contract.ts'
import { frameKind, prefixBytes } from './frame.ts'
import type { StripeMap } from './stripe-map.ts'

/**
 * Items of `[from, to)`, up to the point where one stripe runs out of items. `read[i]` starts at stripe i's first
 * position at or after `from`.
 */
export function interleave(
  map: StripeMap,
  read: readonly (readonly LogItem[])[],
  from: number,
  to: number,
): readonly LogItem[] {
  const cursors = read.map(() => 0)
  const items: LogItem[] = []
  for (let at = from; at < to; at++) {
    const stripe = map.stripeOf(at)
    const item = (read[stripe] as readonly LogItem[])[cursors[stripe] as number]
    if (item === undefined) break
    if (item.kind === 'gap') {
      if (map.localOf(at) + 1 >= item.to) (cursors[stripe] as number)++
      addGap(items, item.gap, at)
      continue
    }
    ;(cursors[stripe] as number)++
    const kind = frameKind(item.bytes)
    if (kind === 'data')
      items.push({ kind: 'entry', position: position(at), bytes: item.bytes.subarray(prefixBytes) })
    else addGap(items, kind === 'filler' ? 'filler' : 'lost', at)
  }
  return items
}

/** The first position after the items. */
export function endOf(items: readonly LogItem[], from: number): number {
  const last = items.at(-1)
  if (last === undefined) return from
  return last.kind === 'entry' ? last.position + 1 : last.to
}

function addGap(items: LogItem[], gap: GapKind, at: number): void {
  const previous = items.at(-1)
  const to = position(at + 1)
  if (previous?.kind === 'gap' && previous.gap === gap)
    items[items.length - 1] = { ...previous, to }
  else items.push({ kind: 'gap', gap, from: position(at), to })
}
