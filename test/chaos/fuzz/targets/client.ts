// The SDK against a malicious server. A reader, a consumer, a queue worker and a producer share one connection, and the
// input plays the broker.
//
// An input is a series of frames, each prefixed with a u16 length. `answer: OP` makes a frame the reply to a pending
// request of that operation; `sub` and `memberId: "M"` are placeholders for the client's values. Other requests get a
// normal reply.
//
// Invariants: the socket handler never throws, and there are no unhandled rejections. The application sees only records
// of intact batches, and errors of one class. The client reconnects, and operations that failed can be restarted.

import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { gunzipSync } from 'node:zlib'
import { Client } from '../../../../client/client.ts'
import type { Connection } from '../../../../client/connection/connection.ts'
import type { Link } from '../../../../client/connection/link.ts'
import { openConnection } from '../../../../client/connection/open-connection.ts'
import {
  batchHeaderBytes,
  checkBatch,
  decodeBatchSync,
  readBatchHeader,
} from '../../../../wire/batches/batch.ts'
import { crc32 } from '../../../../wire/bytes/crc32.ts'
import { LogloomError } from '../../../../wire/errors.ts'
import { type Frame, packFrame, unpackFrame } from '../../../../wire/frames/frame.ts'
import { wireLimits } from '../../../../wire/limits.ts'
import { createSocketServer } from '../../../../wire/transport/server.ts'
import { openSocket } from '../../../../wire/transport/socket.node.ts'
import type { FrameSocket } from '../../../../wire/transport/socket.ts'
import { FixtureHolder } from '../fixture-holder.ts'
import { framesFrom, joined, sampleBatches } from '../server-frame-generator.ts'
import { Finding, type Target } from '../target.ts'

const limits = { elementsMax: wireLimits.replyElementsMax }
/** Offsets only increase, and a reader at the maximum offset receives nothing more. */
const inputsPerFixture = 250
const framesMax = 12
const closeMs = 10_000
const nextIteration = (): Promise<void> => new Promise(resolve => setImmediate(resolve))

/** Replies to `hello`, used round-robin. */
const hellos: readonly Frame[] = [
  { serverId: 'f', version: '0.24.0', limits: { creditBytesMax: 2 ** 20 } },
  { serverId: 7, version: [], limits: 7, auth: 'x', brokers: 'no' },
  { version: '0.x', limits: { creditBytesMax: 1 } },
  { limits: { creditBytesMax: -1, frameBytesMax: 'x', producerInFlightMax: 1e300 } },
  { limits: null, auth: { expiresInMs: 1e300 }, brokers: [null, 7, { url: 7 }, { url: 'no' }] },
]

const holder = new FixtureHolder(() => Fixture.open(), inputsPerFixture)
let greeted = 0

export const client: Target = {
  name: 'client',
  bytesMax: 8192,
  seeds: () => [
    joined([deliver(0, 2), deliver(2, 4)]),
    joined([
      {
        op: 'deliver',
        sub: 1,
        items: [{ gap: 'lost', offset: 0, next: 5 }],
        next: 5,
        bytes: 0,
        end: 9,
      },
    ]),
    joined([
      { op: 'end', sub: 1, error: { code: 'OFFSET_TRIMMED', message: 'm', start: 5, end: 9 } },
    ]),
    joined([
      {
        op: 'assignment',
        group: 'g',
        memberId: 'M',
        assigned: [],
        revoking: [{ topic: 't', partition: 0, generation: 1 }],
      },
    ]),
    joined([
      {
        op: 'assignment',
        group: 'g',
        memberId: 'M',
        error: { code: 'UNKNOWN_MEMBER', message: 'm' },
      },
    ]),
    joined([{ op: 'brokers', brokers: [{ nodeId: 'n', url: 'no' }] }]),
    joined([{ op: 'goaway' }]),
    // Found in code review: values that determine list lengths, and values that cannot be converted to numbers.
    joined([
      { answer: 'produce', error: { code: 'STALE_PARTITIONS', message: 'm', partitions: 2 ** 31 } },
    ]),
    joined([
      {
        answer: 'describeTopic',
        epochs: [{ partitions: 2 ** 40, lsn: 0, ends: [] }],
        partitions: 1,
      },
    ]),
    joined([{ op: 'deliver', sub: { valueOf: 1, toString: 1 }, items: [] }]),
    joined([
      { op: 'assignment', group: 'g', memberId: 'M', assigned: [{ topic: { toString: 1 } }] },
    ]),
    joined([{ op: 'end', sub: 1 }]),
    joined([{ answer: 'initProducer', producerId: 1, producerEpoch: 2 ** 53 - 1 }]),
    joined([{ answer: 'produce', offset: { valueOf: 1, toString: 1 }, throttleMs: 1e300 }]),
    joined([
      { op: 'end', sub: 1, error: { code: 'NOT_LEADER', message: 'm', retriable: true } },
      { answer: 'subscribe', sub: 1, offset: 0, end: 4 },
    ]),
    joined([{ answer: 'produce', offset: 1, lsn: 2, timestamp: 3, throttleMs: 1 }]),
    joined([
      { answer: 'produce', error: { code: 'STALE_PARTITIONS', message: 'm', partitions: 3 } },
    ]),
    joined([{ answer: 'produceMany', offsets: [1], results: [{ from: 1, error: 7 }] }]),
    joined([{ error: { code: 'BAD_FRAME', message: 'm' } }]),
    joined([deliver(0, 2, 3), deliver(2, 4, 4)]),
    joined([shared([[0, 2, 1]]), shared([[2, 1, 7]]), { answer: 'shareAcknowledge', refused: [] }]),
    // Found in code review: values that determine loop counts.
    joined([shared([[0, 2 ** 53 - 1, 1]])]),
    joined([
      shared([[0, 2, 1]]),
      {
        answer: 'shareAcknowledge',
        refused: [{ topic: 't', partition: 0, offset: 0, count: 2 ** 53 - 1 }],
      },
    ]),
    joined([
      { answer: 'shareFetch', error: { code: 'UNKNOWN_GROUP', message: 'm' } },
      { answer: 'openShareGroup', error: { code: 'UNKNOWN_GROUP', message: 'm' } },
    ]),
  ],
  generate: framesFrom,
  ...holder.target(),
}

