// A minimal ZooKeeper session for generating load. It sends encoded requests and reads only the headers of the
// responses, so that the client takes little of the CPU time that it shares with the servers.
//
//   request    length, xid, type, body
//   response   length, xid, zxid, error, body

import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { reservedXids } from '../../loglets/zookeeper/messages.ts'
import { JuteWriter } from '../../wire/zookeeper/jute.ts'

const sessionTimeoutMs = 40_000
const pingIntervalMs = 5000
const ping = new JuteWriter(8).int(reservedXids.ping).int(11).frame()
/** Shared by all sessions, since each read is parsed before the next. */
const readBuffer = Buffer.allocUnsafe(256 * 1024)

/**
 * Returns the next request, or undefined after the last. Its xid is filled in, and it is copied before the next call.
 */
export type RequestSource = () => Buffer | undefined

/** An error response or a closed connection throws from the socket's callback, which ends the process. */
export class LoadSession {
  readonly #socket: Socket
  #partial: Buffer | undefined
  #isEstablished = false
  #sent = 0
  #received = 0
  #onResponses = (): void => {}

  private constructor(port: number) {
    const callback = (bytes: number): boolean => {
      this.#parse(readBuffer.subarray(0, bytes))
      return true
    }
    const onread = { buffer: readBuffer, callback }
    this.#socket = connect({ host: '127.0.0.1', port, noDelay: true, onread })
  }

  /** @throws if the server closes the connection instead of creating a session */
  static async open(port: number): Promise<LoadSession> {
    const session = new LoadSession(port)
    const socket = session.#socket
    const request = new JuteWriter(48).int(0).long(0n).int(sessionTimeoutMs).long(0n)
    socket.write(request.buffer(Buffer.alloc(16)).bool(false).frame())
    const closed = once(socket, 'close').then(() => {
      throw new Error(`the server on port ${port} closed the connection`)
    })
    await Promise.race([closed, new Promise<void>(resolve => (session.#onResponses = resolve))])
    socket.on('close', () => {
      throw new Error(`the server on port ${port} closed the connection`)
    })
    setInterval(() => socket.write(ping), pingIntervalMs)
    return session
  }

  /** Keeps up to `depth` requests outstanding until `source` is exhausted. @returns the number of responses */
  run(source: RequestSource, depth: number): Promise<number> {
    const before = this.#received
    return new Promise(resolve => {
      this.#onResponses = () => {
        this.#send(source, depth - (this.#sent - this.#received))
        if (this.#sent === this.#received) resolve(this.#received - before)
      }
      this.#onResponses()
    })
  }

  /** Sends up to `count` requests in one write. */
  #send(source: RequestSource, count: number): void {
    const requests: Buffer[] = []
    while (requests.length < count) {
      const template = source()
      if (template === undefined) break
      const request = Buffer.from(template)
      request.writeInt32BE(++this.#sent, 4)
      requests.push(request)
    }
    if (requests.length > 0)
      this.#socket.write(requests.length === 1 ? (requests[0] as Buffer) : Buffer.concat(requests))
  }

  #parse(chunk: Buffer): void {
    const bytes = this.#partial === undefined ? chunk : Buffer.concat([this.#partial, chunk])
    let hasProgress = false
    let at = 0
    while (at + 4 <= bytes.length) {
      const end = at + 4 + bytes.readInt32BE(at)
      if (end > bytes.length) break
      if (this.#accept(bytes, at)) hasProgress = true
      at = end
    }
    this.#partial = at === bytes.length ? undefined : Buffer.from(bytes.subarray(at))
    if (hasProgress) this.#onResponses()
  }

  /** Checks the response at this offset. @returns false for the response to a ping */
  #accept(bytes: Buffer, at: number): boolean {
    if (!this.#isEstablished) return (this.#isEstablished = true)
    const xid = bytes.readInt32BE(at + 4)
    if (xid === reservedXids.ping) return false
    if (xid !== ++this.#received) throw new Error(`expected xid ${this.#received}, got ${xid}`)
    const code = bytes.readInt32BE(at + 16)
    if (code !== 0) throw new Error(`request ${xid} failed with ZooKeeper error code ${code}`)
    return true
  }
}
