// The start position `{ offset, timeline }` of a subscription: an offset from another history (protocol.md 1.8).

import { LogloomError } from '../../wire/errors.ts'
import { map, optBool, uint } from '../../wire/frames/fields.ts'
import type { Frame } from '../../wire/frames/frame.ts'
import type { BrokerCore, StateView } from '../core/api.ts'
import { findFork, type TimelineToken } from '../core/state/history/timeline-token.ts'
import type { PartitionState, TopicState } from '../core/state/topics/topics.ts'
import type { CatchUp } from '../service/topic-directory.ts'
import { timelineField } from './history-tracker.ts'

export interface ResumedStart {
  readonly offset: number
  readonly token: TimelineToken
  /** The reader must fail instead of going back. */
  readonly isStrict: boolean
}

/** Undefined if `from` is another start position. @throws INVALID_REQUEST */
export function parseResumedStart(frame: Frame): ResumedStart | undefined {
  if ((frame.from as Frame | null | undefined)?.timeline === undefined) return undefined
  const from = map(frame, 'from')
  const isStrict = optBool(from, 'strict') === true
  return { offset: uint(from, 'offset'), token: timelineField(from), isStrict }
}

/** Checks the offset of a resume token. Its client detects a recreated topic. @throws HISTORY_CHANGED, UNKNOWN_TOPIC */
export async function checkStoredOffset(
  broker: Pick<BrokerCore, 'applied' | 'findDivergence' | 'findResumePoint' | 'fresh' | 'history'>,
  { offset, token }: Omit<ResumedStart, 'isStrict'>,
  topic: TopicState,
  state: PartitionState,
  fresh: CatchUp = () => broker.fresh(),
): Promise<void> {
  if (token.start >= broker.applied || offset > state.next) await fresh()
  if (token.logId !== broker.history.logId) {
    const message = `topic ${topic.name} was deleted and recreated, or restored: the resume token is from another log`
    const hint =
      "read it with from: 'beginning'; after a restore, remove topicId from the parsed token"
    throw new LogloomError('UNKNOWN_TOPIC', message, { topic: topic.name }, { hint })
  }
  if (offset <= state.start) return
  const { absentFrom } = findFork(broker.history, token)
  const isNewerTopic = (topic.epochs[0]?.lsn ?? 0) >= absentFrom
  if (isNewerTopic || absentFrom === Number.POSITIVE_INFINITY) return
  resolveResumedStart(broker, { offset, token, isStrict: true }, topic, state)
}

/** The offset in this log. @throws HISTORY_CHANGED */
export function resolveResumedStart(
  broker: Pick<StateView, 'findDivergence' | 'findResumePoint'>,
  { offset, token, isStrict }: ResumedStart,
  topic: TopicState,
  state: PartitionState,
): number {
  const point = broker.findResumePoint(token, topic, state, offset)
  if (point.isExact || !isStrict) return point.offset
  const { partition } = state
  const cause = broker.findDivergence(token, Number.POSITIVE_INFINITY)
  throw new LogloomError(
    'HISTORY_CHANGED',
    `cannot resume ${topic.name}[${partition}] at offset ${offset}: ${cause?.message ?? 'it is beyond the end'}`,
    { ...cause?.details, topic: topic.name, partition, start: point.offset },
    { hint: `discard what was read from offset ${point.offset} on, and read again from there` },
  )
}
