// Previews of trimming the log and of shortening the history window.

import { hasCode, LogloomError } from '../../../wire/errors.ts'
import type { HistoryWindow } from '../../../wire/responses/history.ts'
import { formatIsoSeconds } from '../../../wire/text/iso-time.ts'
import { formatList } from '../../../wire/text/list.ts'
import { pluralize } from '../../../wire/text/plural.ts'
import {
  loadWindows,
  type Preview,
  type PreviewSource,
  query,
} from '../../../wire/text/previews/preview.ts'
import { formatBytes, formatDuration } from '../../../wire/text/units.ts'

export interface LogTrim {
  readonly lsn: number
  readonly force: boolean
  readonly cutHistory: boolean
}

/** Each costs two requests. */
const countedTopicsMax = 200

/** @throws OFFSET_OUT_OF_RANGE */
export async function previewLogTrim(
  source: PreviewSource,
  { lsn, force, cutHistory }: LogTrim,
): Promise<Preview> {
  const { trim, applied } = await query(source, 'describeLog')
  if (lsn > applied) {
    const message = `position ${lsn} is beyond the applied tail ${applied}`
    const hint = '`logloom log describe` shows the positions of the log'
    throw new LogloomError('OFFSET_OUT_OF_RANGE', message, { start: trim, end: applied }, { hint })
  }
  const history = await loadWindows(source)
  const isHeld = (history?.windowMs ?? 0) > 0 && !history?.isDefault
  const isMirrored = (history?.mirror?.windowMs ?? 0) > 0
  // The default window does not hold back a trim that an operator requests.
  const endsDefault = history?.isDefault === true && !isMirrored && lsn > trim
  const cuts = endsDefault || (cutHistory && (isHeld || isMirrored || !history))
  const { topics, uncounted } =
    force && lsn > trim ? await countBefore(source, lsn) : { topics: [], uncounted: 0 }
  const records = topics.reduce((sum, each) => sum + each.records, 0)
  const names = formatList(topics.map(each => `${each.topic} (${each.records})`))
  const effects = [
    `This trims the log before position ${lsn}. It now starts at ${trim}.`,
    !force && 'It deletes no records, and fails if there are live ones before that position.',
    force &&
      `It deletes up to ${pluralize(records, 'live record')} of topics${names && `: ${names}`}.`,
    force &&
      `It also deletes from ${uncounted > 0 ? `${uncounted} smaller topics, ` : ''}streams and ` +
        'topics that you may not describe, which are not counted.',
    cuts && 'It gives up the history before that position.',
    isHeld && !cuts && 'The history window keeps the space in use, unless you add --cut-history.',
  ]
  return {
    fields: { lsn, trim, records, topics },
    effects: effects.filter(each => each !== false),
    recovery: cutHistory || endsDefault ? 'none' : 'event',
    isMinor: !cuts && (!force || lsn <= trim),
  }
}

/** The records that were written before `lsn`. Those that were relocated since survive the trim. */
async function countBefore(source: PreviewSource, lsn: number) {
  const all = (await query(source, 'listTopics')).topics
    .filter(({ records }) => records > 0)
    .sort((a, b) => b.bytes - a.bytes)
  const topics: { readonly topic: string; readonly records: number }[] = []
  for (const { topic, records: total } of all.slice(0, countedTopicsMax)) {
    try {
      const { partitions } = await query(source, 'describeTopic', { topic })
      const { offsets } = await query(source, 'listOffsets', { topic, at: 'end', asOf: lsn })
      let records = 0
      for (const { partition, offset, skipped = 0 } of offsets)
        records += Math.max(0, offset - skipped - (partitions[partition]?.startOffset ?? 0))
      if (records > 0) topics.push({ topic, records: Math.min(records, total) })
    } catch (error) {
      // It was created after the position.
      if (!hasCode(error, ['UNKNOWN_TOPIC'])) throw error
    }
  }
  return { topics, uncounted: Math.max(0, all.length - countedTopicsMax) }
}

export async function previewWindow(
  source: PreviewSource,
  windowMs: number,
  isMirror: boolean,
): Promise<Preview> {
  const history = await loadWindows(source)
  const current: HistoryWindow | undefined = isMirror ? history?.mirror : history
  const name = isMirror ? "the mirror's history window" : 'the history window'
  const format = (ms: number): string => (ms === 0 ? 'off' : formatDuration(ms))
  const from = current === undefined ? '' : ` from ${format(current.windowMs)}`
  const isShorter = history === undefined || windowMs < (current?.windowMs ?? 0)
  const lost = windowMs === 0 ? 'Earlier changes' : `Changes older than ${format(windowMs)}`
  const effects = [`This changes ${name}${from} to ${format(windowMs)}.`]
  if (isShorter && current?.oldest !== undefined) {
    const since = formatIsoSeconds(current.oldest.time)
    effects.push(`It now reaches back to ${since}, and keeps ${formatBytes(current.bytes)}.`)
  }
  if (isShorter) effects.push(`${lost} may no longer be restorable.`)
  return {
    fields: { windowMs, ...(current && { previousWindowMs: current.windowMs }) },
    effects,
    recovery: 'none',
    isMinor: !isShorter,
  }
}
