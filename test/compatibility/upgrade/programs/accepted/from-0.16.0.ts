// The accepted differences from 0.16.0.

import type { AcceptedDifference } from '../results.ts'
import { findingsOption } from './shared.ts'

const needsStore =
  'test/unit/client/schema/round-trip.test.ts: ' +
  "a schema that changes or rejects its output needs the option, and reads back with 'input'"

export const from0160: readonly AcceptedDifference[] = [
  {
    reason:
      "A failed job's error is the handler's message, as in level 23. Its causes are in the stack.",
    checks: [
      [
        'test/integration/client/consumer/failure-causes.test.ts: a failed job shows the causes of its error',
        'fetch failed',
      ],
    ],
  },
  {
    reason:
      'A schema that parses a number from a string needs no `store`, as in level 23, so these writes succeed.',
    checks: ['a change of type', 'a fallback that hides a rejection', 'NaN from a transform'].map(
      kind => [`${needsStore} with ${kind}`, 'to throw'],
    ),
  },
  {
    reason:
      'Such a write used to fail. It stores the number as a string, where the test expects a failure or a number.',
    checks: ['zod', 'valibot'].map(library => [
      `test/unit/client/schema/round-trip-property.test.ts: ${library}, storing the output: ` +
        'a value reads back equal, or the write names a field',
      'Property failed',
    ]),
  },
  {
    reason: '`/health` has one more field, `findings`. The test lists all fields.',
    checks: [
      ['test/integration/broker/gateway/http.test.ts: the HTTP port reports health', 'findings'],
    ],
  },
  findingsOption,
]
