// The position of a watch: `TOPIC_ID-CREATED_AT.TIMELINE-OFFSET`, opaque to clients. The creation time tells tables
// apart that have the same id in different logs, and the timeline those of a log and its restored copy.

import { invalidRequest, LogloomError } from '../../../../wire/errors.ts'
import {
  formatTimelineToken,
  parseTimelineToken,
} from '../../../core/state/history/timeline-token.ts'
import type { TopicState } from '../../../core/state/topics/topics.ts'
import type { ApplicationContext } from '../../../service/application-context.ts'

type Broker = Pick<ApplicationContext['broker'], 'findDivergence' | 'findResumePoint' | 'history'>

export function positionOf(
  { history }: Broker,
  { id, createdAt }: TopicState,
  offset: number,
): string {
  const token = formatTimelineToken(history, 0)
  return `${id}-${createdAt}${token === undefined ? '' : `.${token}`}-${offset}`
}

/** The broker must have caught up with the log. @returns the offset, or the reason why a watch cannot resume there */
export function offsetAt(
  broker: Broker,
  topic: TopicState,
  position: string,
): number | LogloomError {
  const { id, createdAt, name, partitions } = topic
  const [, table, timeline = '', digits] =
    /^(\d+-\d+)(?:\.([\w.]+))?-(\d{1,16})$/.exec(position) ?? []
  const [actual, end] = [Number(digits), partitions[0]?.next ?? 0]
  const hint = 'start a new watch'
  if (digits === undefined)
    return invalidRequest('watch: field after is not a position', { field: 'after', hint })
  if (table !== `${id}-${createdAt}`)
    return new LogloomError(
      'UNKNOWN_TOPIC',
      `table ${name} was deleted and recreated`,
      { topic: name },
      { hint },
    )
  if (actual <= end) {
    const [token, state] = [parseTimelineToken(timeline), partitions[0]]
    if (!token || !state || broker.findResumePoint(token, topic, state, actual).isExact)
      return actual
    const cause = broker.findDivergence(token, Number.POSITIVE_INFINITY)
    return new LogloomError(
      'HISTORY_CHANGED',
      `cannot resume the watch of ${name}: ${cause?.message}`,
      cause?.details,
      { hint },
    )
  }
  const message = `the watch has seen table ${name} up to offset ${actual}, but it now ends at ${end}`
  return new LogloomError('OFFSET_OUT_OF_RANGE', message, { end, actual }, { hint })
}