function deliver(offset: number, next: number, batch = 0): Frame {
  return {
    op: 'deliver',
    sub: 1,
    items: [{ offset, batch: sampleBatches[batch] }],
    next,
    bytes: 100,
    end: 9,
  }
}

function shared(acquired: readonly (readonly [number, number, number])[]): Frame {
  const items = [
    { offset: 0, batch: sampleBatches[0] },
    { offset: 2, batch: sampleBatches[3] },
  ]
  const records = [{ topic: 't', partition: 0, acquired, items }]
  return { answer: 'shareFetch', waitedMs: 0, records }
}

interface OpenedSockets {
  latest?: FrameSocket
}

/** A channel keeps its socket private, so this notes each socket when its owner starts to read from it. */
async function watchSockets(url: string): Promise<OpenedSockets> {
  const probe = await openSocket(url, {})
  probe.onMessage = () => {}
  probe.close()
  const prototype: unknown = Object.getPrototypeOf(probe)
  const original = Object.getOwnPropertyDescriptor(prototype, 'onMessage')
  const opened: OpenedSockets = {}
  Object.defineProperty(prototype, 'onMessage', {
    set(this: FrameSocket, handler: unknown) {
      opened.latest = this
      original?.set?.call(this, handler)
    },
  })
  return opened
}

class Fixture {
  private readonly server: Server
  private readonly connection: Connection
  private readonly client: Client
  private readonly sockets: OpenedSockets
  private link: Link | undefined
  private socket: FrameSocket | undefined
  private waiting: { readonly op: string; readonly id: number }[] = []
  private fault: Error | undefined
  private subs = 0
  private links = 0
  private memberId = ''
  /** Operations that ended since the last input. */
  private ended = 0
  /** Values of the intact batches that were sent. */
  private readonly sent = new Set<string>()
  private readonly running = new Map<string, Promise<void>>()
  private last: Uint8Array = new Uint8Array()
  private readonly onDeath = (): void =>
    console.error(`last input: ${Buffer.from(this.last).toString('base64')}`)

  private constructor(server: Server, connection: Connection, sockets: OpenedSockets) {
    this.sockets = sockets
    this.server = server
    this.connection = connection
    this.client = new Client(connection, 2000)
    connection.onLink(link => {
      if (link !== undefined) this.adopt(link)
    })
    process.on('uncaughtExceptionMonitor', this.onDeath)
  }

