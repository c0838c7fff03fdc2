// Stands in for a missing rule of the broker: the append times of an imported partition must not decrease, although two
// importers choose different ones. Delete this file once `restoreBatches` enforces that.

import { itemHeader, parseItems } from '../../../../../broker/snapshot/items.ts'
import type { Frame } from '../../../../../wire/frames/frame.ts'

/** The fields of a `restoreBatches` request, with no append time below `time`. */
export function withAppendTime(fields: Frame, time: number): Frame {
  const items = parseItems(fields['items'] as Uint8Array, Infinity).flatMap(item => [
    itemHeader({ ...item, timestamp: Math.max(item.timestamp, time) }),
    item.batch,
  ])
  return { ...fields, items: Buffer.concat(items) }
}
