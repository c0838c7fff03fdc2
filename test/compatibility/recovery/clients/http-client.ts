// An HTTP client that retries through an outage, on the next node. It keeps its connections open, so the responses of
// requests in flight can be dropped.

import {
  Agent,
  type IncomingHttpHeaders,
  type IncomingMessage,
  type RequestOptions,
  request,
} from 'node:http'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import type { ClientContext } from '../types.ts'

type Headers = Readonly<Record<string, string>>

export interface HttpResponse {
  readonly headers: IncomingHttpHeaders
  readonly body: string
}

export interface ServerEvent {
  readonly type: string
  readonly data: unknown
}

const backoffMs = 1500
const retriedStatuses = [429, 503, 504]
const networkErrors = ['ECONNRESET', 'ECONNREFUSED', 'EPIPE']

export class HttpClient {
  private readonly urls: readonly string[]
  private readonly agent = new Agent({ keepAlive: true })
  private isClosed = false

  constructor({ urls, defer }: ClientContext) {
    this.urls = urls
    defer(() => {
      this.isClosed = true
      this.agent.destroy()
    })
  }

  /** @throws the error in the body, with its `code` and `hint` */
  async request(
    method: string,
    path: string,
    headers: Headers = {},
    body = '',
  ): Promise<HttpResponse> {
    for (let attempt = 0; ; attempt++) {
      try {
        const response = await this.send(attempt, { method, path, headers }, body)
        return { headers: response.headers, body: await text(response) }
      } catch (error) {
        await this.backOff(error)
      }
    }
  }

  /** Server-sent events. Like `EventSource`, it reconnects with `Last-Event-ID`, and stops at an error status. */
  async *events(path: string): AsyncGenerator<ServerEvent> {
    const headers: Record<string, string> = { accept: 'text/event-stream' }
    for (let attempt = 0; ; attempt++) {
      try {
        let rest = ''
        for await (const chunk of await this.send(attempt, { path, headers })) {
          const blocks = (rest + String(chunk)).split('\n\n')
          rest = blocks.pop() ?? ''
          for (const block of blocks) {
            const field = (name: string): string | undefined =>
              new RegExp(`^${name}: (.*)$`, 'm').exec(block)?.[1]
            const [id, data] = [field('id'), field('data')]
            if (id !== undefined) headers['last-event-id'] = id
            if (data !== undefined)
              yield { type: field('event') ?? 'message', data: JSON.parse(data) }
          }
        }
        await sleep(backoffMs)
      } catch (error) {
        await this.backOff(error)
      }
    }
  }

  private async send(
    attempt: number,
    options: RequestOptions,
    body = '',
  ): Promise<IncomingMessage> {
    const { hostname, port } = new URL(this.urls[attempt % this.urls.length] as string)
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      request({ ...options, hostname, port, agent: this.agent }, resolve)
        .on('error', reject)
        .end(body)
    })
    const { statusCode: status = 0 } = response
    if (status < 400) return response
    const { error } = JSON.parse((await text(response)) || '{}') as { readonly error?: object }
    throw Object.assign(new Error(`status ${status}`), error, { status })
  }

  private async backOff(error: unknown): Promise<void> {
    const { code = '', status = 0 } = error as { readonly code?: string; readonly status?: number }
    const isTransient = networkErrors.includes(code) || retriedStatuses.includes(status)
    // A loss has the status 503, but a retry cannot fix it.
    if (this.isClosed || !isTransient || code === 'LOG_LOST') throw error
    await sleep(backoffMs)
  }
}
