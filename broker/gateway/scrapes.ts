// Serves metrics pages, with bounded CPU and memory however many scrapers there are.
//
// One page is rendered at a time. The requests that arrive meanwhile share the next one, so no response has values
// from before its request. A page is complete before its first byte is sent: an error cannot truncate it, and a slow
// scraper does not delay the others.

import type { ServerResponse } from 'node:http'
import type { Clock } from '../../loglets/ports/ports.ts'
import { runAfter } from '../../loglets/ports/timers.ts'
import { SerialQueue } from '../../wire/async/serial-queue.ts'
import { nextSlice } from '../../wire/async/time-slice.ts'
import type { MetricsPage, RenderMetrics } from '../core/stats/metric-registry.ts'
import { writeHead } from './http/request.ts'

/** Pages that are being sent. One more disconnects the scrapers of the oldest. */
export const unsentPagesMax = 8
/** What a scraper is sent in one iteration of the event loop. With TLS, the main thread encrypts it. */
const sliceBytesMax = 512 << 10

export class Scrapes {
  private readonly render: RenderMetrics
  private readonly clock: Clock
  private readonly slowConsumerMs: number
  private readonly renders = new SerialQueue()
  /** The responses whose page has not been started, by `names`. */
  private readonly waiting = new Map<string | undefined, ServerResponse[]>()
  /** The responses of each page that is being sent, oldest first. */
  private readonly sending = new Set<readonly ServerResponse[]>()

  constructor(render: RenderMetrics, clock: Clock, slowConsumerMs: number) {
    this.render = render
    this.clock = clock
    this.slowConsumerMs = slowConsumerMs
  }

  /** If a page fails, its scrapers are disconnected. @throws that error, for the first of them */
  async serve(response: ServerResponse, names: string | undefined): Promise<void> {
    const responses = this.waiting.get(names) ?? []
    responses.push(response)
    if (responses.length > 1) return
    this.waiting.set(names, responses)
    try {
      const page = await this.renders.run(() => {
        this.waiting.delete(names)
        return this.render(names, () => responses.every(isDisconnected))
      })
      if (page === undefined) return
      this.sending.add(responses)
      for (const oldest of this.sending) {
        if (this.sending.size <= unsentPagesMax) break
        this.sending.delete(oldest)
        oldest.forEach(abort)
      }
      await Promise.all(responses.map(each => this.send(each, page)))
    } catch (error) {
      responses.forEach(abort)
      throw error
    } finally {
      this.sending.delete(responses)
    }
  }

  private async send(response: ServerResponse, page: MetricsPage): Promise<void> {
    const { chunks, contentType } = page
    // HTTP/1.0 has no final chunk by which a client could detect a truncated page.
    if (response.req.httpVersion === '1.0') {
      const length = chunks.reduce((sum, chunk) => sum + chunk.length, 0)
      response.setHeader('content-length', length)
    }
    writeHead(response, 200, contentType)
    let sliceBytes = 0
    for (const chunk of chunks) {
      if (isDisconnected(response)) return
      const hasCapacity = response.write(chunk)
      sliceBytes += chunk.length
      if (sliceBytes < sliceBytesMax) continue
      sliceBytes = 0
      if (!hasCapacity) await this.drained(response)
      await nextSlice()
    }
    response.end()
  }

  /** Also resolves if the connection closes, which it does after `slowConsumerMs`. */
  private drained(response: ServerResponse): Promise<void> {
    const { socket } = response.req
    return new Promise(resolve => {
      const cancel = runAfter(this.clock, this.slowConsumerMs, () => abort(response))
      const done = (): void => {
        cancel()
        response.off('drain', done)
        socket.off('close', done)
        resolve()
      }
      response.on('drain', done)
      socket.on('close', done)
    })
  }
}

/** Uses the request's socket, because a pipelined response has none until the earlier ones are sent. */
function isDisconnected(response: ServerResponse): boolean {
  return response.req.socket.destroyed
}

/** The connection of a finished response may be serving another request. */
function abort(response: ServerResponse): void {
  if (!response.writableEnded) response.req.socket.destroy()
}
