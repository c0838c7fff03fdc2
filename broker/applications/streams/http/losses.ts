// Reads across an offset jump, at which a stream may lack values. The Durable Streams protocol cannot report a gap, so
// such a read fails before it returns anything, unless it has `lost=skip`. No response therefore ends with an offset
// at which the next request fails.

import { LogloomError } from '../../../../wire/errors.ts'
import { streamNameOf } from '../../../../wire/streams.ts'
import type { TopicState } from '../../../core/state/topics/topics.ts'
import type { ApplicationRequest } from '../../../gateway/application.ts'
import { partitionOfStream } from '../directory.ts'
import { formatOffset } from './offsets.ts'

/** The offsets `[start, end)` from `from` on that precede the next jump. @throws OFFSET_TRIMMED */
export function findReadableRange(
  http: ApplicationRequest,
  stream: TopicState,
  from: number,
): { readonly start: number; readonly end: number } {
  const { context, query } = http
  const jumps = context.broker.jumpsOf(partitionOfStream(stream)).filter(([, end]) => end > from)
  const [, lastEnd] = jumps.at(-1) ?? []
  if (lastEnd !== undefined && new URLSearchParams(query).get('lost') !== 'skip') {
    const offset = formatOffset(http, stream.id, lastEnd)
    throw new LogloomError(
      'OFFSET_TRIMMED',
      `stream ${streamNameOf(stream.name)} was open when the log lost its latest writes, and may lack values`,
      { topic: stream.name },
      {
        hint: `add lost=skip to read all values that are left, or use offset=${offset} for those after the loss`,
      },
    )
  }
  const [, start = from] = jumps.find(([first]) => first <= from) ?? []
  const [end = Infinity] = jumps.find(([first]) => first > from) ?? []
  return { start, end }
}
