// A sequencer's link to one replica. In the same process it is a `StoreSession` itself. To another node it is a
// stream that ends in one, or `log.store` requests if there is no stream.
//
// A link is pipelined, its acks are cumulative, and its first failure ends it.

import { setMaxListeners } from 'node:events'
import { type Net, NetError, type Stream, type StreamListener } from '../ports/net.ts'
import { NativeError, verbs } from './messages.ts'
import type { LogServerId } from './placement.ts'
import {
  decodeAck,
  decodeStore,
  encodeAck,
  encodeStore,
  type StoreMessage,
} from './stream-messages.ts'

export interface ReplicaLink {
  store(message: StoreMessage): void
  /** The listener is not called afterwards. */
  close(): void
}

/** Never called from inside a method of the link. */
export interface LinkListener {
  /** What was sent below `tail` is durable. */
  onStored(tail: number): void
  /** The last call. If the replica has refused a message, the error's `code` is the `StoreStatus`. */
  onFailure(error: Error): void
}

export interface LinkTarget extends LogServerId {
  /** The loglet. */
  readonly id: string
  /** The sequencer's process. */
  readonly incarnation: string
}

/** Undefined if there is no stream to that node. */
export function openStreamLink(
  net: Net,
  { node, ...request }: LinkTarget,
  listener: LinkListener,
): ReplicaLink | undefined {
  let isOpen = true
  const close = (): void => {
    isOpen = false
    stream?.close()
  }
  const fail = (error: Error): void => {
    if (!isOpen) return
    close()
    listener.onFailure(error)
  }
  const stream = net.openStream(node, verbs.store, request, {
    onMessage: bytes => listener.onStored(decodeAck(bytes)),
    onEnd: fail,
  })
  if (stream === undefined) return undefined
  const store = (message: StoreMessage): void => {
    if (stream.send(encodeStore(message))) return
    // The next message must not follow the missing one.
    stream.close()
    queueMicrotask(() => fail(new NetError('UNREACHABLE', `the send buffer for ${node} is full`)))
  }
  return { store, close }
}

/** The log server's end of {@link openStreamLink}. */
export function serveStreamLink(
  stream: Stream,
  open: (listener: LinkListener) => ReplicaLink,
): StreamListener {
  const link = open({
    // If an ack does not fit, a later one covers it, or the sequencer times out.
    onStored: tail => void stream.send(encodeAck(tail)),
    onFailure: error => stream.close(error),
  })
  return { onMessage: bytes => link.store(decodeStore(bytes)), onEnd: () => link.close() }
}

/** One request per message. Unlike a stream, it also makes the node connect. */
export function openRequestLink(
  net: Net,
  { node, ...fields }: LinkTarget,
  listener: LinkListener,
  timeoutMs: () => number,
): ReplicaLink {
  const closing = new AbortController()
  const { signal } = closing
  // One listener per request.
  setMaxListeners(0, signal)
  const fail = (error: Error): void => {
    if (signal.aborted) return
    closing.abort()
    listener.onFailure(error)
  }
  const store = (message: StoreMessage): void => {
    const request = { ...fields, ...message }
    net.call(node, verbs.store, request, { timeoutMs: timeoutMs(), signal }).then(({ status }) => {
      if (status !== 'stored') fail(refusalError(typeof status === 'string' ? status : 'failed'))
      else if (!signal.aborted) listener.onStored(message.at + message.entries.length)
    }, fail)
  }
  return { store, close: () => closing.abort() }
}

/** `status` is a `StoreStatus`. */
export function refusalError(status: string): NativeError {
  return new NativeError(status, `the replica has refused entries: ${status}`)
}
