// A SQL session resends a write by the same rules as the SDK.

import { expect, it } from 'vitest'
import {
  Committer,
  retryTimeoutMs,
} from '../../../../broker/applications/sql/session/write/committer.ts'
import { LogloomError } from '../../../../wire/errors.ts'

it.each([
  { code: 'THROTTLED', details: { retryAfterMs: 1 }, attempts: 3, outcome: 'ok' },
  {
    code: 'THROTTLED',
    details: { retryAfterMs: retryTimeoutMs + 1 },
    attempts: 1,
    outcome: 'THROTTLED',
  },
  { code: 'TIMEOUT', details: {}, attempts: 3, outcome: 'ok' },
  { code: 'TIMEOUT', details: { outcome: 'not-written' }, attempts: 1, outcome: 'TIMEOUT' },
  { code: 'UNKNOWN_PRODUCER', details: {}, attempts: 3, outcome: 'ok' },
  { code: 'STORAGE_FULL', details: {}, attempts: 1, outcome: 'STORAGE_FULL' },
  { code: 'INTERNAL', details: {}, attempts: 2, outcome: 'OUTCOME_UNKNOWN' },
] as const)(
  'ends with $outcome if two attempts would get $code $details',
  async ({ code, details, ...expected }) => {
    let attempts = 0
    const committer = new Committer(async op => {
      if (op === 'commit' && ++attempts <= 2) throw new LogloomError(code, 'planned', details)
      return {}
    }, true)
    const outcome = await committer.send('commit', {}, undefined).then(
      () => 'ok',
      (error: LogloomError) => error.code,
    )
    expect({ attempts, outcome }).toEqual(expected)
  },
)
