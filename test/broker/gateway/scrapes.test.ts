// Concurrent, failing, stalled and disconnected scrapes, over real sockets. The test supplies the pages.

import { once } from 'node:events'
import { createServer, get, type IncomingMessage, type ServerResponse } from 'node:http'
import { type AddressInfo, connect } from 'node:net'
import { buffer, text } from 'node:stream/consumers'
import { expect, it, onTestFinished } from 'vitest'
import type { RenderMetrics } from '../../../broker/core/stats/metric-registry.ts'
import { Scrapes, unsentPagesMax } from '../../../broker/gateway/scrapes.ts'
import { nodeClock } from '../../../loglets/ports/node-clock.ts'
import { until } from '../../support/until.ts'

const contentType = 'text/plain'
/** More than the socket buffers of both sides hold. */
const largeBytes = 48 << 20
const chunk = new Uint8Array(1 << 16)
const chunks = Array.from({ length: largeBytes / chunk.length }, () => chunk)
const largePage: RenderMetrics = async () => ({ contentType, chunks })

async function listen(render: RenderMetrics, slowConsumerMs = 600_000) {
  const scrapes = new Scrapes(render, nodeClock, slowConsumerMs)
  const responses: ServerResponse[] = []
  const outcomes: Promise<unknown>[] = []
  const server = createServer((request, response) => {
    responses.push(response)
    outcomes.push(scrapes.serve(response, request.url).catch((error: unknown) => error))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => server.close().closeAllConnections())
  const { port } = server.address() as AddressInfo
  /** Resolves when the server has the request. Nothing reads the body yet. */
  const send = async (path = '/') => {
    const request = get({ host: '127.0.0.1', port, path, agent: false })
    const response = once(request, 'response').then(
      ([message]) => message as IncomingMessage,
      (error: Error) => error,
    )
    await once(server, 'request')
    const read = async (): Promise<Buffer> => {
      const message = await response
      if (message instanceof Error) throw message
      return buffer(message)
    }
    return { request, response, read }
  }
  return { port, send, responses, outcomes }
}

/** Each render lasts until the test finishes it. */
function manualRenders() {
  const started: { isCancelled: () => boolean; finish(body: string | Error): void }[] = []
  const render: RenderMetrics = async (names, isCancelled) => {
    const body = await new Promise<string | Error>(finish => started.push({ isCancelled, finish }))
    if (body instanceof Error) throw body
    return { contentType, chunks: [Buffer.from(`${names} ${body}`)] }
  }
  return { render, started, nth: (index: number) => until(() => started[index]) }
}

it('renders one page at a time, and later requests share the next page of their kind', async () => {
  const { render, started, nth } = manualRenders()
  const { send } = await listen(render)
  const scrapers = []
  for (const path of ['/a', '/a', '/b', '/a', '/b']) scrapers.push(await send(path))
  for (let i = 0; i < 3; i++) {
    const current = await nth(i)
    expect(started).toHaveLength(i + 1)
    current.finish(String(i))
  }
  const bodies = await Promise.all(scrapers.map(({ read }) => read()))
  expect(bodies.map(String)).toEqual(['/a 0', '/a 1', '/b 2', '/a 1', '/b 2'])
})

it('sends nothing of a page that fails, reports the error once, and serves the next page', async () => {
  const { render, nth } = manualRenders()
  const { send, outcomes } = await listen(render)
  await send()
  const failing = [await send(), await send()]
  const error = new Error('in mid-page')
  ;(await nth(0)).finish('')
  ;(await nth(1)).finish(error)
  for (const { response } of failing) expect(await response).toMatchObject({ code: 'ECONNRESET' })
  expect(await Promise.all(outcomes)).toEqual([undefined, error, undefined])
  const next = await send()
  ;(await nth(2)).finish('ok')
  expect(String(await next.read())).toBe('/ ok')
})

it('cancels a page only when all its scrapers have disconnected', async () => {
  const { render, nth } = manualRenders()
  const { send, responses } = await listen(render)
  await send()
  const [first, second] = [await send(), await send()]
  ;(await nth(0)).finish('')
  const { isCancelled } = await nth(1)
  first.request.destroy()
  await until(() => responses[1]?.destroyed)
  expect(isCancelled()).toBe(false)
  second.request.destroy()
  await until(isCancelled)
})

it('disconnects a stalled scraper, whose client reports the truncation', async () => {
  const { send, outcomes } = await listen(largePage, 10)
  const stalled = await send()
  expect(await outcomes[0]).toBeUndefined()
  await expect(stalled.read()).rejects.toMatchObject({ code: 'ECONNRESET' })
})

it('serves a scraper while others stall, and keeps a bounded number of their pages', async () => {
  const { send, responses, outcomes } = await listen(largePage)
  const stalled = []
  for (let i = 0; i < unsentPagesMax; i++) stalled.push(await send())
  expect((await (await send()).read()).length).toBe(largeBytes)
  await expect(stalled[0]?.read()).rejects.toMatchObject({ code: 'ECONNRESET' })
  expect(responses.slice(1, unsentPagesMax).some(({ destroyed }) => destroyed)).toBe(false)
  for (const { request } of stalled) request.destroy()
  expect(new Set(await Promise.all(outcomes))).toEqual(new Set([undefined]))
})

it('sends the length to an HTTP/1.0 client', async () => {
  const { port } = await listen(async () => ({ contentType, chunks: [Buffer.from('a 1\n')] }))
  const socket = connect(port, '127.0.0.1')
  socket.write('GET / HTTP/1.0\r\n\r\n')
  expect(await text(socket)).toMatch(/\r\ncontent-length: 4\r\n.*\r\na 1\n$/s)
})
