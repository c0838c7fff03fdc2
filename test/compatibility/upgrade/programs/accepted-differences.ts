// The intended differences between a release's programs and this build. Each one that users can notice also needs a
// note in UPGRADING.md.

import { type ReleaseName, releaseNames } from '../releases.ts'
import { from091 } from './accepted/from-0.9.1.ts'
import { from0160 } from './accepted/from-0.16.0.ts'
import { fromLevel23 } from './accepted/from-level-23.ts'
import {
  findingsOption,
  queueReplayHeaders,
  randomProducerIds,
  replayHeadersReason,
} from './accepted/shared.ts'
import type { AcceptedDifference } from './results.ts'

const mockedModule: AcceptedDifference = {
  reason: 'The test mocks an internal module by its path, which the bundle does not load.',
  checks: [
    [
      'test/integration/client/connection/move.test.ts: ' +
        'warns and continues on its broker if the chunk does not load',
      'timed out',
    ],
  ],
}

const optionalAttempts: AcceptedDifference = {
  reason: '`RunOptions` rejected `maxRetries`, because it required the deprecated `attempts`.',
  checks: [['exports: logloom/client RunOptions', 'retry is not assignable to its old type']],
}

const privateSymbol: AcceptedDifference = {
  reason: 'The symbol is not exported, and each copy of its declaration is a different type.',
  checks: [['exports: logloom/client Job', 'a symbol was removed']],
}

const sizeTests = 'test/integration/client/consumer/dead-letter-size.test.ts: dead letters omit the'
const consumerTests =
  'test/integration/client/consumer/consumer.test.ts: a consumer with a dead-letter topic'
const replayHeaders: AcceptedDifference = {
  reason: replayHeadersReason,
  checks: [
    [
      `${sizeTests} headers that do not fit, and later records are still handled`,
      'to deeply equal',
    ],
    [`${sizeTests} trace headers if those do not fit either`, 'to deeply equal'],
    [
      `${consumerTests} copies a failed record unchanged with its origin, and commits it`,
      'to deeply equal',
    ],
    [`${consumerTests} dead-letters undecodable records`, '…(7)'],
  ],
}

/**
 * The guard covers these releases. A release stays here when it is no longer the last one. A test that several releases
 * share is listed only for the newest of them, because it runs only there.
 */
export const acceptedDifferences: Partial<Record<ReleaseName, readonly AcceptedDifference[]>> = {
  '0.9.1': [...from091, optionalAttempts],
  'level 23': [...fromLevel23, queueReplayHeaders('test'), optionalAttempts],
  '0.15.0': [
    randomProducerIds('test/integration'),
    queueReplayHeaders('test/integration'),
    findingsOption,
    optionalAttempts,
  ],
  '0.16.0': [...from0160, optionalAttempts],
  '0.17.0': [optionalAttempts],
  '0.18.0': [optionalAttempts],
  '0.19.0': [optionalAttempts],
  '0.20.0': [queueReplayHeaders('test/integration'), optionalAttempts],
  '0.21.0': [privateSymbol, optionalAttempts],
  '0.22.0': [queueReplayHeaders('test/integration'), mockedModule, privateSymbol, optionalAttempts],
  '0.23.0': [
    replayHeaders,
    queueReplayHeaders('test/integration'),
    optionalAttempts,
    mockedModule,
    privateSymbol,
  ],
}

/** The newest first. */
export const guardedReleases: readonly ReleaseName[] = releaseNames
  .filter(name => name in acceptedDifferences)
  .toReversed()
