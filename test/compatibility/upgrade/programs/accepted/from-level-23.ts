// The accepted differences from commit 4771a2c0.

import type { AcceptedDifference, Check } from '../results.ts'
import { newSettings, randomProducerIds } from './shared.ts'

const schema = 'test/client/schema'
const unknownOption = 'test/client/producer/record-validation.test.ts: an unknown option'

export const fromLevel23: readonly AcceptedDifference[] = [
  {
    reason:
      'These writes read back correctly in the release, because it stored their input. That also stored passwords ' +
      'that a schema hashes, and the SDK cannot tell the two apart. So they fail until the topic sets `store`.',
    checks: [
      ...[
        'a transform',
        'a stripped key',
        'a stripped key below a reshaped object',
        'a stripped key of an object that becomes a string',
        'hundreds of stripped keys in a list that becomes a number',
        'a key that only another member of a union reads',
        'a random default',
        'a constant default before a transform',
        'the time as a default',
        'a random fallback',
        'the time under another key',
        'a date from a number',
        'a Set',
        'a Map',
        'an instance with private fields',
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
  {
    reason:
      'A parsed number is stored as the text of the output instead of the input. It reads back the same.',
    checks: [
      [
        `${schema}/round-trip.test.ts: a value reads back equal to the validated one with NaN from a transform`,
        '"NaN"',
      ],
    ],
  },
  {
    reason:
      'The host of an application, which is not a public interface (ADR 12), has no `streamTopics`.',
    checks: [
      ['exports: logloom Broker', 'machineOf is not assignable'],
      ['exports: logloom Broker', 'open is not assignable'],
    ],
  },
  {
    reason:
      'The first expired lock is retried normally, so a poison record crashes its worker once more.',
    checks: [
      [
        'test/client/queue/handlers.test.ts: a suspect is reported when it is dropped after crashing its workers',
        '[ 3, 1 ] to deeply equal [ 2, 1 ]',
      ],
    ],
  },
  {
    reason: '`key` is an option of `read`, so it causes no warning or error.',
    checks: [
      [
        `${unknownOption} causes one warning per kind of call, with a suggestion`,
        'to deeply equal',
      ],
      [`${unknownOption} fails a read that would return other records: {"key":"a"}`, 'to throw'],
    ],
  },
  {
    reason: 'A provider also accepts a `URL`, so code that reads its props back gets a wider type.',
    checks: [['exports: logloom/react ProviderProps', 'it is not assignable']],
  },
  newSettings,
  randomProducerIds('test'),
]
