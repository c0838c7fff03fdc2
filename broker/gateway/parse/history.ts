// Parses the requests of the history window, and of snapshots of the past (protocol.md 13.5, 13.6).

import { map, optBool, optStr, optUint, str, uint } from '../../../wire/frames/fields.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import type { AsOf } from '../../core/undo-admin.ts'
import { invalid, optStrings, type Parsers, rows, topicPartitionOf } from './fields.ts'
import { sweptRanges } from './records.ts'

export const historyParsers = {
  describeHistory: frame => ({
    limit: optUint(frame, 'limit'),
    topic: optStr(frame, 'topic'),
    group: optStr(frame, 'group'),
  }),
  setHistory: frame => ({
    windowMs: optUint(frame, 'windowMs'),
    mirrorWindowMs: optUint(frame, 'mirrorWindowMs'),
  }),
  openPastSnapshot: frame => ({
    asOf: parseAsOf(frame),
    topics: optStrings(frame, 'topics'),
    groups: optStrings(frame, 'groups'),
    snapshot: optStr(frame, 'snapshot'),
    holdMs: optUint(frame, 'holdMs'),
    security: optBool(frame, 'security'),
    force: optBool(frame, 'force'),
  }),
  readPastBatches: frame => ({
    snapshot: str(frame, 'snapshot'),
    topic: str(frame, 'topic'),
    partitions: sweptRanges(frame),
    maxBytes: optUint(frame, 'maxBytes'),
  }),
  restoreOffsets: frame => ({
    group: str(frame, 'group'),
    isShare: optBool(frame, 'isShare'),
    offsets: rows(frame, 'offsets', row => ({
      ...topicPartitionOf(row),
      topicId: uint(row, 'topicId'),
      createdAt: uint(row, 'createdAt'),
      offset: uint(row, 'offset'),
    })),
    position: optUint(frame, 'position'),
    replace: optBool(frame, 'replace'),
    dryRun: optBool(frame, 'dryRun'),
  }),
} satisfies Partial<Parsers>

/** The last time that a `Date` can hold. */
const timeMax = 8.64e15

function parseAsOf(frame: Frame): AsOf {
  const fields = map(frame, 'asOf')
  const [time, position, event] = ['time', 'position', 'event'].map(key => optUint(fields, key))
  if ([time, position, event].filter(each => each !== undefined).length !== 1)
    throw invalid(frame, 'field asOf needs exactly one of time, position and event', 'asOf')
  return { time: time && Math.min(time, timeMax), position, event }
}
