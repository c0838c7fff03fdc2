// Parses share group requests (protocol.md 11).

import { optBool, optStr, optUint, str, uint } from '../../../wire/frames/fields.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import type { AcknowledgeRequest, RecordRun } from '../../service/requests.ts'
import {
  formatOf,
  invalid,
  memberOf,
  optRows,
  optStrings,
  type Parsers,
  producerOf,
  rows,
} from './fields.ts'

export const shareGroupParsers = {
  openShareGroup: frame => {
    const topics = optStrings(frame, 'topics')
    if (topics === undefined) throw invalid(frame, 'field topics is required', 'topics')
    return {
      group: str(frame, 'group'),
      topics,
      autoOffsetReset: optStr(frame, 'autoOffsetReset'),
      deliveryCountLimit: optUint(frame, 'deliveryCountLimit'),
      keepsDead: optBool(frame, 'keepsDead'),
      awaited: optStrings(frame, 'awaited'),
    }
  },
  shareFetch: frame => ({
    group: str(frame, 'group'),
    memberId: str(frame, 'memberId'),
    topics: optStrings(frame, 'topics'),
    maxRecords: optUint(frame, 'maxRecords'),
    recordLockDurationMs: optUint(frame, 'recordLockDurationMs'),
    maxBytes: optUint(frame, 'maxBytes'),
    maxWaitMs: optUint(frame, 'maxWaitMs'),
    isolation: optStr(frame, 'isolation'),
    suspectLocksMin: optUint(frame, 'suspectLocksMin'),
    notify: optBool(frame, 'notify'),
    replays: optBool(frame, 'replays'),
    ...formatOf(frame),
  }),
  leaveShareGroup: frame => ({
    ...memberOf(frame),
    expire: optBool(frame, 'expire'),
    except: optRows(frame, 'except', runOf),
    producer: producerOf(frame),
  }),
  shareAcknowledge: frame => ({
    ...acknowledge(frame),
    backpressure: optBool(frame, 'backpressure'),
  }),
} satisfies Partial<Parsers>

/** Also parses the `ack` of a publish. */
export function acknowledge(frame: Frame): AcknowledgeRequest {
  return {
    group: str(frame, 'group'),
    memberId: str(frame, 'memberId'),
    records: rows(frame, 'records', row => ({
      topic: str(row, 'topic'),
      topicId: optUint(row, 'topicId'),
      partition: uint(row, 'partition'),
      offset: uint(row, 'offset'),
      count: optUint(row, 'count'),
      type: str(row, 'type'),
      delayMs: optUint(row, 'delayMs'),
      deliveryCount: optUint(row, 'deliveryCount'),
      recordLockDurationMs: optUint(row, 'recordLockDurationMs'),
      extendMs: optUint(row, 'extendMs'),
    })),
    producer: producerOf(frame),
  }
}

function runOf(row: Frame): RecordRun {
  return {
    topic: str(row, 'topic'),
    topicId: optUint(row, 'topicId'),
    partition: uint(row, 'partition'),
    offset: uint(row, 'offset'),
    count: optUint(row, 'count'),
  }
}
