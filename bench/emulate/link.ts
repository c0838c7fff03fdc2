// Preloaded into a server to count the bytes of its sockets, and to limit them as a full-duplex link would.
//
//   BENCH_LINK_MB    MB/s in each direction, shared fairly by all sockets; `Infinity` only counts
//   BENCH_LINK_FILE  SIGUSR2 writes `{ receivedBytes, sentBytes }` to this file
//
// A socket is not read while its last chunk is in transit, so TCP applies backpressure to the sender. HTTP requests
// bypass the receive limit until their connection is upgraded. These are not product settings.

import { renameSync, writeFileSync } from 'node:fs'
import { Socket } from 'node:net'
import { SharedLink } from './shared-link.ts'

type Callback = (error?: Error | null) => void

interface Chunk {
  readonly chunk: Buffer | string
  readonly encoding: BufferEncoding
}

/** The methods that are replaced. */
const socketMethods = Socket.prototype as unknown as {
  readonly push: (chunk: unknown) => boolean
  readonly _writev: (chunks: Chunk[], done: Callback) => void
}

/** A large write leaves in pieces, so that the receiver's link works at the same time. */
const pieceBytes = 32 << 10
const { BENCH_LINK_MB = 'Infinity', BENCH_LINK_FILE } = process.env
const isLimited = Number.isFinite(Number(BENCH_LINK_MB))
const inbound = new SharedLink(Number(BENCH_LINK_MB))
const outbound = new SharedLink(Number(BENCH_LINK_MB))

limitReceiving()
limitSending()
if (BENCH_LINK_FILE !== undefined)
  process.on('SIGUSR2', () => {
    const counts = { receivedBytes: inbound.bytes, sentBytes: outbound.bytes }
    writeFileSync(`${BENCH_LINK_FILE}.new`, JSON.stringify(counts))
    renameSync(`${BENCH_LINK_FILE}.new`, BENCH_LINK_FILE)
  })

/** Node stops reading a socket whose `push` returns false, and resumes when the stream asks for more. */
function limitReceiving(): void {
  const { push } = socketMethods
  /** Chunks in transit. Only the first is on the link, so that they arrive in order. Null is the end of the stream. */
  const queues = new WeakMap<Socket, (Buffer | null)[]>()
  const receive = (socket: Socket, queue: (Buffer | null)[]): boolean => {
    let wantsMore = false
    inbound.transfer(queue[0]?.length ?? 0, () => {
      wantsMore = push.call(socket, queue[0])
      queue.shift()
      if (queue.length > 0) wantsMore = receive(socket, queue)
    })
    return wantsMore
  }
  Socket.prototype.push = function (this: Socket, chunk: Buffer | null) {
    const queue = queues.get(this) ?? []
    queues.set(this, queue)
    return queue.push(chunk) === 1 && receive(this, queue)
  }
}

function limitSending(): void {
  const { _writev: writev } = socketMethods
  const send = (socket: Socket, chunks: Chunk[], done: Callback): void => {
    const bytes = chunks.reduce((sum, c) => sum + Buffer.byteLength(c.chunk, c.encoding), 0)
    if (!isLimited || bytes <= pieceBytes) {
      outbound.transfer(bytes, () => writev.call(socket, chunks, done))
      return
    }
    const [only] = chunks
    const whole =
      chunks.length === 1 && typeof only?.chunk === 'object'
        ? only.chunk
        : Buffer.concat(
            chunks.map(c =>
              typeof c.chunk === 'string' ? Buffer.from(c.chunk, c.encoding) : c.chunk,
            ),
          )
    const part = (from: number, to?: number): Chunk[] => [
      { chunk: whole.subarray(from, to), encoding: 'binary' },
    ]
    send(socket, part(0, pieceBytes), error =>
      error ? done(error) : send(socket, part(pieceBytes), done),
    )
  }
  Socket.prototype._write = function (this: Socket, chunk: Buffer | string, encoding, done) {
    send(this, [{ chunk, encoding }], done)
  }
  Socket.prototype._writev = function (this: Socket, chunks: Chunk[], done) {
    send(this, chunks, done)
  }
}
