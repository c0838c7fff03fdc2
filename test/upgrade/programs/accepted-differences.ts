// The intended differences between a release's programs and this build. Each one that users can notice also needs a
// note in UPGRADING.md.

import type { ReleaseName } from '../releases.ts'
import type { AcceptedDifference, Check } from './results.ts'

const queue = 'test/client/queue/queue.test.ts: a queue'
const consumer = 'test/client/consumer/consumer.test.ts: a consumer with a dead-letter topic'
const schema = 'test/client/schema'

const fromLevel23: readonly AcceptedDifference[] = [
  {
    reason:
      "A topic stores its schema's output. If that would not read back equal, the topic must set `store`.",
    checks: [
      ...[
        'a transform',
        'a change of type',
        'a stripped key',
        'a stripped key below a reshaped object',
        'a stripped key of an object that becomes a string',
        'hundreds of stripped keys in a list that becomes a number',
        'a key that only another member of a union reads',
        'a random default',
        'a constant default before a transform',
        'the time as a default',
        'a random fallback',
        'a fallback that hides a rejection',
        'the time under another key',
        'a date from a number',
        'a Set',
        'a Map',
        'an instance with private fields',
        'NaN from a transform',
        'null from a transform',
        'a transform that throws on its output',
        'a union',
        'a renamed key',
        'a transform that modifies its argument',
        'valibot',
      ].map(
        (kind): Check => [
          `${schema}/round-trip.test.ts: a value reads back equal to the validated one with ${kind}`,
          'option store',
        ],
      ),
      ...[
        'send',
        'enqueue',
        'sendBatch',
        'atomic sendBatch',
        'tx.send',
        'table.put',
        'table.update',
        'tx.put',
      ].map(
        (call): Check => [
          `${schema}/write-paths.test.ts: ${call} transforms once, or names the field`,
          'option store',
        ],
      ),
      [`${schema}/write-paths.test.ts: table.update returns the validated value`, 'option store'],
      ...['zod', 'valibot'].map(
        (library): Check => [
          `${schema}/round-trip-property.test.ts: ${library}: a value reads back equal, or the write names a field`,
          'Property failed',
        ],
      ),
    ],
  },
  {
    reason: 'These writes still fail, but name an earlier field, whose transform needs `store`.',
    checks: [
      'a date that the schema does not restore',
      'a random transform',
      'toJSON',
      'undefined in an array',
      'a cycle',
      'a union that takes another branch',
    ].map(
      (kind): Check => [
        `${schema}/round-trip.test.ts: a write fails and names the field for ${kind}`,
        'expected error to match',
      ],
    ),
  },
  {
    reason: 'Resume tokens hold topic IDs in a form that 0.9.1 can parse.',
    checks: [
      [
        'test/client/reader/resume-token.test.ts: encodes the ID of each topic that has one',
        '~id:0=10',
      ],
    ],
  },
  {
    reason:
      'Members that 0.9.1 did not require are optional, so code that reads them back gets a wider type.',
    checks: [
      ['exports: logloom/loglets AcceptorOptions', 'clock is not assignable'],
      ['exports: logloom/loglets AcceptorOptions', 'net is not assignable'],
      ['exports: logloom/loglets FileLogletProviderOptions', 'guard is not assignable'],
      ['exports: logloom/loglets PaxosMetaStoreOptions', 'net is not assignable'],
    ],
  },
]

/** Level 23 has made these changes, and its programs rely on them. */
const from091: readonly AcceptedDifference[] = [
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
    reason: 'Dead letters have one more header, `__dlq.errors.stack`.',
    checks: [
      [
        `${consumer} copies a failed record unchanged with its origin, and commits it`,
        'consumer.test.ts:342',
      ],
      [`${consumer} dead-letters undecodable records`, '…(6)'],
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
]

export const acceptedDifferences: Partial<Record<ReleaseName, readonly AcceptedDifference[]>> = {
  'level 23': fromLevel23,
  '0.9.1': from091,
}
