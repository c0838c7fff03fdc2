// The CloudEvents endpoint (protocol.md 1.5): a socket adapter that speaks the native protocol to the broker on the
// client's behalf and sends JSON events to the client. An event consumer is therefore an ordinary connection, with the
// same handshake, permissions, quotas and limits.
//
//   client ◄── one event per text message ── EventSocket ◄── deliver, end, errors ────── Connection
//                                                        ─── hello, subscribe, credit ─►
//
// Credit is returned once events are written. The connection's output limits bound the send buffer.

import type { Clock } from '../../../loglets/ports/ports.ts'
import { runSoon } from '../../../loglets/ports/timers.ts'
import { LogloomError, type WireError } from '../../../wire/errors.ts'
import { type Frame, packFrame, unpackFrame } from '../../../wire/frames/frame.ts'
import type { ServerSocket } from '../../../wire/transport/server.ts'
import { closeCode } from '../connection.ts'
import {
  controlEvent,
  type PlainRecord,
  positionAttributes,
  type RecordPosition,
  recordEvent,
} from './event-json.ts'
import { type EventRequest, eventSubprotocol } from './event-request.ts'

/** Credit window per partition. */
const eventCreditBytes = 256 * 1024

const helloId = 0

export class EventSocket implements ServerSocket {
  onMessage: (bytes: Uint8Array) => void = () => {}
  onClose: (code: number, reason: string) => void = () => {}
  onPong: () => void = () => {}
  onPing: () => void = () => {}
  onText: () => void = () => {}
  onProtocolError: () => void = () => {}
  onDrain: () => void = () => {}
  private readonly inner: ServerSocket
  private readonly request: EventRequest
  private readonly logId: () => number
  /** By subscription id. */
  private readonly partitions = new Map<number, Omit<RecordPosition, 'offset'>>()
  /** The latest known partition count. */
  private partitionCount = 0
  private initialPartitionCount: number | undefined
  private nextPartition: number
  private isSubscribing = false
  private ended = false
  private readonly clock: Clock

  constructor(inner: ServerSocket, request: EventRequest, clock: Clock, logId: () => number) {
    this.logId = logId
    this.clock = clock
    this.inner = inner
    this.request = request
    this.nextPartition = request.partition ?? 0
    inner.onMessage = inner.onText = () =>
      this.end(
        new LogloomError(
          'INVALID_REQUEST',
          'this endpoint is read-only and accepts no messages',
        ).toWire(),
      )
    inner.onClose = (code, reason) => this.onClose(code, reason)
    inner.onPong = () => this.onPong()
    inner.onPing = () => this.onPing()
    inner.onDrain = () => this.onDrain()
    inner.onProtocolError = () => this.onProtocolError()
  }

  /** Sends the hello. Call it after the listeners are set. */
  start(token: string | undefined): void {
    const auth = token === undefined ? {} : { auth: { token } }
    this.sendToBroker({ op: 'hello', id: helloId, protocol: 1, client: eventSubprotocol, ...auth })
  }

  send(bytes: Uint8Array): void {
    if (!this.ended) this.onBrokerFrame(unpackFrame(bytes))
  }

  sendChunks(pieces: readonly Uint8Array[]): void {
    this.send(Buffer.concat(pieces))
  }

  sendText(text: string): void {
    this.inner.sendText(text)
  }

  close(code?: number, reason?: string): void {
    this.ended = true
    this.inner.discardInput()
    this.inner.close(code, reason)
  }

  get bufferedAmount(): number {
    return this.inner.bufferedAmount
  }

  get remoteAddress(): string {
    return this.inner.remoteAddress
  }

  get remotePort(): number {
    return this.inner.remotePort
  }

  get partialBytes(): number {
    return this.inner.partialBytes
  }

  get expectedBytes(): number {
    return this.inner.expectedBytes ?? this.partialBytes
  }

  get stream(): ServerSocket['stream'] {
    return this.inner.stream
  }

  pause(): void {
    this.inner.pause()
  }

  resume(): void {
    this.inner.resume()
  }

  cork(): void {
    this.inner.cork()
  }

  uncork(): void {
    this.inner.uncork()
  }

  ping(): void {
    this.inner.ping()
  }

  keepAlive(): void {
    this.inner.keepAlive()
  }

  terminate(): void {
    this.inner.terminate()
  }

  watchBytes(listener: (bytes: number) => void): void {
    this.inner.watchBytes(listener)
  }

  discardInput(): void {
    this.inner.discardInput()
  }

  /** Sends a frame to the broker side. Deferred, because this may be called from inside the broker's own send. */
  private sendToBroker(frame: Frame): void {
    runSoon(this.clock, () => {
      if (!this.ended) this.onMessage(packFrame(frame))
    })
  }

  private onBrokerFrame(frame: Frame): void {
    if (frame['error'] !== undefined) this.end(frame['error'] as WireError)
    else if (frame.op === 'deliver') this.deliver(frame)
    else if (frame.id === helloId) this.subscribe()
    else if (typeof frame.id === 'number') {
      this.isSubscribing = false
      this.partitions.set(frame['sub'] as number, {
        origin: `${this.logId()}-${frame['topicId'] as number}`,
        topic: this.request.topic,
        partition: frame.id - 1,
      })
      this.initialPartitionCount ??= frame['partitions'] as number
      this.onPartitionCount(frame['partitions'] as number)
    }
  }

  /** Subscribes to the remaining partitions one at a time, unless the client requested a single partition. */
  private onPartitionCount(partitions: number): void {
    if (this.request.partition !== undefined) return
    this.partitionCount = Math.max(this.partitionCount, partitions)
    if (!this.isSubscribing && this.nextPartition < this.partitionCount) this.subscribe()
  }

  private subscribe(): void {
    const { topic, from: requested } = this.request
    const partition = this.nextPartition++
    // Partitions added after the stream started contain only new records.
    const from =
      partition < (this.initialPartitionCount ?? Number.POSITIVE_INFINITY) ? requested : 'beginning'
    const options = { credit: eventCreditBytes, format: 'records' }
    this.isSubscribing = true
    this.sendToBroker({ op: 'subscribe', id: partition + 1, topic, partition, from, ...options })
  }

  private deliver(frame: Frame): void {
    const sub = frame['sub'] as number
    const { origin, topic, partition } = this.partitions.get(sub) as RecordPosition
    if (frame['partitions'] !== undefined) this.onPartitionCount(frame['partitions'] as number)
    for (const item of frame['items'] as readonly Frame[]) {
      const position = { origin, topic, partition, offset: item['offset'] as number }
      this.sendText(
        item['gap'] === undefined
          ? recordEvent(position, item as unknown as PlainRecord)
          : gapEvent(position, item),
      )
    }
    const bytes = frame['bytes'] as number
    if (bytes > 0) this.sendToBroker({ op: 'credit', sub, bytes })
  }

  /** Sends the error as an event, then closes the socket. */
  private end(error: WireError): void {
    if (this.ended) return
    const { code, message, retriable } = error
    this.sendText(controlEvent('error', globalThis.crypto.randomUUID(), this.request.topic, error))
    this.close(retriable ? closeCode.tryLater : closeCode.policy, `${code}: ${message}`)
  }
}

function gapEvent(position: RecordPosition, item: Frame): string {
  const { origin, topic, partition, offset } = position
  const { gap, next, cause } = item
  const data = { gap, offset, next, cause }
  return controlEvent(
    'gap',
    `${origin}-${partition}-${offset}-gap`,
    topic,
    data,
    positionAttributes(position),
  )
}
