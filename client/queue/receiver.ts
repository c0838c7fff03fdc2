// Turns a fetch response into held records. It reports the gaps, and rejects records that have no attempts left.

import type { Frame } from '../../wire/index.ts'
import type { Delivered, ExpiredRecords, Suspect } from '../../wire/responses/groups.ts'
import type { ClientClock } from '../base/clock.ts'
import { expiredOf, skippedOf, suspectOf } from '../connection/validate-response.ts'
import { notConverted } from '../reader/batch-decoder.ts'
import { gapOf, handleLostGap, warnLost } from '../reader/lost-records.ts'
import type { ReadGap } from '../reader/read-options.ts'
import type { AckBatcher } from './ack-batcher.ts'
import type { Dispatcher } from './dispatcher.ts'
import { type Fetched, HeldRecord } from './held-record.ts'
import type { HeldRecords } from './held-records.ts'
import { suspectLocksMin } from './isolation.ts'
import type { QueueSettings } from './queue-options.ts'
import type { recordsIn } from './queue-record.ts'
import type { QueueReporter } from './queue-reporter.ts'
import type { Settler } from './settler.ts'

export interface ReceiverOptions {
  readonly clock: ClientClock
  readonly settings: QueueSettings
  readonly acks: AckBatcher
  readonly records: HeldRecords
  readonly dispatcher: Dispatcher
  readonly settler: Settler
  readonly reporter: QueueReporter
  readonly recordsIn: typeof recordsIn
  readonly onReceived: () => void
}

/** What a response says about all its records. */
interface FetchedLocks extends Omit<Fetched, 'topicId'> {
  readonly suspect: Suspect | undefined
}

export class Receiver {
  readonly #options: ReceiverOptions
  /** For each partition, a reported gap of which later responses can acquire further offsets. */
  readonly #unfinishedGaps = new Map<string, ReadGap>()
  /** True once the broker must convert Kafka batches. */
  needsConversion = false

  constructor(options: ReceiverOptions) {
    this.#options = options
  }

  /** @throws LOG_LOST, BAD_FRAME, or the error from decoding a batch */
  async receive(response: Frame, rows: readonly Delivered[], lockedUntilMs: number): Promise<void> {
    const locks = {
      lockedUntilMs,
      suspect: suspectOf(response),
    }
    for (const expired of expiredOf(response)) this.#reportExpired(expired)
    for (const item of skippedOf(response))
      this.#skip(gapOf(String(item['topic']), Number(item['partition']), item))
    for (const row of rows) {
      if (await this.#receiveRow(row, locks)) continue
      if (this.needsConversion) throw notConverted(row.topic, row.partition)
      this.needsConversion = true
      // This does not count as a delivery. The next fetch gets the records again.
      this.#options.records.needsRelease = true
      return
    }
  }

  /** @returns false if the broker has to convert the batches */
  async #receiveRow(row: Delivered, locks: FetchedLocks): Promise<boolean> {
    const { acks, clock, dispatcher, onReceived, records, settings, settler } = this.#options
    const { topic, topicId, partition } = row
    const fetched = { ...locks, topicId }
    const { suspect } = locks
    const expiredLocks = suspect?.expiredLocks ?? 0
    const found = await this.#options.recordsIn(row)
    if (found === undefined) return false
    const lost = new Set<ReadGap>()
    for (const item of row.items)
      if (item['gap'] === 'lost') lost.add(gapOf(topic, partition, item))
    const nowMs = clock.nowMs()
    for (const [first, count, deliveries] of row.acquired) {
      records.loseAt({ topic, partition, offset: first }, count)
      const isDead = this.#isDead(deliveries, suspect)
      // Deliveries after the first one beyond the limit were only for writing the dead letter.
      const deliveryCount = isDead
        ? Math.min(deliveries, settings.deliveryCountLimit + 1)
        : deliveries
      for (let offset = first; offset < first + count; offset++) {
        const record = found.get(offset)
        if (record === undefined) {
          this.#skipUpTo(offset, lost)
          // If this fails, the offset is acquired and acknowledged again.
          void acks.add({ topic, topicId, partition, offset, type: 'gap', ms: 0 })
          continue
        }
        const held = new HeldRecord(record.raw, record.timestamp, deliveryCount, fetched, nowMs)
        records.add(held)
        onReceived()
        if (isDead) settler.failInBackground(held, this.#deadReason(held, suspect), true)
        else if (expiredLocks < suspectLocksMin) dispatcher.push(held)
        else dispatcher.pushSuspect(held, expiredLocks)
      }
    }
    return true
  }

  /** An earlier member may have crashed on such a record, so it is not processed again. */
  #isDead(deliveryCount: number, suspect: Suspect | undefined): boolean {
    const { deadLetter, deliveryCountLimit } = this.#options.settings
    return suspect?.isDead === true || (deliveryCount > deliveryCountLimit && deadLetter !== false)
  }

  #deadReason({ deliveryCount }: HeldRecord, suspect: Suspect | undefined): Error {
    const cause = suspect === undefined ? '' : ': its worker crashed or stopped responding'
    const error = new Error(
      `delivered ${deliveryCount - 1} times without an acknowledgment${cause}`,
    )
    // This process's stack says nothing about the failure.
    error.stack = ''
    return error
  }

  #skipUpTo(offset: number, lost: Set<ReadGap>): void {
    for (const gap of lost) {
      if (gap.offset > offset) break
      const key = `${gap.topic}/${gap.partition}`
      const reported = this.#unfinishedGaps.get(key)
      if (reported?.offset !== gap.offset || reported.next !== gap.next) this.#skip(gap)
      if (offset < gap.next - 1) this.#unfinishedGaps.set(key, gap)
      else {
        this.#unfinishedGaps.delete(key)
        lost.delete(gap)
      }
    }
  }

  /** Queue records are independent, so by default a lost one does not block the others. @throws LOG_LOST */
  #skip(gap: ReadGap): void {
    const { onLost, onGap } = this.#options.settings
    if (onLost === undefined) warnLost(gap)
    else handleLostGap(gap, onLost)
    onGap?.(gap)
  }

  #reportExpired({ topic, partition, offset, next, count }: ExpiredRecords): void {
    const { reporter, settings } = this.#options
    reporter.reportExpired({ topic, partition, offset }, next, count, settings.onGap !== undefined)
    settings.onGap?.({ topic, partition, type: 'trimmed', offset, next })
  }
}
