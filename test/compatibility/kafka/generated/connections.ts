// The connections of one sequence to one broker: one for each client, opened on first use.

import { setTimeout as sleep } from 'node:timers/promises'
import type { Api } from '../../../../wire/kafka/codec/api.ts'

import { RawClient } from '../../../support/kafka/raw-client.ts'
import { type Decoded, isRetriable, type Loose } from '../../../support/kafka/side.ts'

/** Changes a decoded response in place, to plant a fault. */
export type ResponseHook = (api: string, response: never) => void

export interface Target {
  /** host:port. */
  readonly address: string
  readonly onResponse?: ResponseHook
}

/** Only detects hangs. */
export const timeoutMs = 30_000
/** A JoinGroup can wait for the rest of the sequence. */
const delayedTimeoutMs = 600_000

/** The broker closed the connection, or did not respond. */
export class NoResponse extends Error {}

export class Connections {
  private readonly target: Target
  private readonly retries: boolean
  private readonly open = new Map<string, RawClient>()

  /** `retries`: whether {@link request} retries while a coordinator is loading or a transaction is completing. */
  constructor(target: Target, retries: boolean) {
    this.target = target
    this.retries = retries
  }

  /** @throws NoResponse */
  async request<Q, R>(
    api: Api<Q, R>,
    version: number,
    request: Loose<Q>,
    client = 'admin',
  ): Promise<Decoded<R>> {
    await this.connect(client)
    return until(
      () => this.send(api, version, request, client),
      response => !this.retries || !isRetriable(response),
    )
  }

  /** `isDelayed`: the broker may delay this client's responses. */
  async connect(client: string, isDelayed = false): Promise<void> {
    if (this.open.has(client)) return
    const silentAfterMs = isDelayed ? delayedTimeoutMs : timeoutMs
    this.open.set(client, await RawClient.open(this.target.address, silentAfterMs, client))
  }

  /** Writes the request before it returns. The client must be connected. @throws NoResponse */
  async send<Q, R>(
    api: Api<Q, R>,
    version: number,
    request: Loose<Q>,
    client: string,
  ): Promise<Decoded<R>> {
    const connection = this.open.get(client) as RawClient
    const outcome = await connection.send(api, version, request)
    if ('none' in outcome) throw new NoResponse(outcome.none)
    this.target.onResponse?.(api.name, outcome.answer as never)
    return outcome.answer as Decoded<R>
  }

  close(): void {
    for (const connection of this.open.values()) connection.close()
  }
}

/** Repeats `read` until its result is as expected. @returns the last result, also after the timeout */
export async function until<T>(read: () => Promise<T>, isDone: (result: T) => boolean): Promise<T> {
  const deadline = performance.now() + timeoutMs
  for (let pauseMs = 1; ; pauseMs = Math.min(2 * pauseMs, 50)) {
    const result = await read()
    if (isDone(result) || performance.now() > deadline) return result
    await sleep(pauseMs)
  }
}
