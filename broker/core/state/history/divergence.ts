// What a client that comes from another history must know (protocol.md 1.8): whether this log lacks something that it
// has seen, and where it can resume reading. It only reads the state.

import { LogloomError } from '../../../../wire/errors.ts'
import { parseRestoreSource } from '../restore/restore-source.ts'
import { endAt } from '../topics/past.ts'
import type { TopicRegistry } from '../topics/topic-registry.ts'
import type { PartitionState, TopicState } from '../topics/topics.ts'
import type { History } from './history.ts'
import { findFork, type TimelineToken } from './timeline-token.ts'

interface HistoryState {
  readonly history: History
  readonly topics: TopicRegistry
}

export interface ResumePoint {
  readonly offset: number
  /** Whether the reader is at the same place as in its own history. If not, it reads some offsets again. */
  readonly isExact: boolean
}

const events = {
  loss: 'the log has lost its latest writes in a power failure, a promotion or the loss of a segment',
  copy: 'the log was restored from a copy',
  promotion: 'a mirror that lacked the last writes was promoted',
  unknown: 'the log was restored to an earlier state',
  snapshot: 'the log was restored from a snapshot',
  replaced: 'another log is at this address, or its data was deleted',
} as const

/** HISTORY_CHANGED, unless this log has all that the client has seen below `seen`. */
export function findDivergence(
  { history, topics }: HistoryState,
  token: TimelineToken,
  seen: number,
): LogloomError | undefined {
  if (token.logId !== history.logId) {
    const sources = [...topics.restores.keys()].map(parseRestoreSource)
    const own = sources.filter(source => source === undefined || source.logId === token.logId)
    // The snapshot of an earlier release may have any of the client's writes.
    const position = own.reduce(
      (max, each) => Math.max(max, each?.position ?? Number.MAX_SAFE_INTEGER),
      0,
    )
    return historyChanged(own.some(Boolean) ? 'snapshot' : 'replaced', position)
  }
  const { sharedBelow, absentFrom } = findFork(history, token)
  // The state can outlive a segment, so that the histories are equal except for its records.
  if (seen <= sharedBelow && !history.isLost(seen - 1)) return undefined
  const recovery = history.timelines.find(({ start, cause }) => start >= sharedBelow && cause)
  return historyChanged(recovery?.cause ?? 'unknown', absentFrom)
}

/** Where a reader that has reached `offset` on the token's timeline continues, so that it misses nothing. */
export function findResumePoint(
  state: HistoryState,
  token: TimelineToken,
  topic: TopicState,
  partition: PartitionState,
  offset: number,
): ResumePoint {
  const { history, topics } = state
  const sharedBelow = findSharedEnd(state, token, topic)
  if (sharedBelow === undefined) return { offset: partition.start, isExact: false }
  const created = topic.epochs.find(({ partitions }) => partitions > partition.partition)?.lsn ?? 0
  const isSameLog = token.logId === history.logId
  const isShared = isSameLog ? created < sharedBelow : created <= sharedBelow
  const end = isShared ? endAt(topics, partition, sharedBelow) : partition.start
  // Within an offset jump, the reader gets the rest of that gap.
  const entry = isSameLog ? topics.floor(partition, offset) : undefined
  const isInJump = entry?.length === 0 && offset < entry.base + entry.span
  // A token that reaches no common timeline says nothing about where the jump should be.
  const followsFork = entry?.base === end || sharedBelow === 0
  const isExact = (isShared && offset <= end) || (isInJump && followsFork)
  return { offset: isExact ? offset : end, isExact }
}

/** The position in this log below which the topic's records are also in the client's history, if there is one. */
function findSharedEnd(
  { history }: HistoryState,
  token: TimelineToken,
  { restore, epochs }: TopicState,
): number | undefined {
  if (token.logId === history.logId) return findFork(history, token).sharedBelow
  return parseRestoreSource(restore?.id ?? '')?.logId === token.logId ? epochs[0]?.lsn : undefined
}

function historyChanged(event: keyof typeof events, position: number): LogloomError {
  const message = `${events[event]}, so writes that this client has made or read may be gone`
  return new LogloomError('HISTORY_CHANGED', message, { event, position })
}
