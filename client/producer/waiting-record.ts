// A record that is waiting for buffer space. An application that never awaits its sends can create a million of them,
// so this class has no closures and a known size.

import { LogloomError, type RecordInput } from '../../wire/index.ts'
import { asLogloomError } from '../base/failures.ts'
import type { PendingTicket } from '../base/records.ts'
import type { SendOptions } from './producer-options.ts'
import type { Waiter } from './send-window.ts'

/** Approximate memory overhead of a waiting record, including its sender's promise. */
const waitingRecordBytes = 600

/** A record's bytes, or the reason why it has none. */
export type SerializedRecord = RecordInput | LogloomError

export class WaitingRecord implements Waiter {
  readonly topic: string
  input: SerializedRecord
  readonly options: SendOptions
  readonly ticket: PendingTicket
  /** The bytes to count in addition to its size. It is 0 for a record from `enqueue`. */
  readonly overhead: number
  dueMs = 0
  readonly #enqueue: (record: WaitingRecord) => void

  constructor(
    enqueue: (record: WaitingRecord) => void,
    topic: string,
    input: SerializedRecord,
    options: SendOptions,
    ticket: PendingTicket,
    overhead: number,
  ) {
    this.#enqueue = enqueue
    this.topic = topic
    this.input = input
    this.overhead = overhead
    this.options = options
    this.ticket = ticket
  }

  /** Bytes on the heap. Byte array keys and values are stored off-heap. */
  get heldBytes(): number {
    if (this.input instanceof LogloomError) return waitingRecordBytes
    const { key, value } = this.input
    return waitingRecordBytes + stringLength(key) + stringLength(value)
  }

  run(): void {
    this.#enqueue(this)
  }

  fail(error: Error): void {
    if (this.overhead > 0) return this.ticket.fail(error)
    // Nobody may be listening to its ticket, so the producer has to report the failure.
    this.input = asLogloomError(error)
    this.run()
  }
}

function stringLength(part: unknown): number {
  return typeof part === 'string' ? part.length : 0
}