  static async open(): Promise<Fixture> {
    const server = createServer()
    const sockets = createSocketServer({
      frameBytesMax: wireLimits.frameBytesMax,
      verify: () => ({ ok: true }),
      onSocket: socket => {
        // Only the hello arrives here; see `adopt`.
        socket.onMessage = bytes => {
          const { id } = unpackFrame(bytes)
          socket.send(packFrame({ ...hellos[greeted++ % hellos.length], id, protocol: 1 }))
        }
      },
    })
    server.on('upgrade', (request, socket, head) => sockets.handleUpgrade(request, socket, head))
    await new Promise<void>(resolve => {
      server.listen(0, '127.0.0.1', resolve)
    })
    const { port } = server.address() as AddressInfo
    const opened = await watchSockets(`ws://127.0.0.1:${port}`)
    const connection = await openConnection(`ws://127.0.0.1:${port}`, {
      lazy: true,
      retryBackoffMs: 0,
      retryBackoffMaxMs: 0,
      requestTimeoutMs: 2000,
    })
    return new Fixture(server, connection, opened)
  }

  /** Returns false if the connection closed or the application got an error. */
  async give(input: Uint8Array): Promise<boolean> {
    this.last = input
    const { connection } = this
    if (connection.closedBy !== undefined)
      throw new Finding(`the client closed permanently: ${connection.closedBy.message}`)
    const link = connection.link ?? (await connection.waitForLink({ timeoutMs: 10_000 }))
    this.begin()
    await nextIteration()
    this.replyToAll('joinGroup', 'describeTopic', 'initProducer', 'openShareGroup')
    this.ended = 0
    let at = 0
    for (let n = 0; n < framesMax && at + 2 <= input.length && this.link === link; n++) {
      const length = Math.max(1, ((input[at] as number) << 8) | (input[at + 1] as number))
      this.receive(input.slice(at + 2, at + 2 + length))
      at += 2 + length
      if (n % 3 === 2) await nextIteration()
    }
    await nextIteration()
    this.replyToAll()
    await nextIteration()
    this.replyToAll()
    // A draining broker closes the connection after its last reply.
    if (link.draining) link.channel.close()
    const { fault } = this
    this.fault = undefined
    if (fault !== undefined) throw fault
    return this.ended === 0 && connection.link === link
  }

  /** Intercepts the frames that the client sends. */
  private adopt(link: Link): void {
    this.link = link
    this.waiting = []
    this.subs = 0
    const socket = this.sockets.latest as FrameSocket
    const close = socket.close.bind(socket)
    const intercepted: Pick<FrameSocket, 'send' | 'sendChunks' | 'close'> = {
      sendChunks: chunks => socket.send(Buffer.concat(chunks)),
      send: bytes => {
        const { op, id, memberId } = unpackFrame(bytes)
        if (op === 'joinGroup' && typeof memberId === 'string') this.memberId = memberId
        if (typeof id === 'number' && id > 0) this.waiting.push({ op: String(op), id })
      },
      close: (code, reason) => {
        if (this.link === link) this.link = undefined
        close(code, reason)
      },
    }
    this.socket = Object.assign(socket, intercepted)
  }

  private receive(bytes: Uint8Array): void {
    try {
      this.socket?.onMessage(this.resolved(bytes))
    } catch (cause) {
      this.fault ??= new Finding(`the socket handler threw: ${(cause as Error).message}`, { cause })
    }
  }

  /** Fills the frame's placeholders with the client's values. An invalid frame is returned unchanged. */
  private resolved(bytes: Uint8Array): Uint8Array {
    let frame: Frame
    try {
      frame = unpackFrame(bytes, limits)
    } catch {
      return bytes
    }
    this.remember(frame['items'])
    for (const rows of [frame['records'], frame['deliveries']])
      if (Array.isArray(rows))
        for (const row of rows as readonly (Frame | null)[]) this.remember(row?.['items'])
    if (frame['memberId'] === 'M') frame['memberId'] = this.memberId
    const { answer, ...reply } = frame
    if (typeof answer === 'string') {
      const at = this.waiting.findIndex(({ op }) => op === answer)
      const [request] = at < 0 ? [] : this.waiting.splice(at, 1)
      frame = request === undefined ? reply : { ...reply, id: request.id }
    }
    try {
      return packFrame(frame)
    } catch {
      return bytes
    }
  }

  private remember(items: unknown): void {
    if (!Array.isArray(items)) return
    for (const item of items as readonly ({ readonly batch?: unknown } | null)[]) {
      const batch = item?.batch
      if (!(batch instanceof Uint8Array)) continue
      try {
        checkBatch(batch, { bytesMax: wireLimits.batchBytesMax })
        for (const { value } of decodeBatchSync(inflated(batch))) this.sent.add(textOf(value))
      } catch {
        // The application must not see any of its records.
      }
    }
  }

  /** Replies to the pending requests, or only to those of these operations. */
  private replyToAll(...ops: readonly string[]): void {
    const { link } = this
    if (link === undefined) return
    for (const request of this.waiting.splice(0)) {
      if (ops.length > 0 && !ops.includes(request.op)) this.waiting.push(request)
      else this.receive(packFrame({ id: request.id, ...this.replyTo(request.op) }))
    }
  }

