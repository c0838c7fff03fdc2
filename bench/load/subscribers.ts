// Minimal WebSocket subscribers. They use no client library, so that thousands fit into one process and the server is
// the bottleneck.

import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { WebSocket } from 'ws'
import { type Frame, packFrame, unpackFrame } from '../../wire/index.ts'
import { Counter } from './counter.ts'
import type { Subscribers } from './load.ts'
import { eventBytesMin, eventMarker } from './records.ts'
import { socketOptions } from './socket-options.ts'

export interface Received {
  /** The total of all subscribers that count events. */
  readonly events: Counter
  /** The bytes that the other subscribers have received. */
  bytes: number
}

/** Concurrent connection attempts. */
const connectsMax = 100
const rateLimitRetryMs = 100
const eventCreditBytes = 32 << 20

/** Resolves once all are subscribed. They stay connected until the process ends. */
export async function subscribe(options: Subscribers): Promise<Received> {
  const { protocol, urls, topic, count, partitions = 1, countsEvents } = options
  const received: Received = { events: new Counter(), bytes: 0 }
  const countEvents = (data: Buffer): void => {
    let at = data.indexOf(eventMarker)
    for (; at >= 0; at = data.indexOf(eventMarker, at + eventBytesMin)) received.events.add()
  }
  const countBytes = (data: Buffer): void => {
    received.bytes += data.length
  }
  // Less credit for many subscribers bounds this process's memory. Events are sent in small steps, and need no bound.
  const credit = countsEvents
    ? eventCreditBytes
    : Math.max(65_536, Math.min(4 << 20, Math.floor((256 << 20) / count)))
  const measurePush = (data: Buffer): number => {
    if (countsEvents) {
      countEvents(data)
      // The header's bytes are returned as credit too, which saves decoding it.
      return data.length
    }
    const { op, bytes } = unpackOrThrow(data)
    if (op !== 'deliver') return 0
    received.bytes += bytes as number
    return bytes as number
  }
  const subscribeOne = async (partition: number): Promise<void> => {
    const url = urls[partition % urls.length] as string
    const onData = countsEvents ? countEvents : countBytes
    const socket = await (protocol === 'logloom'
      ? openLogloomSocket(url, { topic, partition, credit }, measurePush)
      : openNatsSocket(url, `SUB ${topic} 1\r\n`, onData))
    if (!countsEvents) return
    socket.once('close', code => {
      // The load would wait for its deliveries forever.
      throw new Error(`${url} closed a subscriber's connection with code ${code}`)
    })
  }
  for (let first = 0; first < count; first += connectsMax) {
    const length = Math.min(connectsMax, count - first)
    await Promise.all(Array.from({ length }, (_, i) => subscribeOne((first + i) % partitions)))
  }
  return received
}

/** Resolves once the server has processed `commands`. Responds to its pings. */
export async function openNatsSocket(
  url: string,
  commands: string,
  onData: (data: Buffer) => void,
): Promise<WebSocket> {
  let onPong: (() => void) | undefined
  const socket = await openSocket(url, data => {
    if (data.includes('PING\r\n')) socket.send('PONG\r\n')
    if (onPong !== undefined && data.includes('PONG\r\n')) onPong()
    onData(data)
  })
  await new Promise<void>(resolve => {
    onPong = resolve
    socket.send(`CONNECT {"verbose":false}\r\n${commands}PING\r\n`)
  })
  onPong = undefined
  return socket
}

/** @param measurePush handles a message after the subscription has started, and gives the credit that it used */
async function openLogloomSocket(
  url: string,
  request: Frame & { readonly credit: number },
  measurePush: (data: Buffer) => number,
): Promise<WebSocket> {
  let onSubscribed: (() => void) | undefined
  let sub: unknown
  let usedBytes = 0
  const socket = await openSocket(url, data => {
    if (sub === undefined) {
      const response = unpackOrThrow(data)
      if (response.id !== 2) return
      sub = response.sub
      onSubscribed?.()
      return
    }
    usedBytes += measurePush(data)
    if (usedBytes < request.credit / 4) return
    socket.send(packFrame({ op: 'credit', sub, bytes: usedBytes }))
    usedBytes = 0
  })
  await new Promise<void>(resolve => {
    onSubscribed = resolve
    socket.send(packFrame({ op: 'hello', id: 1, protocol: 1, client: 'bench' }))
    socket.send(packFrame({ op: 'subscribe', id: 2, from: 'end', ...request }))
  })
  return socket
}

/** Retries while the server limits the rate of handshakes. The scenario's timeout bounds that. */
async function openSocket(url: string, onMessage: (data: Buffer) => void): Promise<WebSocket> {
  for (; ; await sleep(rateLimitRetryMs)) {
    const socket = new WebSocket(url, socketOptions).on('message', onMessage)
    let status: number | undefined
    socket.once('unexpected-response', (_request, response) => {
      status = response.statusCode
      socket.terminate()
    })
    try {
      await once(socket, 'open')
      return socket
    } catch (cause) {
      if (status === undefined) throw cause
      if (status !== 503) throw new Error(`${url} responded with ${status}`, { cause })
    }
  }
}

function unpackOrThrow(data: Buffer): ReturnType<typeof unpackFrame> {
  const frame = unpackFrame(data)
  if (frame.error !== undefined) throw new Error(JSON.stringify(frame.error))
  return frame
}
