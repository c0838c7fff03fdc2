// An in-memory fake broker for SDK tests. It serves sections 1 to 6 of docs/internals/protocol.md on a real socket, and
// injects the fault that `plan` chooses for each request. Each batch of a `produceMany` is a `produce` with its own
// fault.

import { once } from 'node:events'
import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { parseProduceMany } from '../../broker/gateway/produce-many.ts'
import { type Frame, LogloomError, packFrame, unpackFrame, wireLimits } from '../../wire/index.ts'
import { createSocketServer, type ServerSocket } from '../../wire/transport/server.ts'
import { freePort } from '../harness/free-port.ts'
import { FakeLog, type Identity } from './fake-log.ts'

/**
 * What happens to one request:
 * - `dropBefore`: the connection closes before the request is executed
 * - `dropAfter`: it is executed, and the connection closes before the response
 * - `late`: it is executed, and the response follows the connection's next request
 * - `unknown`: it is executed, and the response is OUTCOME_UNKNOWN
 * - `internal`: it is executed, and the response is INTERNAL
 * - `copy`: the connection closes, and the request is executed after the next connection's first request
 * - `silent`: it is executed, and there is no response
 * - an error: it is not executed, and the response is that error
 */
export type Fault =
  | 'serve'
  | 'dropBefore'
  | 'dropAfter'
  | 'late'
  | 'unknown'
  | 'internal'
  | 'copy'
  | 'silent'
  | LogloomError

interface Cursor {
  readonly topic: string
  readonly partition: number
  next: number
  /** What the first delivery to a slot of a set reports. */
  opening?: Frame | undefined
}

interface Subscription {
  readonly isSet: boolean
  /** By slot. A `subscribe` has only slot 0. */
  readonly cursors: Map<number, Cursor>
  credit: number
}

class Peer {
  readonly socket: ServerSocket
  readonly subscriptions = new Map<number, Subscription>()
  readonly held: Frame[] = []
  /** Receivers of the responses for the batches of a `produceMany`, by a made-up request id. */
  readonly parts = new Map<unknown, (response: Frame) => void>()
  greeted = false
  gone = false
  subs = 1

  constructor(socket: ServerSocket) {
    this.socket = socket
  }

  send(frame: Frame): void {
    const collect = this.parts.get(frame['id'])
    if (collect) collect(frame)
    else if (!this.gone) this.socket.send(packFrame(frame))
  }
}

export class FakeBroker {
  readonly log: FakeLog
  /** Chooses the fault for each request other than hello and credit. */
  plan: (op: string, frame: Frame) => Fault = () => 'serve'
  /** Maximum size of a delivery in bytes. At least one item is always delivered. */
  deliverBytesMax = 64 << 10
  /** The credit limit per subscription, announced in hello. */
  creditBytesMax = 1 << 24
  /** The release, announced in hello. */
  version = '0.24.0'
  /** Requests seen, by op. */
  readonly seen = new Map<string, number>()
  /** Bytes pushed to subscriptions so far. */
  deliveredBytes = 0
  connections = 0
  /** Reads requests but never responds. */
  mute = false
  readonly #server: Server = createServer()
  readonly #peers = new Set<Peer>()
  readonly #copies: Frame[] = []

  private constructor(log: FakeLog) {
    this.log = log
    const sockets = createSocketServer({
      frameBytesMax: wireLimits.frameBytesMax,
      verify: () => ({ ok: true }),
      onSocket: socket => this.#accept(socket),
    })
    this.#server.on('upgrade', (request, socket, head) =>
      sockets.handleUpgrade(request, socket, head),
    )
    const others = log.onAppend
    log.onAppend = () => {
      others()
      for (const peer of this.#peers) this.#deliver(peer)
    }
  }

  /** Pass another broker's log to get a second broker of the same cluster. */
  static async start(port?: number, log = new FakeLog()): Promise<FakeBroker> {
    const broker = new FakeBroker(log)
    await broker.listen(port ?? (await freePort()))
    return broker
  }

