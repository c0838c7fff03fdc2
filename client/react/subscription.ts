// Runs a source, and turns what it publishes into immutable snapshots for `useSyncExternalStore`.
//
// The first update after a pause is shown at once, and later ones at most once per interval. A source publishes a
// function that builds its state, so the cost of copying depends on the number of renders, not of records.

import type { LogloomError } from '../../wire/index.ts'
import { systemClock } from '../base/clock.ts'
import { asLogloomError } from '../base/failures.ts'
import type { ReadClient } from '../read-client.ts'

/** What every client that a provider accepts can do. */
export type BaseClient = Pick<ReadClient, 'read' | 'stream' | 'status' | 'currentStatus' | 'close'>

/** The fields that a failure of the source sets. */
export interface LoadState {
  /** True until the first data or an error has arrived. */
  readonly isLoading: boolean
  readonly error: LogloomError | undefined
}

export interface SourceContext<S> {
  readonly client: BaseClient
  /** Aborts when the source has failed, is restarted, or has no components left. */
  readonly signal: AbortSignal
  /** Schedules a render. Only the latest `build` is called, possibly later. It MUST NOT return mutable data. */
  readonly publish: (build: () => S) => void
  /** Starts the source again from its initial state. */
  readonly restart: () => void
}

/** Describes the data of a hook. Creating one has no side effects. */
export interface Source<S extends LoadState> {
  /** Sources with equal keys share a subscription, so it MUST cover all arguments of `run`. */
  readonly key: string
  /** The state before the first update, on the server and during hydration. */
  readonly initial: S
  /** Publishes states until it ends or `signal` aborts. A rejection becomes the `error` of the last state. */
  run(context: SourceContext<S>): Promise<void>
}

const renderIntervalMs = 32

export class Subscription<S extends LoadState> {
  readonly listeners = new Set<() => void>()
  snapshot: S
  readonly #source: Source<S>
  #stop: AbortController | undefined
  #pending: (() => S) | undefined
  #cancelTimer: (() => void) | undefined

  constructor(source: Source<S>) {
    this.#source = source
    this.snapshot = source.initial
  }

  /** Starts the source, or starts it again from its initial state. */
  start(client: Promise<BaseClient>): void {
    this.stop()
    this.#stop = new AbortController()
    this.#show(this.#source.initial)
    void this.#run(client, this.#stop.signal)
  }

  stop(): void {
    this.#stop?.abort()
    this.#cancelTimer?.()
    this.#cancelTimer = undefined
    this.#pending = undefined
  }

  /** Never rejects. */
  async #run(connecting: Promise<BaseClient>, signal: AbortSignal): Promise<void> {
    const publish = (build: () => S): void => {
      if (signal.aborted) return
      this.#pending = build
      if (this.#cancelTimer === undefined) this.#flush()
    }
    const restart = (): void => {
      if (!signal.aborted) this.start(connecting)
    }
    try {
      const client = await connecting
      if (!signal.aborted) await this.#source.run({ client, signal, publish, restart })
    } catch (error) {
      if (signal.aborted) return
      const last = this.#pending?.() ?? this.snapshot
      this.stop()
      this.#show({ ...last, isLoading: false, error: asLogloomError(error) })
    }
  }

  #flush(): void {
    const build = this.#pending
    this.#pending = undefined
    this.#cancelTimer = build && systemClock.schedule(renderIntervalMs, () => this.#flush())
    if (build !== undefined) this.#show(build())
  }

  #show(snapshot: S): void {
    this.snapshot = snapshot
    for (const listener of this.listeners) listener()
  }
}
