// Serves one peer's requests over a connection that the peer opened (protocol.md 9.2).
//
// Requests in progress and buffered replies are bounded in bytes. Above the limit, the session applies backpressure by
// pausing the socket; a peer that does not read its replies is disconnected. Replies are sent in completion order.

import type { Handler, Message, StreamHandler } from '../../../loglets/ports/net.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { map, str, uint } from '../../../wire/frames/fields.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import { codedError, packError, packReply } from './messages.ts'
import type { PeerConnection } from './peer-connection.ts'
import { peerOutputBytesMax, replyBytesMax, servedBytesMax, servedCallsMax } from './peer-limits.ts'
import { ReadGate } from './read-gate.ts'
import { type OnInternalError, StreamTable } from './stream-table.ts'

export class PeerSession {
  /** Called after `end`, once no handler is running. */
  onSettled: () => void = () => {}
  private readonly connection: PeerConnection
  private readonly streams: StreamTable
  private readonly handlers: ReadonlyMap<string, Handler>
  private readonly onInternalError: OnInternalError
  private readonly running = new Set<Promise<void>>()
  private readonly reads = new ReadGate()
  private servedBytes = 0

  constructor(
    connection: PeerConnection,
    handlers: ReadonlyMap<string, Handler>,
    streamHandlers: ReadonlyMap<string, StreamHandler>,
    onInternalError: OnInternalError,
  ) {
    this.connection = connection
    this.handlers = handlers
    this.onInternalError = onInternalError
    this.streams = new StreamTable(connection, onInternalError)
    connection.onFrame = (frame, bytes) => {
      if (!this.streams.receive(frame, streamHandlers)) this.receive(frame, bytes)
    }
    connection.onDrain = () => this.applyBackpressure()
  }

  /** Resolves when no handler is running. */
  async settled(): Promise<void> {
    while (this.running.size > 0) await Promise.all(this.running)
  }

  /** Call it when the connection has ended. */
  end(reason: string): void {
    this.reads.end()
    this.streams.endAll(`the connection from node ${this.connection.peer.node} broke: ${reason}`)
    void this.settled().finally(this.onSettled)
  }

  /** Streams add to the output too. A peer that reads nothing notices the stall itself, and closes the pair. */
  tick(): void {
    this.applyBackpressure()
  }

  private receive(frame: Frame, bytes: number): void {
    const id = uint(frame, 'id')
    const verb = str(frame, 'verb')
    const body = map(frame, 'body') as Message
    this.servedBytes += bytes
    const work = this.reads
      .run(verb, body, () => this.serve(id, verb, body))
      .finally(() => {
        this.running.delete(work)
        this.servedBytes -= bytes
        this.applyBackpressure()
      })
    this.running.add(work)
    this.applyBackpressure()
  }

  private async serve(id: number, verb: string, body: Message): Promise<void> {
    const from = this.connection.peer.node
    let reply: Uint8Array
    try {
      const handler = this.handlers.get(verb)
      if (handler === undefined)
        throw new LogloomError('UNKNOWN_OP', `this node does not serve ${verb.slice(0, 100)}`)
      reply = packReply(id, verb, await handler(from, body))
    } catch (error) {
      const coded = codedError(error)
      if (coded.code === 'INTERNAL') this.onInternalError(verb, error)
      reply = packError(id, coded)
    }
    if (this.connection.outputBytes + reply.length > peerOutputBytesMax)
      this.connection.end(
        `${this.connection.outputBytes} bytes of replies are buffered, ` +
          `the limit is ${peerOutputBytesMax} (peerOutputBytesMax)`,
        3008,
      )
    else this.connection.send(reply)
    // Before the next read starts.
    this.reads.setBlocked(this.connection.outputBytes > replyBytesMax)
  }

  private applyBackpressure(): void {
    const { servedBytes, connection } = this
    const isOver = (fraction: number): boolean =>
      servedBytes > servedBytesMax * fraction ||
      this.running.size >= servedCallsMax * fraction ||
      connection.outputBytes > replyBytesMax * fraction
    this.reads.setBlocked(connection.outputBytes > replyBytesMax)
    if (isOver(1)) connection.pause()
    else if (!isOver(0.5)) connection.resume()
  }
}
