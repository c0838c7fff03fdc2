// The handshake of a WebSocket connection: everything up to the hello response. The client is not authenticated yet, so
// strict size and time limits apply.

import { LogloomError } from '../../wire/errors.ts'
import { type Frame, unpackFrame } from '../../wire/frames/frame.ts'
import { anonymous, type Principal } from '../core/security/principal.ts'
import type { HandlerContext } from '../service/context.ts'
import { type ClientInfo, credentialOf, parseHello } from './hello.ts'
import { HistoryTracker } from './history-tracker.ts'

/** Maximum frame size before authentication. */
export const helloBytesMax = 65_536
/** Maximum number of frames queued during authentication. */
const waitingFramesMax = 64

export interface PendingConnection {
  readonly address: string
  /** The token from the subprotocol header. */
  readonly offeredToken: string | undefined
  /** Stops reading until the client is authenticated. */
  suspend(): void
  /** `waiting` holds the messages that arrived during authentication. */
  completeHandshake(id: number | null, principal: Principal, waiting: readonly Uint8Array[]): void
  reject(error: LogloomError, id?: number | null): void
}

export class Handshake {
  /** From the hello. */
  client: ClientInfo = { name: '', kafkaCodecs: [] }
  /** Set if the client tracks the log's history. */
  history: HistoryTracker | undefined
  private readonly context: HandlerContext
  private readonly connection: PendingConnection
  /** Messages that arrived during authentication. */
  private waiting: Uint8Array[] | undefined
  private ended = false
  private readonly cancelTimeout: () => void

  constructor(context: HandlerContext, connection: PendingConnection) {
    this.context = context
    this.connection = connection
    const { helloTimeoutMs } = context.settings
    this.cancelTimeout = context.timers.after(helloTimeoutMs, () => {
      const problem = this.waiting === undefined ? 'no hello' : 'authentication did not finish'
      const message = `${problem} within ${helloTimeoutMs} ms (helloTimeoutMs)`
      const options = this.waiting === undefined ? {} : { hint: 'connect again' }
      connection.reject(new LogloomError('HELLO_REQUIRED', message, {}, options))
    })
  }

  handleMessage(bytes: Uint8Array): void {
    if (!this.checkSize(bytes.length)) return
    if (this.waiting === undefined) this.hello(bytes)
    else if (this.waiting.push(bytes) > waitingFramesMax) {
      const problem = `more than ${waitingFramesMax} frames before the hello response (waitingFramesMax)`
      this.connection.reject(new LogloomError('BAD_FRAME', problem))
    }
  }

  /** Call with the bytes received of an incomplete message. Nothing more is read once the hello has arrived. */
  onPartialMessage(bytes: number): void {
    if (this.waiting === undefined) this.checkSize(bytes)
  }

  /** @returns false if it has rejected the connection */
  private checkSize(bytes: number): boolean {
    if (!this.context.authenticator.required || bytes <= helloBytesMax) return true
    const problem = `${bytes} bytes before authentication, the limit is ${helloBytesMax} (helloBytesMax)`
    this.connection.reject(new LogloomError('BAD_FRAME', problem))
    return false
  }

  /** Call when the handshake completes or the connection closes. */
  end(): void {
    this.ended = true
    this.cancelTimeout()
  }

  private hello(bytes: Uint8Array): void {
    const { authenticator, broker } = this.context
    let id: number | null = null
    try {
      const frame: Frame = unpackFrame(bytes)
      if (typeof frame.id === 'number') id = frame.id
      this.client = parseHello(frame)
      if (typeof frame.timeline === 'string') this.history = new HistoryTracker(broker, frame)
      const mustWait = authenticator.required || this.history?.needsCatchUp === true
      if (!mustWait) this.connection.completeHandshake(id, anonymous, [])
      else void this.authenticate(id, credentialOf(frame) ?? this.connection.offeredToken)
    } catch (error) {
      this.connection.reject(toAuthError(error), id)
    }
  }

  /** The hello timeout keeps running during authentication, and while the broker catches up. */
  private async authenticate(id: number | null, token: string | undefined): Promise<void> {
    const waiting: Uint8Array[] = []
    this.waiting = waiting
    this.connection.suspend()
    try {
      const { authenticator, broker } = this.context
      const principal = authenticator.required
        ? await authenticator.authenticate(token, this.connection.address)
        : anonymous
      if (this.history?.needsCatchUp === true) await broker.fresh()
      if (!this.ended) this.connection.completeHandshake(id, principal, waiting)
    } catch (error) {
      this.connection.reject(toAuthError(error), id)
    }
  }
}

/** Converts an authentication failure to the error sent to the client. */
export function toAuthError(error: unknown): LogloomError {
  return error instanceof LogloomError
    ? error
    : new LogloomError('INTERNAL', 'the broker could not authenticate this client')
}
