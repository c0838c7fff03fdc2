// The differences that several releases have. `tests` is the release's folder of integration tests.

import type { AcceptedDifference } from '../results.ts'

export const newSettings: AcceptedDifference = {
  reason:
    'The release lacks these, so no program reads them. Its `Settings` takes its keys from the new `settingsTable`.',
  checks: [
    'asOf',
    'assumeLoss',
    'fromStorage',
    'historyMs',
    'kafkaAdvertisedAddress',
    'kafkaRackRedirects',
    'label',
    'memoryLimitBytes',
    'offsetJump',
    'promote',
    'rack',
    'removeMirror',
    'sortFiles',
  ].map(name => ['exports: logloom Settings', `${name} is not assignable`]),
}

export function randomProducerIds(tests: string): AcceptedDifference {
  return {
    reason:
      'Two logs no longer issue the same producer ids. The test uses the id from one broker on another.',
    checks: [
      [
        `${tests}/broker/gateway/produce-many.test.ts: produceMany has the results and metrics of the same batches sent one by one`,
        'Property failed',
      ],
    ],
  }
}

export const replayHeadersReason =
  'A dead letter also has `__dlq.errors.timestamp`, and is compressed before it loses its origin.'

export function queueReplayHeaders(tests: string): AcceptedDifference {
  return {
    reason: replayHeadersReason,
    checks: [
      [
        `${tests}/client/queue/queue.test.ts: a queue dead-letters a record once when it reaches the delivery limit`,
        '…(8)',
      ],
    ],
  }
}

export const findingsOption: AcceptedDifference = {
  reason:
    'The undocumented `findings` option of `Broker.open` needs codes in its type. Without them it still runs.',
  checks: [['exports: logloom Broker', 'open is not assignable']],
}
