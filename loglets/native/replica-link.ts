// A sequencer's link to one replica. In the same process it is a `StoreSession` itself. To another node it is a
// stream that ends in one, or `log.store` requests if there is no stream.
//
// A link is pipelined, its acks are cumulative, and its first failure ends it.

import { setMaxListeners } from 'node:events'
import type { Entry } from '../contract.ts'
import { entryBytes } from '../entry-size.ts'
import { type Net, NetError, type NodeId, type Stream, type StreamListener } from '../ports/net.ts'
import { NativeError, verbs } from './messages.ts'
import type { LogServerId } from './placement.ts'
import type { SentEntries } from './sent-entries.ts'
import {
  decodeAck,
  decodeOffer,
  decodeStore,
  type EntryReference,
  encodeAck,
  encodeOffer,
  encodeStore,
  isReference,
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

/** The sender of an append from another node. */
export interface Origin {
  readonly node: NodeId
  /** Only if that process keeps the entry under the number `request` (sent-entries.ts). */
  readonly incarnation?: string | undefined
  readonly request: number
}

/** What a stream link needs from its sequencer. */
export interface OriginSource {
  readonly next: number
  /** The origin of a retained position; undefined for an append of this process. */
  originAt(at: number): Origin | undefined
}

/** Undefined if there is no stream to that node. */
export function openStreamLink(
  net: Net,
  { node, ...request }: LinkTarget,
  listener: LinkListener,
  source: OriginSource,
): ReplicaLink | undefined {
  let isOpen = true
  // Entries from before the offer are sent whole, because a reference to one may have ended the previous link.
  let offer: { readonly incarnation: string; readonly from: number } | undefined
  const close = (): void => {
    isOpen = false
    stream?.close()
  }
  const fail = (error: Error): void => {
    if (!isOpen) return
    close()
    listener.onFailure(error)
  }
  const onMessage = (bytes: Buffer): void => {
    const incarnation = decodeOffer(bytes)
    if (incarnation === undefined) listener.onStored(decodeAck(bytes))
    else offer = { incarnation, from: source.next }
  }
  const fields = { ...request, references: true }
  const stream = net.openStream(node, verbs.store, fields, { onMessage, onEnd: fail })
  if (stream === undefined) return undefined
  const referTo = (entry: Entry, at: number): EntryReference | undefined => {
    if (offer === undefined || at < offer.from) return undefined
    const origin = source.originAt(at)
    if (origin?.node !== node || origin.incarnation !== offer.incarnation) return undefined
    return { request: origin.request, bytes: entryBytes(entry) }
  }
  const store = ({ at, knownTail, entries: whole }: StoreMessage): void => {
    const entries = whole.map((entry, i) => referTo(entry, at + i) ?? entry)
    if (stream.send(encodeStore({ at, knownTail, entries }))) return
    // The next message must not follow the missing one.
    stream.close()
    queueMicrotask(() => fail(new NetError('UNREACHABLE', `the send buffer for ${node} is full`)))
  }
  return { store, close }
}

/** The log server's end of {@link openStreamLink}. With `sent`, it offers to resolve references. */
export function serveStreamLink(
  stream: Stream,
  sent: SentEntries | undefined,
  open: (listener: LinkListener) => ReplicaLink,
): StreamListener {
  const link = open({
    // If an ack does not fit, a later one covers it, or the sequencer times out.
    onStored: tail => void stream.send(encodeAck(tail)),
    onFailure: error => stream.close(error),
  })
  // If the offer does not fit, the sequencer sends whole entries.
  if (sent !== undefined) stream.send(encodeOffer(sent.incarnation))
  const resolve = (entry: Entry | EntryReference): Entry => {
    if (!isReference(entry)) return entry
    if (sent === undefined) throw new NativeError('INVALID_REQUEST', 'references were not offered')
    return sent.resolve(entry)
  }
  const onChunks = (chunks: readonly Buffer[]): void => {
    const { at, knownTail, entries } = decodeStore(chunks)
    link.store({ at, knownTail, entries: entries.map(resolve) })
  }
  return { onChunks, onMessage: bytes => onChunks([bytes]), onEnd: () => link.close() }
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
