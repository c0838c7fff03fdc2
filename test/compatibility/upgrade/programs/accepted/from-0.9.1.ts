// The accepted differences from 0.9.1.

import type { AcceptedDifference } from '../results.ts'
import { findingsOption, newSettings } from './shared.ts'

const queue = 'test/client/queue/queue.test.ts: a queue'
const consumer = 'test/client/consumer/consumer.test.ts: a consumer with a dead-letter topic'

/** Level 23 has made these changes, and its programs rely on them. */
export const from091: readonly AcceptedDifference[] = [
  {
    reason: 'Dead letters are counted as `deadLettered`, not as `acknowledged`.',
    checks: [
      [`${queue} dead-letters a record once when it reaches the delivery limit`, 'isDone(3)'],
      [
        `${queue} dead-letters a record that crashes its members without processing it again`,
        'isDone(1)',
      ],
      [`${queue} dead-letters undecodable records, and decodes typed topics`, 'isDone(3)'],
      [`${queue} dead-letters an undecodable record immediately, and continues: run`, 'isDone(3)'],
      [
        'test/client/consumer/shutdown.test.ts: a queue settles rejections and transactional acknowledgments before it closes',
        '[ 1, +0 ] to deeply equal [ 2, +0 ]',
      ],
    ],
  },
  {
    reason:
      'Dead letters have two more headers, `__dlq.errors.stack` and `__dlq.errors.timestamp`.',
    checks: [
      [
        `${consumer} copies a failed record unchanged with its origin, and commits it`,
        'consumer.test.ts:342',
      ],
      [`${consumer} dead-letters undecodable records`, '…(7)'],
    ],
  },
  {
    reason: 'Without `maxRecords`, a queue prefetches only once it has measured its handlers.',
    checks: [[`${queue} releases prefetched records on close`, 'expected Set{}']],
  },
  {
    reason: 'An unknown option that would change the result is an error instead of a warning.',
    checks: [
      [
        'test/client/producer/record-validation.test.ts: an unknown option causes one warning per kind of call, with a suggestion',
        'read has no option fromBeginning',
      ],
    ],
  },
  {
    reason:
      'These options also accept typed topics or an offset, so code that reads them back gets a wider type.',
    checks: [
      ['exports: logloom/client ConsumerOptions', 'onInvalid is not assignable'],
      ['exports: logloom/client QueueOptions', 'deadLetter is not assignable'],
      ['exports: logloom/client ReadOptions', 'until is not assignable'],
      ['exports: logloom/client RunOptions', 'deadLetter is not assignable'],
      ['exports: logloom/client SendBatchOptions', 'expect is not assignable'],
    ],
  },
  {
    reason: 'Snapshot pages and log events have new types, which an exhaustive switch must handle.',
    checks: [
      ['exports: logloom Broker', 'captureImage is not assignable'],
      ['exports: logloom/loglets VirtualLogEvent', 'it is not assignable'],
    ],
  },
  {
    reason:
      'Only consumers called `look`. It had no effect on a reader that an application could get.',
    checks: [['exports: logloom/client Reader', 'look was removed']],
  },
  newSettings,
  findingsOption,
]
