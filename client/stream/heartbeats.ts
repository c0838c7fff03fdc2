// Attaches a client's pipes to their streams, so that those fail if the client dies (protocol.md 18). One heartbeat
// covers all pipes. It also restarts the TTLs of their streams, and reports those that are no longer open.

import type { Frame } from '../../wire/index.ts'
import { withoutUndefined } from '../../wire/without-undefined.ts'
import { randomId } from '../base/random-id.ts'
import type { Connection } from '../connection/connection.ts'
import { uintOf } from '../connection/validate-response.ts'
import type { Target } from './target.ts'

interface Pipe {
  readonly target: Target
  readonly onError: (error: unknown) => void
  state: 'detached' | 'attaching' | 'attached'
}

const intervalMs = 500
/** Below the elements of a frame. */
const streamsPerHeartbeatMax = 5000

export class Heartbeats {
  readonly #connection: Connection
  readonly #call: (op: string, fields: Frame) => Promise<Frame>
  readonly #pipes = new Set<Pipe>()
  #writer = randomId()
  #isInFlight = false
  #cancelTimer = (): void => {}

  /** `call` retries a request until the timeout of writes. */
  constructor(connection: Connection, call: (op: string, fields: Frame) => Promise<Frame>) {
    this.#connection = connection
    this.#call = call
    // On a slow link, this must precede the appends that are resent.
    connection.onLink(() => this.#pipes.size > 0 && this.#announce())
  }

  /**
   * `onError` is called if the stream is closed or missing, or the broker is unreachable.
   * @returns a function that removes the pipe
   */
  add(target: Target, onError: (error: unknown) => void): () => void {
    const pipe: Pipe = { target, onError, state: 'detached' }
    if (this.#pipes.add(pipe).size === 1) this.#schedule()
    this.#connection.hasPipes = true
    void this.#attach(pipe, true)
    return () => {
      this.#pipes.delete(pipe)
      this.#connection.hasPipes = this.#pipes.size > 0
      if (this.#pipes.size === 0) this.#cancelTimer()
    }
  }

  /** Continues as a new writer, so that the broker fails a stream that a pipe had to leave open. */
  reset(): void {
    this.#writer = randomId()
    for (const pipe of this.#pipes) if (pipe.state === 'attached') pipe.state = 'detached'
    this.#announce()
  }

  #schedule(): void {
    this.#cancelTimer()
    if (this.#pipes.size === 0) return
    this.#cancelTimer = this.#connection.clock.schedule(intervalMs, () => {
      this.#schedule()
      for (const pipe of this.#pipes) if (pipe.state === 'detached') void this.#attach(pipe)
      // The response may be waiting behind a long download.
      if (this.#isInFlight) this.#announce()
      else void this.#send()
    })
  }

  /** A heartbeat whose response is ignored. */
  #announce(): void {
    this.#connection.link?.channel.send({ op: 'heartbeatStreams', id: 0, pipe: this.#writer })
  }

  async #attach(pipe: Pipe, isNewPipe?: true): Promise<void> {
    const { target } = pipe
    const writer = this.#writer
    pipe.state = 'attaching'
    try {
      const fields = { stream: target.name, topicId: target.topicId, pipe: writer, isNewPipe }
      const response = await this.#call('appendStream', withoutUndefined(fields))
      target.topicId ??= uintOf(response, 'topicId')
      pipe.state =
        response['attached'] === true && writer === this.#writer ? 'attached' : 'detached'
    } catch (error) {
      pipe.onError(error)
    }
  }

  async #send(): Promise<void> {
    const attached = [...this.#pipes].filter(({ state }) => state === 'attached')
    if (attached.length === 0) return
    this.#isInFlight = true
    while (attached.length > 0) await this.#check(attached.splice(0, streamsPerHeartbeatMax))
    this.#isInFlight = false
    // In a hidden tab, browsers delay a chain of timers by up to a minute, but not one that a message has started.
    this.#schedule()
  }

  async #check(pipes: readonly Pipe[]): Promise<void> {
    try {
      const topicIds = pipes.map(({ target }) => target.topicId)
      const response = await this.#call('heartbeatStreams', { pipe: this.#writer, topicIds })
      const stopped = new Set(response['stopped'] as readonly unknown[])
      // That request gets the error.
      for (const pipe of pipes) if (stopped.has(pipe.target.topicId)) void this.#attach(pipe)
    } catch (error) {
      for (const pipe of pipes) pipe.onError(error)
    }
  }
}
