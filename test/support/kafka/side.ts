// One of the two brokers, as seen by a case. It records the responses to the case's requests.

import { setTimeout as sleep } from 'node:timers/promises'
import type { Api } from '../../../wire/kafka/codec/api.ts'
import type { AnyApi } from '../broker/kafka/codec/schemas.ts'
import { RawClient } from './raw-client.ts'

/** A request in which version-specific and rarely used fields are optional. */
export type Loose<T> = T extends Uint8Array
  ? Uint8Array
  : T extends readonly (infer E)[]
    ? readonly Loose<E>[]
    : T extends object
      ? { readonly [K in keyof T]?: Loose<T[K]> }
      : T

/** A decoded response, with all fields present. */
export type Decoded<T> = T extends Uint8Array
  ? Uint8Array
  : T extends readonly (infer E)[]
    ? readonly Decoded<E>[]
    : T extends object
      ? { readonly [K in keyof T]-?: Decoded<Exclude<T[K], undefined>> }
      : T

export interface Topic {
  readonly name: string
  readonly topicId: string
}

export interface TopicPartition extends Topic {
  readonly index: number
}

/** The topics that exist before the first case. */
export interface CaseTopics {
  /**
   * Partition 0 has records and partition 1 is empty. Partitions 2 and 3 are for transactions without records, for
   * which Kafka still writes markers.
   */
  readonly full: Topic
  /** A partition reserved for this case. */
  readonly fresh: TopicPartition
}

export interface Step {
  readonly api: string
  /** `{ none }` if there was no response. */
  outcome: unknown
}

/** The broker stopped responding, which ends the case. */
export class Ended extends Error {}

/** Retriable errors: a coordinator is loading, a partition has no leader yet, or a transaction is completing. */
const retriableCodes: ReadonlySet<unknown> = new Set([6, 14, 15, 16, 19, 51])
const comeBackMs = 5000
const spreadMsMax = 5000

export class Side {
  readonly version: number
  /** Prefix of all names that the case creates; the same on both sides. */
  readonly own: string
  readonly found: CaseTopics
  readonly steps: Step[]
  private readonly address: string
  readonly api: AnyApi
  /** How long a request waits for its response; set it before the first one. Default: that of `RawClient`. */
  silentAfterMs: number | undefined
  private client: RawClient | undefined
  private readonly others: Side[] = []

  constructor(
    address: string,
    tested: { readonly api: AnyApi; readonly version: number; readonly own: string },
    found: CaseTopics,
    steps: Step[] = [],
  ) {
    this.address = address
    this.api = tested.api
    this.version = tested.version
    this.own = tested.own
    this.found = found
    this.steps = steps
  }

  /** The same case on a separate connection. */
  other(): Side {
    const other = new Side(this.address, this, this.found, this.steps)
    this.others.push(other)
    return other
  }

  /** `version` defaults to the case's version and is required for other APIs. @throws Ended */
  async request<Q, R>(api: Api<Q, R>, request: Loose<Q>, version?: number): Promise<Decoded<R>> {
    const step: Step = { api: api.name, outcome: undefined }
    this.steps.push(step)
    return this.take(api, request, version, step)
  }

  /** Sends a setup request whose response is not compared here. @throws Ended */
  async prepare<Q, R>(api: Api<Q, R>, request: Loose<Q>, version: number): Promise<Decoded<R>> {
    return this.take(api, request, version, { api: api.name, outcome: undefined })
  }

  /**
   * Retries for a few seconds until the response is as expected: Kafka completes transactions and propagates changes
   * asynchronously.
   */
  async requestUntil<Q, R>(
    api: Api<Q, R>,
    request: Loose<Q>,
    version: number,
    isDone: (response: Decoded<R>) => boolean,
  ): Promise<Decoded<R>> {
    const step: Step = { api: api.name, outcome: undefined }
    this.steps.push(step)
    const deadline = performance.now() + spreadMsMax
    for (;;) {
      const response = await this.take(api, request, version, step)
      if (isDone(response) || performance.now() > deadline) return response
      await sleep(20)
    }
  }

  /** Records a result that the case computed itself. */
  note(api: string, outcome: unknown): void {
    this.steps.push({ api, outcome })
  }

  /** The raw connection, for malformed requests. */
  async raw(): Promise<RawClient> {
    this.client ??= await RawClient.open(this.address, this.silentAfterMs)
    return this.client
  }

  close(): void {
    this.client?.close()
    for (const other of this.others) other.close()
  }

  private async take<Q, R>(
    api: Api<Q, R>,
    request: Loose<Q>,
    version: number | undefined,
    step: Step,
  ): Promise<Decoded<R>> {
    if (version === undefined && api.key !== this.api.key)
      throw new Error(`${this.own}: ${api.name} needs an explicit version`)
    const client = await this.raw()
    const deadline = performance.now() + comeBackMs
    for (;;) {
      const any = api as unknown as AnyApi
      const outcome = await client.send(any, version ?? this.version, request)
      if ('none' in outcome) {
        step.outcome = outcome
        throw new Ended()
      }
      step.outcome = outcome.answer
      if (!isRetriable(outcome.answer) || performance.now() > deadline)
        return outcome.answer as Decoded<R>
      await sleep(20)
    }
  }
}

/** True if any error code of the response is retriable. */
export function isRetriable(answer: unknown): boolean {
  if (typeof answer !== 'object' || answer === null || answer instanceof Uint8Array) return false
  if (Array.isArray(answer)) return answer.some(isRetriable)
  return Object.entries(answer).some(([name, value]) =>
    name === 'errorCode' ? retriableCodes.has(value) : isRetriable(value),
  )
}
