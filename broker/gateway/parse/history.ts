// Parses the requests of the history window, past positions, snapshots and restores (protocol.md 6.5, 13.5 to 13.7).

import { map, optBool, optMap, optStr, optUint, str, uint } from '../../../wire/frames/fields.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import type { AsOf } from '../../core/undo-admin.ts'
import { invalid, optStrings, type Parsers } from './fields.ts'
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
  findPosition: frame => ({ asOf: parseAsOf(frame) }),
  openPastSnapshot: frame => ({
    asOf: parseAsOf(frame),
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
  startRestore: frame => ({
    asOf: parseAsOf(frame),
    topics: optStrings(frame, 'topics'),
    groups: optStrings(frame, 'groups'),
    rename: parseRename(frame),
    replaceOffsets: optBool(frame, 'replaceOffsets'),
    dryRun: optBool(frame, 'dryRun'),
  }),
  listRestores: frame => ({
    restoreId: optUint(frame, 'restoreId'),
    waitMs: optUint(frame, 'waitMs'),
  }),
  cancelRestore: frame => ({ restoreId: uint(frame, 'restoreId') }),
} satisfies Partial<Parsers>

/** The last time that a `Date` can hold. */
const timeMax = 8.64e15

function parseRename(frame: Frame): Readonly<Record<string, string>> {
  const names = optMap(frame, 'rename') ?? {}
  return Object.fromEntries(Object.keys(names).map(name => [name, str(names, name)]))
}

function parseAsOf(frame: Frame): AsOf {
  const fields = map(frame, 'asOf')
  const [time, position, event] = ['time', 'position', 'event'].map(key => optUint(fields, key))
  if ([time, position, event].filter(each => each !== undefined).length !== 1)
    throw invalid(frame, 'field asOf needs exactly one of time, position and event', 'asOf')
  return { time: time && Math.min(time, timeMax), position, event }
}
