// Decides whether readers, consumers and queues continue past lost records.
//
// After a power failure on a log with `sync=`, every partition has a `lost` gap even if it lost nothing. The operator
// has accepted that risk, so consumers warn and continue. Any other loss needs a decision, so they stop.

import { type Frame, LogloomError, warn } from '../../wire/index.ts'
import type { OnLost, ReadGap } from './read-options.ts'

/** Converts a gap item (protocol.md 6.2). */
export function gapOf(topic: string, partition: number, item: Frame): ReadGap {
  const type = item['gap'] as ReadGap['type']
  const cause = item['cause'] === 'power-cut' ? ({ cause: 'power-cut' } as const) : {}
  const [offset, next] = [Number(item['offset']), Number(item['next'])]
  return { topic, partition, type, offset, next, ...cause }
}

/** Skips a `lost` gap, with a warning unless `onLost` is `'skip'`. @throws LOG_LOST if reading must stop */
export function handleLostGap(gap: ReadGap, onLost: OnLost | undefined): void {
  if (onLost === 'skip') return
  if (onLost === undefined && gap.cause === 'power-cut') {
    warnLost(gap)
    return
  }
  // A stream's topic starts with a slash, and its reads have no `onLost`.
  const hint =
    gap.topic[0] === '/'
      ? 'pass onGap to stream.read to continue after the gap'
      : gap.cause === 'power-cut'
        ? "omit onLost: 'error' to continue after the gap"
        : "see `logloom log verify`; to continue after the gap, pass onLost: 'skip'"
  throw new LogloomError('LOG_LOST', describe(gap), { ...gap }, { hint })
}

/** Warns that the gap is skipped. */
export function warnLost(gap: ReadGap): void {
  warn(`${describe(gap)}; continuing (onLost: 'error' stops instead)`, 'LOGLOOM_RECORDS_LOST')
}

function describe({ topic, partition, offset, next, cause }: ReadGap): string {
  const reason =
    cause === 'power-cut'
      ? ' in a power failure, a promotion or a restore, with any records that were not synced'
      : ''
  return `${topic}-${partition} [${offset}, ${next}) was lost${reason}`
}
