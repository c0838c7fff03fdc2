// The failures of a consumer group's member.

import { LogloomError } from '../../wire/index.ts'
import { shortenError } from '../../wire/responses/group-failures.ts'
import { shellCommand } from '../../wire/text/shell-quote.ts'
import { isReplayTopicName } from '../../wire/topic-name.ts'
import { isMissingTopic } from '../base/failures.ts'
import type { Connection } from '../connection/connection.ts'
import type { ReadGap } from '../reader/read-options.ts'
import type { ConsumerErrorInfo, ConsumerSettings } from './consumer-options.ts'
import { errorMessage } from './dead-letter.ts'
import { type Attempt, FailureReporter, nameOf, type RecordPosition } from './failure-reporter.ts'
import type { HeldPartition } from './held-partition.ts'

type Outcome = Exclude<ConsumerErrorInfo['outcome'], 'uncommitted'>

/** Something that a check has seen before. */
interface Seen {
  readonly sinceMs: number
  /** Undefined until it has lasted long enough to be reported. */
  countedMs?: number
}

export class GroupReporter extends FailureReporter<ConsumerErrorInfo> {
  /** Where dead letters go, for warnings; undefined for a function. */
  deadLetterTopic: string | undefined
  readonly #connection: Connection
  readonly #settings: ConsumerSettings
  #running = new Map<RecordPosition, Seen>()
  #paused = new Map<HeldPartition, Seen>()

  constructor(connection: Connection, settings: ConsumerSettings) {
    super(connection, { group: settings.groupId, type: 'group', onError: settings.onError })
    this.#connection = connection
    this.#settings = settings
  }

  /** `attempts` is the most that the record gets. `stored` differs from its position if it is a replayed one. */
  reportOutcome(
    record: RecordPosition,
    error: unknown,
    outcome: Outcome,
    { deliveryCount = 1, attempts = 1, to = this.deadLetterTopic, stored = record } = {},
  ): void {
    const { topic, partition, offset } = record
    const info = { topic, partition, offset, deliveryCount, outcome } as ConsumerErrorInfo & Attempt
    this.reportAttempt(
      info,
      error,
      () => {
        const target = [
          '--topic',
          stored.topic,
          '--partition',
          `${partition}`,
          '--to',
          `${stored.offset + 1}`,
        ]
        const skip = `skip it and any earlier records with \`${this.#resetCommand(...target)}\``
        const result = {
          retry: 'will be retried',
          deadLetter: to === undefined ? 'was passed to deadLetter' : `was moved to ${to}`,
          stopped: `has stopped the consumer (set deadLetter, or ${skip})`,
        }[outcome]
        return `failed on attempt ${deliveryCount} of ${attempts} and ${result}`
      },
      to,
    )
  }

  /** For a failed automatic commit. `offset` is the one that it would have stored. */
  reportUncommitted({ topic, partition, offset }: RecordPosition, error: unknown): void {
    const info = {
      topic,
      partition,
      offset,
      deliveryCount: 0,
      outcome: 'uncommitted',
    } as ConsumerErrorInfo
    if (this.callOnError(info, error)) return
    this.warn(
      'uncommitted',
      () =>
        `cannot commit ${nameOf(info)}, so the records since the last commit may run twice: ${errorMessage(error)}`,
    )
  }

  /** Counts the error that stops the reading of a partition. @returns the error for the application */
  onReadError({ topic, partition, position }: HeldPartition, error: Error): Error {
    if (!(error instanceof LogloomError)) return error
    const { code, details } = error
    const record = { topic, partition, offset: Number(details['offset'] ?? position ?? 0) }
    if (code !== 'OFFSET_TRIMMED') {
      // The error of a lost range says all there is to say.
      if (code === 'LOG_LOST')
        this.count('stopped', record, 1, { message: shortenError(error.message) })
      else if (details['offset'] !== undefined) this.reportOutcome(record, error, 'stopped')
      return error
    }
    const { groupId: group } = this.#settings
    const start = Number(details['start'])
    const text = `was deleted by retention or a trim: the partition starts at ${start}`
    const hint =
      `skip the deleted records: stop the group and run \`${this.#resetCommand('--to', 'shift:0')}\`, ` +
      "or set onTrimmed: 'skip'"
    this.report('stopped', record, `${text}; ${hint}`)
    return new LogloomError(
      code,
      `group ${group}: ${nameOf(record)} ${text}`,
      { ...details, group, topic, partition },
      { hint },
    )
  }

