// Storage backend metrics.

import { S3Stats } from '../../loglets/s3/s3-stats.ts'
import type { BackendUnresponsiveTime } from '../core/backends/open-backends.ts'
import type { Families } from './families.ts'

export interface BackendSources {
  readonly silences?: () => readonly BackendUnresponsiveTime[]
  readonly s3?: S3Stats
}

export function backendMetrics(
  families: Families,
  { silences = () => [], s3 = new S3Stats() }: BackendSources,
): void {
  families.gauge(
    'logloom_engine_silent_seconds',
    'Seconds for which the storage backend has been unresponsive; 0 if it is healthy or unused',
    ['engine'],
    function* () {
      for (const { engine, ms } of silences()) yield [{ engine }, ms / 1000]
    },
  )
  families.counter(
    'logloom_s3_requests_total',
    'Requests to S3, including retries: ok, missing, conflict, canceled or error',
    ['kind', 'outcome'],
    function* () {
      for (const [kind, outcomes] of Object.entries(s3.requests))
        for (const [outcome, count] of Object.entries(outcomes)) yield [{ kind, outcome }, count]
    },
  )
  families.counterBy(
    'logloom_s3_bytes_total',
    'Bytes sent to and received from S3',
    'direction',
    () => Object.entries(s3.bytes),
  )
}
