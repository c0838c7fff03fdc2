// Idle and slow connections must be closed while legitimate clients keep connecting.
//
//   silent      a TCP connection without data              half-open    thousands of silent connections
//   slowloris   HTTP headers, a line at a time             mute         an upgrade without a hello
//   fragment    a hello that never ends

import { once } from 'node:events'
import { get, type IncomingMessage } from 'node:http'
import { type Socket, connect as tcpConnect } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { WebSocket } from 'ws'
import { startBrokerProcess } from '../../support/broker-process.ts'
import { latencyOf, openChannel } from '../../support/measure.ts'
import { valueOf } from '../../support/metrics-page.ts'
import { withDirectory } from '../../support/temp-directory.ts'
import { memoryOf } from '../acceptance/bounded.ts'
import { type Suite, suiteMain } from './suite.ts'

/** The required limit, including slack for timers and a busy machine. */
const cutMsMax = 5000
const graceMs = { short: 15_000, long: 1000 }

/** Sends a request line, then one header at a time. */
const slowly = (socket: Socket): void => {
  socket.write(socket.bytesWritten === 0 ? 'GET / HTTP/1.1\r\n' : 'x-h: y\r\n')
}

/** When a socket was opened, and how long it lived. */
interface SocketLifetime {
  readonly kind: string
  readonly opened: number
  readonly ms: Promise<number>
  destroy(): void
}

function tcp(kind: string, port: number, drip?: (socket: Socket) => void): SocketLifetime {
  let opened = performance.now()
  const socket = tcpConnect(port, '127.0.0.1', () => {
    opened = performance.now()
  })
  socket.on('error', () => {})
  socket.resume()
  const timer = setInterval(() => drip?.(socket), 400)
  if (drip === undefined) clearInterval(timer)
  const ms = new Promise<number>(resolve =>
    socket.on('close', () => {
      clearInterval(timer)
      resolve(performance.now() - opened)
    }),
  )
  return { kind, opened, ms, destroy: () => socket.destroy() }
}

function upgraded(kind: string, url: string, first?: (socket: WebSocket) => void): SocketLifetime {
  const opened = performance.now()
  const socket = new WebSocket(url, { perMessageDeflate: false })
  socket.on('error', () => {})
  socket.on('open', () => first?.(socket))
  const ms = new Promise<number>(resolve =>
    socket.on('close', () => resolve(performance.now() - opened)),
  )
  return { kind, opened, ms, destroy: () => socket.terminate() }
}

/** Uses a new connection. At `strangersMax`, the broker closes an idle one, possibly just as it is reused. */
async function scrape(port: number): Promise<string> {
  const request = get(`http://127.0.0.1:${port}/metrics`, { agent: false })
  const [response] = (await once(request, 'response')) as [IncomingMessage]
  return text(response)
}

export const run: Suite = ({ form }) =>
  withDirectory(async directory => {
    const begun = performance.now()
    const each = form === 'short' ? 20 : 200
    const halfOpen = form === 'short' ? 3000 : 10_000
    const broker = await startBrokerProcess({ data: join(directory, 'data') })
    const port = Number(new URL(broker.url.replace('ws', 'http')).port)
    const before = await memoryOf(broker.pid)
    /** A legitimate client: connects, completes the handshake, sends a request and disconnects. */
    const connecting = async (over: AbortSignal): Promise<number[]> => {
      const took: number[] = []
      while (!over.aborted) {
        const from = performance.now()
        const channel = await openChannel(broker.url)
        await channel.request('ping')
        took.push(performance.now() - from)
        channel.close()
        await sleep(20)
      }
      return took
    }
    const limit = cutMsMax + graceMs[form]
    const lived: { readonly kind: string; readonly ms: number }[] = []
    const untilCut = async (lives: readonly SocketLifetime[]): Promise<void> => {
      const waits = lives.map(async ({ kind, opened, ms }) => {
        const leftMs = Math.max(0, opened + 2 * limit - performance.now())
        return { kind, ms: await Promise.race([ms, sleep(leftMs).then(() => 2 * limit)]) }
      })
      lived.push(...(await Promise.all(waits)))
      for (const life of lives) life.destroy()
    }
    const usual = latencyOf(await connecting(AbortSignal.timeout(2000)))
    const over = new AbortController()
    const legit = connecting(over.signal)
    // Few enough that none is evicted for another.
    await untilCut(
      Array.from({ length: each }, () => [
        tcp('silent', port),
        tcp('slowloris', port, slowly),
        upgraded('mute', broker.url),
        upgraded('fragment', broker.url, socket => socket.send(Buffer.alloc(10), { fin: false })),
      ]).flat(),
    )
    const flood: SocketLifetime[] = []
    let most = 0
    for (let i = 0; i < halfOpen; i++) {
      flood.push(tcp('half-open', port))
      if (i % 250 > 0) continue
      most = Math.max(most, valueOf(await scrape(port), 'logloom_ws_strangers'))
    }
    const during = await memoryOf(broker.pid)
    await untilCut(flood)
    over.abort()
    const attacked = latencyOf(await legit)
    const page = await scrape(port)
    const exit = await broker.kill('SIGTERM')
    const longest = (kind: string): number =>
      Math.round(Math.max(...lived.filter(life => life.kind === kind).map(({ ms }) => ms)))
    const late = lived.filter(({ ms }) => ms > limit)
    const counts = {
      attempted: lived.length,
      slow: 4 * each,
      halfOpen,
      cutInTime: lived.length - late.length,
      cutLate: late.length,
      madeRoom: valueOf(page, 'logloom_ws_rejected_total{reason="STRANGER_LIMIT"}'),
      strangersMost: most,
      legitConnects: attacked.requests,
    }
    const figures = {
      unresponsiveMs: longest('silent'),
      slowlorisMs: longest('slowloris'),
      muteMs: longest('mute'),
      fragmentMs: longest('fragment'),
      halfOpenMs: longest('half-open'),
      legitP99UsualMs: usual.p99Ms,
      legitP99Ms: attacked.p99Ms,
      legitMaxMs: attacked.maxMs,
      rssGrowthMiB: Math.round(during.rssMb - before.rssMb),
    }
    const wrong = [
      late.length > 0 && `${late.length} sockets lived longer than ${limit} ms`,
      attacked.requests === 0 && 'no client could connect',
      form === 'long' && attacked.p99Ms > 1000 && `connecting took ${attacked.p99Ms} ms at p99`,
      exit !== 0 && `exit code ${exit}`,
    ].filter(Boolean)
    return {
      name: 'idle-sockets',
      command: `node dist/test/chaos/reliability/idle-sockets.js${form === 'short' ? ' --short' : ''}`,
      seconds: Math.round((performance.now() - begun) / 1000),
      counts,
      figures,
      passed: wrong.length === 0,
      ...(wrong.length === 0 ? {} : { notes: wrong.join('; ') }),
    }
  })

await suiteMain(import.meta.url, run)
