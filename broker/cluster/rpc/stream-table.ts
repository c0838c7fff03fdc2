// The open streams of one connection, on either side (protocol.md 9.3).
//
// A stream ends with its connection. Ids are never reused on a connection, so a message for an unknown id crossed the
// close of its stream and is dropped. The table buffers nothing: a message that does not fit the connection's send
// buffer is refused.

import { joinChunks } from '../../../loglets/ports/chunk-reader.ts'
import {
  type Message,
  NetError,
  RemoteError,
  type Stream,
  type StreamHandler,
  type StreamListener,
} from '../../../loglets/ports/net.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { map, str, uint } from '../../../wire/frames/fields.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import {
  type CodedError,
  codedError,
  packClose,
  packOpen,
  readError,
  streamHeader,
  streamHeaderBytes,
} from './messages.ts'
import type { PeerConnection } from './peer-connection.ts'
import { peerFrameBytesMax, peerOutputBytesMax, streamsMax } from './peer-limits.ts'

/** Reports an error without a code, which is a bug on this node. */
export type OnInternalError = (verb: string, error: unknown) => void

interface OpenStream {
  readonly verb: string
  /** Undefined while its handler runs. */
  listener: StreamListener | undefined
}

const streamIdMax = 0xffff_ffff
const closedNormally: CodedError = { code: 'STREAM_CLOSED', message: 'the stream was closed' }

export class StreamTable {
  private readonly connection: PeerConnection
  private readonly onInternalError: OnInternalError
  private readonly streams = new Map<number, OpenStream>()
  private lastId = 0

  constructor(connection: PeerConnection, onInternalError: OnInternalError) {
    this.connection = connection
    this.onInternalError = onInternalError
    connection.onStreamMessage = (id, payload) => this.deliver(id, payload)
  }

  /** The dialer's side of `Net.openStream`. */
  open(verb: string, request: Message, listener: StreamListener): Stream | undefined {
    const { connection, streams } = this
    const isFull = streams.size >= streamsMax || this.lastId === streamIdMax
    if (isFull) return undefined
    const id = ++this.lastId
    connection.send(packOpen(id, verb, request))
    streams.set(id, { verb, listener })
    return this.endOf(id)
  }

  /**
   * Handles a frame that opens or closes a stream; only the acceptor has `handlers`.
   * @returns false for any other frame
   * @throws BAD_FRAME, INVALID_REQUEST
   */
  receive(frame: Frame, handlers?: ReadonlyMap<string, StreamHandler>): boolean {
    if (frame.stream === undefined) return false
    const id = uint(frame, 'stream')
    const error = readError(frame)
    if (error !== undefined) {
      this.end(id, new RemoteError(this.connection.peer.node, error.code, error.message))
    } else if (handlers === undefined || id <= this.lastId || id > streamIdMax) {
      throw new LogloomError('BAD_FRAME', `stream ${id} cannot be opened`, { rule: 'stream' })
    } else this.accept(id, str(frame, 'verb'), map(frame, 'body') as Message, handlers)
    return true
  }

  /** Call it when the connection has ended. */
  endAll(reason: string): void {
    for (const id of this.streams.keys()) this.end(id, new NetError('BROKEN', reason))
  }

  private accept(
    id: number,
    verb: string,
    request: Message,
    handlers: ReadonlyMap<string, StreamHandler>,
  ): void {
    this.lastId = id
    const open: OpenStream = { verb, listener: undefined }
    this.streams.set(id, open)
    try {
      const handler = handlers.get(verb)
      if (handler === undefined)
        throw new LogloomError('UNKNOWN_OP', `this node does not serve ${verb.slice(0, 100)}`)
      if (this.streams.size > streamsMax)
        throw new LogloomError('LIMIT_EXCEEDED', `${streamsMax} streams are open (streamsMax)`)
      open.listener = handler(this.connection.peer.node, request, this.endOf(id))
    } catch (error) {
      this.close(id, error)
    }
  }

  private endOf(id: number): Stream {
    const { connection, streams } = this
    const header = streamHeader(id)
    return {
      send: chunks => {
        let bytes = streamHeaderBytes
        for (const chunk of chunks) bytes += chunk.length
        const fits =
          bytes <= peerFrameBytesMax && connection.outputBytes + bytes <= peerOutputBytesMax
        if (!fits || !streams.has(id)) return false
        connection.sendNow([header, ...chunks])
        return true
      },
      close: error => this.close(id, error),
    }
  }

  private deliver(id: number, payload: readonly Buffer[]): void {
    const listener = this.streams.get(id)?.listener
    try {
      if (listener?.onChunks !== undefined) listener.onChunks(payload)
      else listener?.onMessage(joinChunks(payload))
    } catch (error) {
      const isOpen = this.streams.has(id)
      this.close(id, error)
      if (isOpen) listener?.onEnd(new NetError('BROKEN', codedError(error).message))
    }
  }

  private close(id: number, error: unknown): void {
    const open = this.streams.get(id)
    if (open === undefined) return
    this.streams.delete(id)
    const coded = error === undefined ? closedNormally : codedError(error)
    if (coded.code === 'INTERNAL') this.onInternalError(open.verb, error)
    this.connection.send(packClose(id, coded))
  }

  private end(id: number, error: NetError | RemoteError): void {
    const listener = this.streams.get(id)?.listener
    this.streams.delete(id)
    listener?.onEnd(error)
  }
}
