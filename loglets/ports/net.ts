// The port for RPC between named nodes (architecture.md 9). In production it uses WebSockets; the
// simulator drops, delays, duplicates and reorders messages.
//
// Unless the caller got the reply, a request may be executed never, once or several times, now or later. Handlers must
// therefore be idempotent. A stream delivers a prefix of what was sent, in order and once.

/** The operator-assigned name of a cluster node; see {@link nodeIdPattern}. */
export type NodeId = string

export const nodeIdPattern = /^[a-z0-9][a-z0-9-]{0,31}$/

/**
 * A value in a message. Bytes are not copied: neither side may change them during the call. The receiver owns the bytes
 * that it gets.
 */
export type MessageValue =
  | number
  | string
  | boolean
  | null
  | Uint8Array
  | readonly MessageValue[]
  | { readonly [key: string]: MessageValue }

/** Keys whose value is undefined are left out. */
export type Message = { readonly [key: string]: MessageValue | undefined }

export interface CallOptions {
  /** Time to wait for the reply, ms; after that the call rejects with TIMEOUT. */
  readonly timeoutMs: number
  readonly signal?: AbortSignal
}

/**
 * Serves one verb. Its rejection reaches the caller as a {@link RemoteError} with its `code` (INTERNAL without one) and
 * message.
 */
export type Handler = (from: NodeId, request: Message) => Promise<Message>

/** One end of a stream: one-way messages in both directions, until either end closes it or its connection breaks. */
export interface Stream {
  /**
   * Sends the chunks as one message; they MUST NOT change afterwards. Returns false if the message was not sent,
   * because the stream has ended or the send buffer is full. True does not mean that it will arrive.
   */
  send(chunks: readonly Uint8Array[]): boolean
  /** Idempotent. The other end gets a {@link RemoteError} with the error's code and message, or STREAM_CLOSED. */
  close(error?: unknown): void
}

/** Never called from inside a method of its stream, nor after `close`. */
export interface StreamListener {
  /** The listener owns the bytes. If it throws, the stream ends on both sides. */
  onMessage(bytes: Buffer): void
  /** If present, it may be called instead of `onMessage`, with a message in the chunks in which it was read. */
  onChunks?(chunks: readonly Buffer[]): void
  /** The last call. The other end may have received any prefix of the messages. */
  onEnd(error: NetError | RemoteError): void
}

/** Accepts a stream. An error that it throws closes the stream before any message is delivered. */
export type StreamHandler = (from: NodeId, request: Message, stream: Stream) => StreamListener

export interface Net {
  /** This node. */
  readonly self: NodeId
  /**
   * Sends a request and resolves with the reply. If `to` is this node, the handler is called directly, without a copy.
   * @throws {NetError} if no reply arrived, {@link RemoteError} if the handler rejected, or the signal's reason
   */
  call(to: NodeId, verb: string, request: Message, options: CallOptions): Promise<Message>
  /** Registers the one handler for a verb, named `service.verb`. Returns a function that unregisters it. */
  handle(verb: string, handler: Handler): () => void
  /**
   * Opens a stream to another node, which can be used immediately. Returns undefined if the node is this one, or is not
   * connected; `call` works in both cases.
   */
  openStream(
    to: NodeId,
    verb: string,
    request: Message,
    listener: StreamListener,
  ): Stream | undefined
  /** Like `handle`. Unregistering does not end the open streams. */
  handleStream(verb: string, handler: StreamHandler): () => void
}

/** A {@link Net} for code that uses no streams. */
export type RpcNet = Pick<Net, 'self' | 'call' | 'handle'>

/**
 * No reply arrived. UNREACHABLE: the request was not sent. TIMEOUT and BROKEN: it may have been executed, or may be
 * executed later.
 */
export class NetError extends Error {
  override readonly name = 'NetError'
  readonly code: 'UNREACHABLE' | 'TIMEOUT' | 'BROKEN'

  constructor(code: NetError['code'], message: string) {
    super(message)
    this.code = code
  }
}

/** The node responded with an error. */
export class RemoteError extends Error {
  override readonly name = 'RemoteError'
  readonly code: string
  readonly from: NodeId

  constructor(from: NodeId, code: string, message: string) {
    super(message)
    this.from = from
    this.code = code
  }
}
