// A stream between two test nodes: each direction delivers a prefix of its messages, in order.

import {
  type Message,
  NetError,
  type NodeId,
  RemoteError,
  type Stream,
  type StreamHandler,
  type StreamListener,
} from '../../loglets/ports/net.ts'

export interface StreamSide {
  readonly node: NodeId
  /** Runs `arrive` on this side later, once and in call order. It may instead break the stream. */
  readonly deliver: (arrive: () => void) => void
  /** False refuses a message of this side, as a full send buffer does. */
  readonly hasRoom?: () => boolean
}

export interface SimStreamOptions {
  readonly dialer: StreamSide
  readonly acceptor: StreamSide
  readonly request: Message
  readonly listener: StreamListener
  /** Called when the request arrives. */
  readonly findHandler: () => StreamHandler | undefined
  readonly onInternalError: (error: unknown) => void
}

export class SimStream {
  readonly dialer: StreamEnd
  readonly acceptor: StreamEnd

  constructor(options: SimStreamOptions) {
    const { findHandler, onInternalError, request } = options
    this.dialer = new StreamEnd(options.dialer, () => this.acceptor, onInternalError)
    this.acceptor = new StreamEnd(options.acceptor, () => this.dialer, onInternalError)
    this.dialer.listener = options.listener
    options.acceptor.deliver(() => {
      try {
        const handler = findHandler()
        if (handler === undefined) throw new RemoteError('', 'UNKNOWN_OP', 'no such verb')
        if (this.acceptor.isOpen)
          this.acceptor.listener = handler(options.dialer.node, request, this.acceptor)
      } catch (error) {
        this.acceptor.close(error)
      }
    })
  }
}

class StreamEnd implements Stream {
  isOpen = true
  listener: StreamListener | undefined
  private readonly side: StreamSide
  private readonly other: () => StreamEnd
  private readonly onInternalError: (error: unknown) => void

  constructor(side: StreamSide, other: () => StreamEnd, onInternalError: (error: unknown) => void) {
    this.side = side
    this.other = other
    this.onInternalError = onInternalError
  }

  send(chunks: readonly Uint8Array[]): boolean {
    if (!this.isOpen || this.side.hasRoom?.() === false) return false
    const bytes = Buffer.concat(chunks)
    const other = this.other()
    other.side.deliver(() => other.receive(bytes))
    return true
  }

  close(error: unknown = { code: 'STREAM_CLOSED', message: 'the stream was closed' }): void {
    if (!this.isOpen) return
    this.isOpen = false
    const { code = 'INTERNAL', message } = error as { code?: string; message: string }
    if (code === 'INTERNAL') this.onInternalError(error)
    const other = this.other()
    other.side.deliver(() => other.end(new RemoteError(this.side.node, code, message)))
  }

  /** This side notices that the stream has ended. */
  end(error: NetError | RemoteError = new NetError('BROKEN', 'the connection broke')): void {
    if (!this.isOpen) return
    this.isOpen = false
    this.listener?.onEnd(error)
  }

  private receive(bytes: Buffer): void {
    if (!this.isOpen) return
    try {
      // The boundary moves through the headers with the length of the message.
      const at = bytes.length % 41
      if (this.listener?.onChunks === undefined) this.listener?.onMessage(bytes)
      else this.listener.onChunks([bytes.subarray(0, at), bytes.subarray(at)])
    } catch (error) {
      const wasOpen = this.isOpen
      this.close(error)
      if (wasOpen) this.listener?.onEnd(new NetError('BROKEN', (error as Error).message))
    }
  }
}
