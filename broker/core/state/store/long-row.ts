// Packs store rows with very long lists, such as the partitions of a large group, a few items at a time. A single
// `packFrame` call would produce the same bytes, but block the event loop for tens of milliseconds.

import { joinBytes } from '../../../../wire/bytes/join-bytes.ts'
import {
  arrayHeader,
  type Frame,
  packField,
  packFrame,
  packItems,
} from '../../../../wire/frames/frame.ts'
import type { Steps } from '../steps.ts'

/** Items that are packed in one step. */
const itemsPerStep = 32

interface List {
  readonly length: number
  /** Produced lazily. */
  readonly items: Iterable<unknown>
}

/** A list of the results of `toRow` for each value. */
export function listOf<T>(values: ReadonlyMap<unknown, T>, toRow: (value: T) => unknown): List {
  function* items(): Generator {
    for (const value of values.values()) yield toRow(value)
  }
  return { length: values.size, items: items() }
}

/** `lists` are the last fields of the row, in their order. */
export function* packLongRow(
  fields: Frame,
  lists: Readonly<Record<string, List>>,
): Steps<Uint8Array> {
  const names = Object.keys(lists)
  const keys = names.map(packField)
  const whole = packFrame({ ...fields, ...Object.fromEntries(names.map(name => [name, []])) })
  // Each key is followed by the header of its list, which is one byte for an empty list.
  const emptyBytes = keys.reduce((sum, key) => sum + key.length + 1, 0)
  const pieces = [whole.subarray(0, whole.length - emptyBytes)]
  for (const [i, { length, items }] of Object.values(lists).entries()) {
    pieces.push(keys[i] as Uint8Array, arrayHeader(length))
    let group: unknown[] = []
    for (const item of items) {
      if (group.push(item) < itemsPerStep) continue
      pieces.push(packItems(group))
      group = []
      yield
    }
    pieces.push(packItems(group))
  }
  return joinBytes(pieces)
}