  async listen(port: number): Promise<void> {
    this.#server.listen(port, '127.0.0.1')
    await once(this.#server, 'listening')
  }

  get port(): number {
    return (this.#server.address() as AddressInfo).port
  }

  get url(): string {
    return `ws://127.0.0.1:${this.port}/`
  }

  get peers(): number {
    return this.#peers.size
  }

  count(op: string): number {
    return this.seen.get(op) ?? 0
  }

  /** Closes every connection, abruptly if there is no code. */
  disconnect(code?: number, reason?: string): void {
    for (const peer of this.#peers) {
      peer.gone = true
      if (code === undefined) peer.socket.terminate()
      else peer.socket.close(code, reason)
    }
  }

  push(frame: Frame): void {
    for (const peer of this.#peers) peer.send(frame)
  }

  /** Stops listening and closes every connection. `listen` on the same port restarts it. */
  async stop(): Promise<void> {
    this.disconnect()
    const closed = once(this.#server, 'close')
    this.#server.close()
    await closed
  }

  #accept(socket: ServerSocket): void {
    const peer = new Peer(socket)
    this.#peers.add(peer)
    this.connections++
    socket.onClose = () => {
      peer.gone = true
      this.#peers.delete(peer)
    }
    socket.onMessage = bytes => {
      if (!peer.gone && !this.mute) this.#receive(peer, unpackFrame(bytes))
    }
  }

  #receive(peer: Peer, frame: Frame): void {
    const op = frame['op'] as string
    if (op === 'credit') {
      this.#credit(peer, frame)
      return
    }
    if (op === 'hello') {
      peer.greeted = true
      const limits = { ...wireLimits, creditBytesMax: this.creditBytesMax }
      peer.send({
        id: frame['id'],
        protocol: 1,
        serverId: 'fake',
        version: this.version,
        codecs: [],
        limits,
        ...((frame['balance'] as Frame | undefined)?.['move'] ? { admitted: true } : {}),
      })
      return
    }
    if (!peer.greeted) throw new Error(`the first frame was ${op}`)
    this.seen.set(op, this.count(op) + 1)
    if (['leave', 'stay', 'arrive'].includes(op)) return
    if (op === 'produceMany') {
      this.#produceMany(peer, frame)
      return
    }
    const held = peer.held.splice(0)
    this.#obey(peer, frame, op === 'ping' ? 'serve' : this.plan(op, frame))
    for (const respond of held) peer.send(respond)
    if (!peer.gone) for (const copy of this.#copies.splice(0)) this.#response(peer, copy)
  }

  #produceMany(peer: Peer, frame: Frame): void {
    const { id, acks } = frame
    const requests = parseProduceMany(frame)
    const results: Frame[] = []
    let pending = requests.length
    for (const [from, { expect: _, ...request }] of requests.entries()) {
      const part = `${String(id)}/${from}`
      peer.parts.set(part, response => {
        peer.parts.delete(part)
        results[from] = { ...response, from }
        if (--pending > 0) return
        peer.send({ id, offsets: results.map(({ offset }) => offset ?? -1), results })
      })
      if (!peer.gone) this.#receive(peer, { op: 'produce', id: part, acks, ...request })
    }
  }

  #obey(peer: Peer, frame: Frame, fault: Fault): void {
    if (fault instanceof LogloomError) {
      peer.send({ id: frame['id'], error: fault.toWire() })
      return
    }
    if (fault === 'dropBefore' || fault === 'copy') {
      if (fault === 'copy') this.#copies.push(structuredClone(frame))
      peer.gone = true
      peer.socket.terminate()
      return
    }
    const respond = this.#response(peer, frame)
    if (frame['acks'] === 0) return
    if (fault === 'serve') {
      peer.send(respond)
      if (String(frame['op']).startsWith('subscribe')) this.#deliver(peer)
    } else if (fault === 'late') {
      peer.held.push(respond)
      // If no other request follows, respond in the next event loop iteration.
      setImmediate(() => {
        const at = peer.held.indexOf(respond)
        if (at >= 0) peer.send(...(peer.held.splice(at, 1) as [Frame]))
      })
    } else if (fault === 'unknown' || fault === 'internal') {
      const code = fault === 'unknown' ? 'OUTCOME_UNKNOWN' : 'INTERNAL'
      const error = new LogloomError(code, 'who knows').toWire()
      peer.send(respond['error'] === undefined ? { id: frame['id'], error } : respond)
    } else if (fault === 'dropAfter') {
      peer.gone = true
      peer.socket.terminate()
    }
  }

  #response(peer: Peer, frame: Frame): Frame {
    const id = frame['id']
    try {
      return { id, ...this.#serve(peer, frame['op'] as string, frame) }
    } catch (error) {
      if (!(error instanceof LogloomError)) throw error
      return { id, error: error.toWire() }
    }
  }

  #serve(peer: Peer, op: string, frame: Frame): Frame {
    const { log } = this
    const name = frame['topic'] as string
    switch (op) {
      case 'ping':
      case 'authenticate':
      case 'renewLease':
      case 'endLease':
        return {}
      case 'grantLease':
        return { lease: '1' }
      case 'initProducer':
        return log.newProducer()
      case 'createTopic':
        return this.#command(frame, () => {
          const existing = log.topics.get(name)
          if (existing && frame['ifNotExists'] !== true) {
            throw new LogloomError('TOPIC_EXISTS', `${name} exists`)
          }
          const topic = existing ?? log.create(name, frame['partitions'] as number | undefined)
          const { topicId, partitions } = topic
          return { topic: name, topicId, partitions: partitions.length, created: !existing }
        })
      case 'describeTopic': {
        const { topicId, config, partitions, epochs } = log.topic(name)
        const list = partitions.map(({ start, end }, partition) => {
          return { partition, startOffset: start, endOffset: end, bytes: 0 }
        })
        const known = epochs && { epochs }
        return { topic: name, topicId, config, createdAt: 0, partitions: list, ...known }
      }
      case 'produce':
        return this.#produce(frame)
      case 'publish':
        return this.#command(frame, () => this.#publish(frame))
      case 'subscribe':
        return this.#subscribe(peer, frame)
      case 'subscribeMany':
        return this.#subscribeMany(peer, frame)
      case 'unsubscribe': {
        const { sub, slots } = frame as { sub: number; slots?: readonly number[] }
        if (slots === undefined) peer.subscriptions.delete(sub)
        else for (const slot of slots) peer.subscriptions.get(sub)?.cursors.delete(slot)
        return {}
      }
      case 'switchLog':
        return {
          sealed: { index: 0, start: 0, end: 1 },
          pauseMs: 1,
          opened: { index: 1, start: 1, spec: frame['spec'] },
        }
      default:
        throw new LogloomError('UNKNOWN_OP', op)
    }
  }

  #command(frame: Frame, act: () => Frame): Frame {
    return this.log.decide(frame['producer'] as Identity | undefined, 'commands', 1, act)
  }

  #produce(frame: Frame): Frame {
    const { log } = this
    const topic = frame['topic'] as string
    const partition = frame['partition'] as number
    const batch = frame['batch'] as Uint8Array
    const { count, span, producer } = log.check(batch)
    if (!log.topics.has(topic) && log.autoCreate) log.create(topic)
    log.partition(topic, partition)
    return log.decide(producer, `${topic}-${partition}`, count, () => {
      const expect = frame['expect'] as { offset: number } | undefined
      if (expect) log.expect(topic, partition, expect.offset)
      const { offset, lsn, timestamp } = log.append(topic, partition, batch, span, log.nextLsn())
      return { offset, lsn, timestamp }
    })
  }

  #publish(frame: Frame): Frame {
    const { log } = this
    const batches = frame['batches'] as { topic: string; partition: number; batch: Uint8Array }[]
    type Expected = { topic: string; partition: number; offset: number }
    for (const { topic, partition, offset } of (frame['expect'] ?? []) as Expected[]) {
      log.expect(topic, partition, offset)
    }
    for (const { topic, partition } of batches) log.partition(topic, partition)
    const lsn = log.nextLsn()
    const offsets = batches.map(({ topic, partition, batch }) => {
      const { span } = log.check(batch)
      return { topic, partition, offset: log.append(topic, partition, batch, span, lsn).offset }
    })
    return { lsn, timestamp: 1000 + lsn, offsets }
  }

  #subscribe(peer: Peer, frame: Frame): Frame {
    const cursor = this.#cursorOf(frame)
    const sub = this.#open(peer, frame, false)
    peer.subscriptions.get(sub)?.cursors.set(0, cursor)
    return { sub, offset: cursor.next, end: this.log.partition(cursor.topic, cursor.partition).end }
  }

  #subscribeMany(peer: Peer, frame: Frame): Frame {
    const sub = (frame['sub'] as number | undefined) ?? this.#open(peer, frame, true)
    for (const row of frame['partitions'] as readonly Frame[]) {
      const slot = row['slot'] as number
      try {
        const cursor = this.#cursorOf(row)
        const { topicId, partitions } = this.log.topic(cursor.topic)
        const { end } = this.log.partition(cursor.topic, cursor.partition)
        cursor.opening = { slot, offset: cursor.next, end, topicId, partitions: partitions.length }
        peer.subscriptions.get(sub)?.cursors.set(slot, cursor)
      } catch (error) {
        if (!(error instanceof LogloomError)) throw error
        peer.send({ op: 'deliverMany', sub, deliveries: [{ slot, error: error.toWire() }] })
      }
    }
    return { sub }
  }

  #cursorOf(fields: Frame): Cursor {
    const topic = fields['topic'] as string
    const partition = fields['partition'] as number
    return { topic, partition, next: this.log.resolve(topic, partition, fields['from']) }
  }

  #open(peer: Peer, frame: Frame, isSet: boolean): number {
    const credit = Math.min(frame['credit'] as number, this.creditBytesMax)
    peer.subscriptions.set(peer.subs, { isSet, cursors: new Map(), credit })
    return peer.subs++
  }

  #credit(peer: Peer, frame: Frame): void {
    const subscription = peer.subscriptions.get(frame['sub'] as number)
    if (!subscription) return
    const credit = subscription.credit + (frame['bytes'] as number)
    subscription.credit = Math.min(credit, this.creditBytesMax)
    this.#deliver(peer)
  }

  #deliver(peer: Peer): void {
    if (peer.gone) return
    for (const [sub, subscription] of peer.subscriptions) {
      const { cursors } = subscription
      for (const cursor of cursors.values()) {
        if (cursor.opening) peer.send({ op: 'deliverMany', sub, deliveries: [cursor.opening] })
        cursor.opening = undefined
      }
      // The partitions of a set take turns.
      for (let isBusy = true; isBusy; ) {
        isBusy = false
        for (const slot of cursors.keys())
          if (subscription.credit > 0 && !peer.gone && this.#deliverOnce(peer, sub, slot))
            isBusy = true
      }
    }
  }

  #deliverOnce(peer: Peer, sub: number, slot: number): boolean {
    const subscription = peer.subscriptions.get(sub) as Subscription
    const cursor = subscription.cursors.get(slot) as Cursor
    const { topic, partition } = cursor
    const { items, end } = this.log.partition(topic, partition)
    const chosen: Frame[] = []
    let bytes = 0
    for (const item of items) {
      if (item.next <= cursor.next) continue
      const size = 'batch' in item ? item.batch.byteLength : 0
      if (chosen.length > 0 && bytes + size > this.deliverBytesMax) break
      bytes += size
      chosen.push({ ...item })
      cursor.next = item.next
    }
    if (chosen.length === 0) return false
    const fault = this.plan('deliver', { topic, partition })
    if (fault !== 'serve') {
      peer.gone = true
      peer.socket.terminate()
      return false
    }
    subscription.credit -= bytes
    this.deliveredBytes += bytes
    const delivery = { items: chosen, next: cursor.next, bytes, end }
    if (subscription.isSet)
      peer.send({ op: 'deliverMany', sub, deliveries: [{ slot, ...delivery }] })
    else peer.send({ op: 'deliver', sub, ...delivery })
    return true
  }
}