  /** Wraps the application's `onGap`. */
  readonly onGap = (gap: ReadGap): void => {
    const { onGap } = this.#settings.read
    if (gap.type === 'trimmed')
      this.reportExpired(gap, gap.next, (gap.next - gap.offset) % 2 ** 32, onGap !== undefined)
    onGap?.(gap)
  }

  /** Call this before lost partitions are stopped. Either their topic is gone, or they have moved. */
  async onLost(lost: readonly HeldPartition[]): Promise<void> {
    const byTopic = new Map<string, { topicId?: number | undefined; record?: RecordPosition }>()
    for (const { topic, partition, topicId, committed, position } of lost) {
      if (isReplayTopicName(topic)) continue
      const isRepeated = committed !== undefined && position !== undefined && committed < position
      const record = isRepeated
        ? { topic, partition, offset: committed }
        : byTopic.get(topic)?.record
      byTopic.set(topic, {
        topicId: topicId ?? byTopic.get(topic)?.topicId,
        ...(record && { record }),
      })
    }
    for (const [topic, { topicId, record }] of byTopic) {
      if (await this.#isDeleted(topic, topicId)) this.warnDeleted(topic)
      else if (record !== undefined)
        this.report(
          'reassigned',
          record,
          'and later records were reassigned, and may run twice: raise rebalanceTimeoutMs or sessionTimeoutMs',
        )
    }
  }

  /** Call this periodically, with the records that the application is processing. */
  check(running: Iterable<RecordPosition>, partitions: Iterable<HeldPartition>): void {
    const limit = `${this.#settings.stalledAfterMs} ms (stalledAfterMs)`
    this.#running = this.#checkEach(
      'hung',
      this.#running,
      running,
      record => record,
      `has been processed for more than ${limit}`,
    )
    const paused = [...partitions].filter(held => held.paused && (held.hasBuffered || !held.isIdle))
    this.#paused = this.#checkEach(
      'paused',
      this.#paused,
      paused,
      ({ topic, partition, processed = 0 }) => ({ topic, partition, offset: processed }),
      `has waited for more than ${limit}, because its partition is paused: call resume`,
    )
  }

  /** Warns once of an item that lasts, and counts one failure per interval. @returns what the next check needs */
  #checkEach<T>(
    kind: 'hung' | 'paused',
    before: ReadonlyMap<T, Seen>,
    items: Iterable<T>,
    recordOf: (item: T) => RecordPosition,
    text: string,
  ): Map<T, Seen> {
    const nowMs = this.#connection.clock.nowMs()
    const all = new Map([...items].map(item => [item, before.get(item) ?? { sinceMs: nowMs }]))
    const due = [...all].filter(
      ([, { sinceMs, countedMs = sinceMs }]) => nowMs - countedMs >= this.#settings.stalledAfterMs,
    )
    for (const [item, seen] of due) {
      const name = nameOf(recordOf(item))
      if (seen.countedMs === undefined) this.warn(kind, () => `${name} ${text}`)
      seen.countedMs = nowMs
    }
    if (due[0] !== undefined)
      this.count(
        kind,
        recordOf(due[0][0]),
        1,
        kind === 'hung' ? { message: `the record ${text}` } : {},
      )
    return all
  }

  /** False if that is unknown. */
  async #isDeleted(topic: string, topicId: number | undefined): Promise<boolean> {
    try {
      const found = await this.#connection.call('describeTopic', { topic, brief: true })
      return topicId !== undefined && found['topicId'] !== topicId
    } catch (error) {
      return isMissingTopic(error)
    }
  }

  #resetCommand(...options: readonly string[]): string {
    return shellCommand(['logloom', 'group', 'reset', this.#settings.groupId, ...options])
  }
}
