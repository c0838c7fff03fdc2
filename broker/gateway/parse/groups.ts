// Parses consumer group requests (protocol.md 10).

import {
  optArray,
  optBool,
  optInt,
  optStr,
  optUint,
  str,
  uint,
} from '../../../wire/frames/fields.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import { type FailureKind, failureKinds } from '../../../wire/responses/group-failures.ts'
import type { CommitRequest, TopicPartitions } from '../../service/requests.ts'
import { invalid, memberOf, offsetSpec, optStrings, type Parsers, rows } from './fields.ts'

export const groupParsers = {
  listGroups: frame => ({ topic: optStr(frame, 'topic') }),
  joinGroup: frame => ({
    group: str(frame, 'group'),
    memberId: str(frame, 'memberId'),
    groupInstanceId: optStr(frame, 'groupInstanceId'),
    topics: optStrings(frame, 'topics'),
    pattern: optStr(frame, 'pattern'),
    assignor: optStr(frame, 'assignor'),
    sessionTimeoutMs: optUint(frame, 'sessionTimeoutMs'),
    rebalanceTimeoutMs: optUint(frame, 'rebalanceTimeoutMs'),
    notify: optBool(frame, 'notify'),
    steps: optBool(frame, 'steps'),
    replays: optBool(frame, 'replays'),
    autoOffsetReset: optStr(frame, 'autoOffsetReset'),
    excluded: optStrings(frame, 'excluded'),
  }),
  leaveGroup: frame => ({ ...memberOf(frame), stay: optBool(frame, 'stay') }),
  releasePartitions: frame => {
    const partitions = rows(frame, 'partitions', row => ({
      topic: str(row, 'topic'),
      partition: uint(row, 'partition'),
      generation: uint(row, 'generation'),
    }))
    return { ...memberOf(frame), partitions }
  },
  // A later release may report further kinds, which are ignored.
  reportFailures: frame => ({
    group: str(frame, 'group'),
    failures: rows(frame, 'failures', row => ({
      kind: str(row, 'kind') as FailureKind,
      count: uint(row, 'count'),
      topic: str(row, 'topic'),
      partition: uint(row, 'partition'),
      offset: uint(row, 'offset'),
      message: optStr(row, 'message'),
      deadLetterTopic: optStr(row, 'deadLetterTopic'),
    })).filter(({ kind, count }) => failureKinds.includes(kind) && count > 0),
  }),
  resetOffsets: frame => {
    const { to } = frame
    const isShift = typeof to === 'object' && to !== null && 'shift' in to
    const group = str(frame, 'group')
    if (frame['offsets'] !== undefined) {
      const offsets = rows(frame, 'offsets', row => ({
        topic: str(row, 'topic'),
        partition: uint(row, 'partition'),
        to: uint(row, 'to'),
      }))
      const topics = offsets.map(({ topic, partition }) => ({ topic, partitions: [partition] }))
      return { group, topics, offsets, to: { shift: 0 }, dryRun: optBool(frame, 'dryRun') }
    }
    return {
      group,
      topics: optArray(frame, 'topics')?.map((entry, i) => topicPartitions(frame, entry, i)),
      to: isShift ? { shift: optInt(to, 'shift') ?? 0 } : offsetSpec(frame, 'to'),
      dryRun: optBool(frame, 'dryRun'),
    }
  },
  deleteOffsets: frame => ({
    group: str(frame, 'group'),
    topics: optStrings(frame, 'topics') ?? [],
    dryRun: optBool(frame, 'dryRun'),
  }),
  commitOffsets: commit,
} satisfies Partial<Parsers>

export function commit(frame: Frame): CommitRequest {
  return {
    group: str(frame, 'group'),
    memberId: optStr(frame, 'memberId'),
    sequence: optUint(frame, 'sequence'),
    offsets: rows(frame, 'offsets', row => ({
      topic: str(row, 'topic'),
      partition: uint(row, 'partition'),
      offset: uint(row, 'offset'),
      generation: optInt(row, 'generation'),
      metadata: optStr(row, 'metadata'),
    })),
  }
}

function topicPartitions(frame: Frame, entry: unknown, index: number): TopicPartitions {
  if (typeof entry === 'string') return entry
  if (typeof entry !== 'object' || entry === null)
    throw invalid(frame, `topics[${index}] must be a string or { topic, partitions }`, 'topics')
  const row = entry as Frame
  const numbers = optArray(row, 'partitions')?.map(partition => uint({ partition }, 'partition'))
  return { topic: str(row, 'topic'), ...(numbers === undefined ? {} : { partitions: numbers }) }
}
