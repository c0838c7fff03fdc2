// A client in a worker thread that sends pre-encoded requests and does not decode large replies, so that timings in the
// main thread measure only the broker.

import { createRequire } from 'node:module'
import { Worker } from 'node:worker_threads'
import { type Frame, pack, unpack } from '../../support/broker/gateway/raw-client.ts'

const code = `
const { parentPort, workerData } = require('node:worker_threads')
const { WebSocket } = require(workerData.ws)
const socket = new WebSocket(workerData.url, { perMessageDeflate: false, maxPayload: 0 })
socket.on('open', () => parentPort.postMessage('open'))
socket.on('close', (code, reason) => parentPort.postMessage('closed with ' + code + ' ' + reason))
socket.on('error', () => {})
socket.on('message', data => {
  // A reply begins with its id, behind the head of the map; pushes do not.
  const at = data[0] === 0xde ? 3 : 1
  if (data.toString('latin1', at, at + 3) !== '\\xa2id') return
  const head = Uint8Array.from(data.subarray(0, 4096))
  parentPort.postMessage({ bytes: data.length, head: data.length > 4096 ? undefined : head })
})
parentPort.on('message', bytes => socket.send(bytes))
`

export interface Reply {
  readonly bytes: number
  /** The decoded reply, if it is short. */
  readonly frame: Frame | undefined
}

export class ThreadClient {
  private readonly worker: Worker
  private nextId = 1
  /** Says how the connection was closed. */
  private closed: string | undefined
  private waiting: ((message: unknown) => void) | undefined

  private constructor(worker: Worker) {
    this.worker = worker
    worker.on('message', message => {
      if (typeof message === 'string' && message !== 'open') this.closed = message
      this.waiting?.(message)
    })
  }

  static async connect(url: string): Promise<ThreadClient> {
    const ws = createRequire(import.meta.url).resolve('ws')
    const worker = new Worker(code, { eval: true, workerData: { ws, url } })
    const client = new ThreadClient(worker)
    await client.next()
    await client.call({ op: 'hello', protocol: 1, client: 'turns' })()
    return client
  }

  /** Encodes a request now. The returned function sends it and resolves with the reply. */
  call(fields: Frame): () => Promise<Reply> {
    const bytes = pack({ ...fields, id: this.nextId++ })
    return async () => {
      const answer = this.next()
      this.worker.postMessage(bytes, [])
      const message = (await answer) as { bytes: number; head?: Uint8Array } | string
      if (typeof message === 'string') throw new Error(`${String(fields['op'])}: ${message}`)
      const { bytes: length, head } = message
      return { bytes: length, frame: head === undefined ? undefined : unpack(head) }
    }
  }

  async close(): Promise<void> {
    await this.worker.terminate()
  }

  private next(): Promise<unknown> {
    if (this.closed !== undefined) return Promise.resolve(this.closed)
    return new Promise(resolve => {
      this.waiting = resolve
    })
  }
}