  private replyTo(op: string): Frame {
    switch (op) {
      case 'describeTopic':
        return {
          topic: 't',
          partitions: [{ partition: 0 }],
          epochs: [{ partitions: 1, lsn: 0, ends: [] }],
        }
      case 'subscribeMany':
      case 'subscribe':
        return { sub: (this.subs++ % 4) + 1, offset: 0, end: 9, partitions: 1 }
      case 'joinGroup':
        return { assigned: [{ topic: 't', partition: 0, generation: 1 }], revoking: [] }
      case 'initProducer':
        return { producerId: 1, producerEpoch: 0 }
      case 'produce':
        return { offset: 0, lsn: 1, timestamp: 1 }
      case 'produceMany':
        return { offsets: [0, 1], results: [{ from: 0, lsn: 1, timestamp: 1 }] }
      case 'shareFetch':
        return { waitedMs: 0, records: [] }
      case 'shareAcknowledge':
        return { refused: [] }
      case 'listOffsets':
        return { offsets: [{ offset: 9 }] }
      default:
        return {}
    }
  }

  /** Starts the clients that are not running. */
  private begin(): void {
    this.keep('reader', async () => {
      const read = {
        as: 'bytes',
        from: 'beginning',
        onTrimmed: 'skip',
        onCorrupt: 'skip',
      } as const
      for await (const { value } of this.client.read('t', read)) this.hear(value)
    })
    this.keep('consumer', async () => {
      const consumer = this.client.consumer({
        groupId: 'g',
        topics: 't',
        as: 'bytes',
        autoOffsetReset: 'earliest',
      })
      for await (const { value } of consumer) this.hear(value)
    })
    this.keep('queue', async () => {
      const queue = this.client.queue({ group: 's', topics: 't', as: 'bytes', ackLingerMs: 0 })
      for await (const record of queue) {
        this.hear(record.value)
        record.ack().catch(() => {})
      }
    })
    this.keep('producer', async () => {
      const producer = this.client.producer({ lingerMs: 0, batchSize: 1 })
      try {
        const entry = { topic: 't', key: 'k', value: 'v' }
        await producer.sendBatch([entry, entry])
      } finally {
        await producer.close({ timeoutMs: 0 })
      }
    })
  }

  private keep(name: string, run: () => Promise<void>): void {
    if (this.running.has(name)) return
    const done = run()
      .catch((cause: unknown) => {
        this.ended++
        if (cause instanceof LogloomError) return
        this.fault ??= new Finding(`the ${name} got an unexpected error: ${String(cause)}`, {
          cause,
          input: this.last,
        })
      })
      .finally(() => this.running.delete(name))
    this.running.set(name, done)
  }

  private hear(value: Uint8Array | null): void {
    if (!this.sent.has(textOf(value)))
      this.fault ??= new Finding(`a record that was in no intact batch: ${textOf(value)}`)
  }

  async close(): Promise<void> {
    await settlesSoon('the connection does not close', this.connection.close())
    await settlesSoon('the client does not close', this.client.close({ timeoutMs: 0 }))
    for (const [name, done] of this.running) await settlesSoon(`the ${name} does not end`, done)
    process.off('uncaughtExceptionMonitor', this.onDeath)
    this.server.closeAllConnections()
    await settlesSoon('a socket is left open', new Promise(resolve => this.server.close(resolve)))
  }
}

/** Checks that `done` settles promptly. @throws Finding */
async function settlesSoon(rule: string, done: Promise<unknown>): Promise<void> {
  let timer: ReturnType<typeof setTimeout> | undefined
  const late = new Promise<never>((_, reject) => {
    timer = setTimeout(() => reject(new Finding(rule)), closeMs)
  })
  await Promise.race([done, late]).finally(() => clearTimeout(timer))
}

/** Decompresses the batch without validating it. @throws if its body cannot be decompressed */
function inflated(batch: Uint8Array): Uint8Array {
  if (readBatchHeader(batch).codec !== 'gzip') return batch
  const body = gunzipSync(batch.subarray(batchHeaderBytes), { maxOutputLength: 1 << 20 })
  const plain = new Uint8Array(Buffer.concat([batch.subarray(0, batchHeaderBytes), body]))
  const view = new DataView(plain.buffer)
  view.setUint8(8, 0)
  view.setUint32(12, body.length)
  view.setUint32(4, crc32(plain.subarray(8)))
  return plain
}

function textOf(value: Uint8Array | null): string {
  return value === null ? 'null' : Buffer.from(value).toString('hex')
}
