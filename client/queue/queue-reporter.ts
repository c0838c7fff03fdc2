// The failures of a queue or a job worker.

import { defaultDeadLetterTopic } from '../../wire/dead-letters.ts'
import { isMissingTopic } from '../base/failures.ts'
import type { Connection } from '../connection/connection.ts'
import {
  describeError,
  FailureReporter,
  nameOf,
  type RecordPosition,
} from '../consumer/failure-reporter.ts'
import { originalOf } from '../consumer/replayed-record.ts'
import { jobIdOf } from '../jobs/job-headers.ts'
import type { HeldRecord } from './held-record.ts'
import type { QueueErrorInfo, QueueSettings } from './queue-options.ts'

type Outcome = QueueErrorInfo['outcome']

/** As often as a consumer reports a pause by default. */
const pausedIntervalMs = 30_000

export class QueueReporter extends FailureReporter<QueueErrorInfo> {
  readonly #settings: QueueSettings
  /** When the current pause was last counted. */
  #pausedCountedMs: number | undefined

  constructor(connection: Connection, settings: QueueSettings) {
    super(connection, { group: settings.group, type: 'queue', onError: settings.onError })
    this.#settings = settings
  }

  reportOutcome(held: HeldRecord, error: unknown, outcome: Outcome): void {
    const { deliveryCountLimit, deadLetter } = this.#settings
    const info = infoOf(held, outcome)
    const target =
      deadLetter === false ? undefined : deadLetter || defaultDeadLetterTopic(info.topic)
    this.reportAttempt(
      info,
      error,
      () => {
        const attempt = `attempt ${Math.min(info.deliveryCount, deliveryCountLimit)} of ${deliveryCountLimit}`
        const result = {
          retry: 'will be retried',
          deadLetter: `was moved to ${target}`,
          dropped: `was dropped, because ${deadLetter === false ? 'deadLetter is false' : 'it has expired'}`,
        }[outcome]
        const job = info.id === undefined ? '' : `(job ${JSON.stringify(info.id)}) `
        return `${job}failed on ${attempt} and ${result}`
      },
      target,
    )
  }

  /** For an attempt whose outcome cannot be stored, because this member no longer holds the record. */
  reportLost(held: HeldRecord, error: unknown): void {
    // The next fetch reports the deletion.
    if (isMissingTopic(error)) return void this.callOnError(infoOf(held, 'retry'), error)
    const record = originalOf(held.raw)
    this.count('reassigned', record)
    if (this.callOnError(infoOf(held, 'retry'), error)) return
    this.warn(
      'reassigned',
      () =>
        `${nameOf(record)} lost its lock before it was acknowledged, and may run twice. If a handler blocks the ` +
        `event loop, use a worker thread or raise recordLockDurationMs (${this.#settings.recordLockDurationMs})`,
    )
  }

  /** For an error that has no outcome, because the handler had already settled the record. */
  reportSettled({ raw }: HeldRecord, error: unknown): void {
    this.warn(
      'settled',
      () =>
        `the handler threw after it had settled ${nameOf(originalOf(raw))}: ${describeError(error)}`,
    )
  }

  /** Call this for each fetch, with the record that waits because its topic is paused, if there is one. */
  onPaused(record: RecordPosition | undefined, nowMs: number): void {
    const last = this.#pausedCountedMs
    if (record !== undefined && last !== undefined && nowMs - last < pausedIntervalMs) return
    this.#pausedCountedMs = record && nowMs
    if (record === undefined) return
    if (last !== undefined) this.count('paused', record)
    else
      this.report(
        'paused',
        record,
        `waits, because its topic is paused: run \`logloom job resume ${record.topic}\``,
      )
  }
}

function infoOf({ raw, deliveryCount }: HeldRecord, outcome: Outcome): QueueErrorInfo {
  const { topic, partition, offset } = originalOf(raw)
  const bytes = raw.value
  const id = jobIdOf(raw)
  return {
    topic,
    partition,
    offset,
    ...(id !== undefined && { id }),
    bytes,
    deliveryCount,
    outcome,
  }
}
