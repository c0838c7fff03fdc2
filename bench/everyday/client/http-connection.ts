// A minimal HTTP/1.1 client for JSON in ASCII. With `fetch`, the client would limit the rate of both sides.

import { connect, type Socket } from 'node:net'
import { host } from './operation.ts'

const lastChunk = '\r\n0\r\n\r\n'

/** One request at a time. An error response, or a lost connection, rejects the request. */
export class HttpConnection {
  readonly #port: number
  readonly #socket: Socket
  #pending: PromiseWithResolvers<unknown> | undefined
  #head: string | undefined
  #text = ''
  /** Undefined for a chunked body. */
  #bodyLength: number | undefined

  constructor(port: number) {
    this.#port = port
    this.#socket = connect({ host, port, noDelay: true }).setEncoding('latin1')
    this.#socket.on('data', (chunk: string) => this.#receive(chunk))
    this.#socket.on('close', () => this.#pending?.reject(new Error('the connection has closed')))
  }

  /** @param headers further lines, each with its CRLF */
  request<T>(method: string, path: string, body = '', headers = ''): Promise<T> {
    this.#pending = Promise.withResolvers()
    const start = `${method} ${path} HTTP/1.1\r\nhost: ${host}:${this.#port}\r\n${headers}`
    this.#socket.write(
      `${start}content-type: application/json\r\ncontent-length: ${body.length}\r\n\r\n${body}`,
    )
    return this.#pending.promise as Promise<T>
  }

  close(): void {
    this.#socket.destroy()
  }

  #receive(chunk: string): void {
    this.#text += chunk
    if (this.#head === undefined) {
      const end = this.#text.indexOf('\r\n\r\n')
      if (end < 0) return
      this.#head = this.#text.slice(0, end)
      this.#text = this.#text.slice(end + 4)
      const length = /content-length: (\d+)/i.exec(this.#head)?.[1]
      this.#bodyLength = length === undefined ? undefined : Number(length)
    }
    const [head, text, length] = [this.#head, this.#text, this.#bodyLength]
    if (length === undefined ? !text.endsWith(lastChunk) : text.length < length) return
    this.#head = undefined
    this.#text = ''
    const body = length === undefined ? joinChunks(text) : text
    if (head.startsWith('HTTP/1.1 20')) this.#pending?.resolve(JSON.parse(body))
    else this.#pending?.reject(new Error(`${head.split('\r\n')[0]}: ${body}`))
  }
}

/** Every second line is a size, because minified JSON has no CRLF of its own. */
function joinChunks(text: string): string {
  return text
    .split('\r\n')
    .filter((_, i) => i % 2 === 1)
    .join('')
}
