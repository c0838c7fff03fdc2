// The position of a watch: `TOPIC_ID-CREATED_AT-OFFSET`, opaque to clients. The creation time tells tables apart that
// have the same id in different logs.

import { invalidRequest, LogloomError } from '../../../../wire/errors.ts'
import type { TopicState } from '../../../application-api.ts'

export function positionOf({ id, createdAt }: TopicState, offset: number): string {
  return `${id}-${createdAt}-${offset}`
}

/** The broker must have caught up with the log. @returns the offset, or the reason why a watch cannot resume there */
export function offsetAt(topic: TopicState, position: string): number | LogloomError {
  const { name, partitions } = topic
  const digits = /^\d+-\d+-(\d{1,16})$/.exec(position)?.[1]
  const [actual, end] = [Number(digits), partitions[0]?.next ?? 0]
  const hint = 'start a new watch'
  if (digits === undefined)
    return invalidRequest('watch: field after is not a position', { field: 'after', hint })
  if (position !== positionOf(topic, actual))
    return new LogloomError(
      'UNKNOWN_TOPIC',
      `table ${name} was deleted and recreated`,
      { topic: name },
      { hint },
    )
  if (actual <= end) return actual
  const message = `the watch has seen table ${name} up to offset ${actual}, but it now ends at ${end}`
  return new LogloomError('OFFSET_OUT_OF_RANGE', message, { end, actual }, { hint })
}
