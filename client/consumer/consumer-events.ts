// Consumer events. A listener's exception becomes a warning, and does not affect other listeners.
//
// Rebalance listeners may be async. An event then waits for the listeners of the earlier ones, up to a timeout.

import { callHandler } from '../../wire/index.ts'
import { warnOnce } from '../../wire/text/did-you-mean.ts'
import { isReplayTopicName } from '../../wire/topic-name.ts'
import { type ClientClock, sleep } from '../base/clock.ts'
import type { TopicPartition } from '../base/positions.ts'
import { describeError } from './failure-reporter.ts'
import type { OwnedPartition } from './group-member.ts'
import type { GroupReporter } from './group-reporter.ts'

/** The events of {@link Consumer.on}, with the listener type of each. */
export interface ConsumerListener {
  /** Partitions were assigned to this member. They are read once an async listener has finished. */
  readonly assigned: (partitions: readonly OwnedPartition[]) => unknown
  /**
   * Partitions are being revoked. They are committed and released once their in-flight work and an async listener have
   * finished.
   */
  readonly revoked: (partitions: readonly OwnedPartition[]) => unknown
  /** Partitions were reassigned to another member before this one released them. */
  readonly lost: (partitions: readonly OwnedPartition[]) => unknown
  /** A partition's lag in records, after each batch. It includes an offset jump only if that is below 2³². */
  readonly lag: (lag: TopicPartition & { readonly records: number }) => void
  /** A partition has records after `position` but has delivered none for `stalledAfterMs`. */
  readonly stalled: (
    stalled: TopicPartition & { readonly position: number; readonly end: number },
  ) => void
}

type EventType = keyof ConsumerListener
type Rebalance = 'assigned' | 'revoked' | 'lost'

/** Settles after async listeners, with the reason of the first that has rejected. Undefined if there is no wait. */
export type Listening = Promise<{ readonly error: unknown } | undefined> | undefined

const eventTypes: readonly EventType[] = ['assigned', 'revoked', 'lost', 'lag', 'stalled']
/** The rest of the rebalance timeout is for the commit and the release. */
const timeoutShare = 0.9

export class ConsumerEvents {
  /** True once an assignment has arrived, even an empty one. */
  hasAssignment = false
  /** The latest rebalance event, until its listeners have finished. */
  #pending: Listening
  readonly #listeners = new Map<EventType, Set<(value: never) => unknown>>()
  readonly #clock: ClientClock
  readonly #reporter: GroupReporter
  readonly #timeoutMs: number
  readonly #closed = new AbortController()

  constructor(clock: ClientClock, reporter: GroupReporter, rebalanceTimeoutMs: number) {
    this.#clock = clock
    this.#reporter = reporter
    this.#timeoutMs = Math.floor(rebalanceTimeoutMs * timeoutShare)
  }

  on<T extends EventType>(type: T, listener: ConsumerListener[T]): () => void {
    if (!eventTypes.includes(type))
      warnOnce(
        'consumer.on',
        type,
        () => `a consumer has no event ${type}: its events are ${eventTypes.join(', ')}`,
      )
    const set = this.#listeners.get(type) ?? new Set()
    this.#listeners.set(type, set)
    set.add(listener)
    return () => {
      set.delete(listener)
    }
  }

  /** True if the event has a listener. */
  has(type: EventType): boolean {
    return (this.#listeners.get(type)?.size ?? 0) > 0
  }

  /** `partitions` is called when the event is emitted, which may be later. */
  rebalance(type: Rebalance, partitions: () => readonly OwnedPartition[]): Listening {
    const emit = (): Listening => {
      const value = this.#closed.signal.aborted ? [] : visible(partitions())
      const running = value.length > 0 ? this.#emit(type, value) : []
      return running.length > 0 ? this.#waitFor(type, running) : undefined
    }
    const pending = this.#pending === undefined ? emit() : this.#pending.then(emit)
    this.#pending = pending
    void pending?.then(() => {
      if (this.#pending === pending) this.#pending = undefined
    })
    return pending
  }

  lag({ topic, partition }: OwnedPartition, records: number): void {
    void this.#emit('lag', { topic, partition, records: Math.max(0, records) % 2 ** 32 })
  }

  stalled({ topic, partition }: OwnedPartition, position: number, end: number): void {
    void this.#emit('stalled', { topic, partition, position, end })
  }

  /** Resolves once no listener is running. One of them may be the caller. */
  async settled(): Promise<void> {
    await Promise.resolve()
    while (this.#pending !== undefined) await this.#pending
  }

  /** Ends the waits. */
  close(): void {
    this.#closed.abort()
  }

  async #waitFor(
    type: Rebalance,
    running: readonly NonNullable<Listening>[],
  ): NonNullable<Listening> {
    const ended = new AbortController()
    let failure: Awaited<Listening>
    void Promise.all(running).then(results => {
      failure = results.find(result => result !== undefined)
      ended.abort()
    })
    await sleep(this.#clock, this.#timeoutMs, ended.signal, this.#closed.signal)
    if (!ended.signal.aborted && !this.#closed.signal.aborted)
      this.#reporter.warn(
        `${type} timeout`,
        () =>
          `a listener of ${type} has not finished within ${this.#timeoutMs} ms: raise rebalanceTimeoutMs`,
      )
    return failure
  }

  /** @returns the results of the async listeners */
  #emit<T extends EventType>(
    type: T,
    value: Parameters<ConsumerListener[T]>[0],
  ): readonly NonNullable<Listening>[] {
    const running: NonNullable<Listening>[] = []
    for (const listener of this.#listeners.get(type) ?? []) {
      let isAsync = false
      const call = (): unknown => {
        const result = listener(value as never)
        isAsync = typeof (result as PromiseLike<unknown> | undefined)?.then === 'function'
        return result
      }
      // As in a handler, a `close` must not wait for its caller.
      const result = callHandler(call, undefined).then(
        () => undefined,
        (error: unknown) => {
          this.#reporter.warn(type, () => `a listener of ${type} threw ${describeError(error)}`)
          return { error }
        },
      )
      if (isAsync) running.push(result)
    }
    return running
  }
}

/** The application does not see the partitions of replay topics. */
function visible(partitions: readonly OwnedPartition[]): readonly OwnedPartition[] {
  return partitions.filter(({ topic }) => !isReplayTopicName(topic)).map(plain)
}

function plain({ topic, partition, generation }: OwnedPartition): OwnedPartition {
  return { topic, partition, generation }
}
