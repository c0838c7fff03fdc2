// The object that a queue passes to the application for each record.
//
// All members are own properties, so that records can be destructured and spread. The origin is a private field instead
// of a WeakMap entry, which would make each record expensive to collect.

import type { Offset } from '../base/positions.ts'
import { originalOf } from '../consumer/replayed-record.ts'
import { headerText } from '../reader/decoder.ts'
import { ignorable } from './ack-batcher.ts'
import type { HeldRecord } from './held-record.ts'
import type { QueueMember } from './queue-member.ts'
import type { QueueRecord } from './queue-record.ts'

/** The queue that delivered a record, and its functions behind the record's methods. */
export interface RecordOwner {
  readonly queue: unknown
  member(): QueueMember
  ack(held: HeldRecord): Promise<void>
  nack(held: HeldRecord, delayMs: number | undefined): Promise<void>
  reject(held: HeldRecord, error: unknown): Promise<void>
  extend(held: HeldRecord, ms: number): Promise<void>
}

export interface RecordOrigin {
  readonly queue: unknown
  readonly member: QueueMember
  readonly held: HeldRecord
}

/** Not a private field, which the getter could not read through a proxy of the record. */
const getSignal = Symbol('getSignal')

export class DeliveredRecord<V, K> implements QueueRecord<V, K> {
  readonly topic: string
  readonly partition: number
  readonly offset: Offset
  readonly timestamp: number
  readonly key: K | null
  readonly value: V | null
  readonly headers: QueueRecord<V, K>['headers']
  readonly deliveryCount: number
  declare readonly signal: AbortSignal
  declare readonly replayed?: true
  readonly header = (name: string) => headerText(this.headers, name)
  readonly ack = () => ignorable(this.#owner.ack(this.#held))
  readonly nack: QueueRecord<V, K>['nack'] = (o = {}) =>
    ignorable(this.#owner.nack(this.#held, o.delayMs))
  readonly reject = (error?: unknown) => ignorable(this.#owner.reject(this.#held, error))
  readonly extend = (ms: number) => ignorable(this.#owner.extend(this.#held, ms))
  readonly [getSignal] = () => this.#held.signal
  readonly #owner: RecordOwner
  readonly #held: HeldRecord

  /** One getter for all records, so that they keep one shape. */
  static readonly #lazySignal: PropertyDescriptor = {
    enumerable: true,
    configurable: true,
    get(this: DeliveredRecord<unknown, unknown>) {
      return this[getSignal]()
    },
    set(this: object, value: unknown) {
      Object.defineProperty(this, 'signal', { value, writable: true })
    },
  }

  constructor(owner: RecordOwner, held: HeldRecord, key: K | null, value: V | null) {
    const raw = originalOf(held.raw)
    this.topic = raw.topic
    this.partition = raw.partition
    this.offset = raw.offset
    this.timestamp = held.timestamp
    this.key = key
    this.value = value
    this.headers = raw.headers
    this.deliveryCount = held.deliveryCount
    this.#owner = owner
    this.#held = held
    if (raw !== held.raw) this.replayed = true
    Object.defineProperty(this, 'signal', DeliveredRecord.#lazySignal)
  }

  /** Undefined if `record` is not from a queue. */
  static originOf(record: unknown): RecordOrigin | undefined {
    if (typeof record !== 'object' || record === null || !(#held in record)) return undefined
    return { queue: record.#owner.queue, member: record.#owner.member(), held: record.#held }
  }
}
