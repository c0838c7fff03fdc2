// Length-prefixed frames over TCP or TLS: a four-byte length, then the message. ZooKeeper and Kafka use them.

import { connect as connectTcp, isIP, type Socket } from 'node:net'
import { connect as connectTls } from 'node:tls'

/** PEM strings. Without `ca`, Node's default CAs are trusted. `cert` and `key` are for mutual TLS. */
export interface TlsFiles {
  readonly ca?: string
  readonly cert?: string
  readonly key?: string
}

export interface FrameEvents {
  opened(): void
  /** A view of what was received. */
  received(frame: Buffer): void
  /** A part of a large frame has arrived. */
  progressed?(): void
  /** The last event, emitted once, with the reason why the connection failed or closed. */
  ended(reason: string): void
}

export interface Frames {
  /** Frames sent in the same tick are written together. */
  send(frame: Uint8Array): void
  /** Drops the connection. No event follows but `ended`, which happens before this returns. */
  end(reason: string): void
}

/** `host`: `HOST:PORT`, IPv6 in brackets. The default limit is enough for a million names of znodes. */
export function openFrames(
  host: string,
  tls: TlsFiles | undefined,
  events: FrameEvents,
  responseBytesMax = 16 << 20,
): Frames {
  let hasEnded = false
  let isCorked = false
  const socket = open(host, tls)

  const end = (reason: string): void => {
    if (hasEnded) return
    hasEnded = true
    socket.destroy()
    events.ended(reason)
  }

  let parts: Buffer[] = []
  let size = 0
  let needed = 4
  const receive = (chunk: Buffer): void => {
    parts.push(chunk)
    size += chunk.length
    if (size < needed) {
      events.progressed?.()
      return
    }
    const bytes = parts.length === 1 ? chunk : Buffer.concat(parts)
    let at = 0
    needed = 4
    while (bytes.length - at >= 4) {
      const length = bytes.readUInt32BE(at)
      if (length > responseBytesMax) {
        end(`sent a malformed or oversized response of ${length} bytes`)
        return
      }
      if (at + 4 + length > bytes.length) {
        needed = 4 + length
        break
      }
      events.received(bytes.subarray(at + 4, at + 4 + length))
      if (hasEnded) return
      at += 4 + length
    }
    parts = at === bytes.length ? [] : [bytes.subarray(at)]
    size = bytes.length - at
  }

  socket.on(tls === undefined ? 'connect' : 'secureConnect', () => {
    if (!hasEnded) events.opened()
  })
  socket.on('data', (chunk: Buffer) => {
    if (!hasEnded) receive(chunk)
  })
  // If all addresses of a host name fail, the aggregate error has no message.
  socket.on('error', (error: NodeJS.ErrnoException) => end(error.message || String(error.code)))
  socket.on('close', () => end('closed the connection'))

  return {
    send: frame => {
      if (hasEnded) return
      if (!isCorked) {
        isCorked = true
        socket.cork()
        queueMicrotask(() => {
          isCorked = false
          socket.uncork()
        })
      }
      socket.write(frame)
    },
    end,
  }
}

function open(address: string, tls: TlsFiles | undefined): Socket {
  const colon = address.lastIndexOf(':')
  const host = address.slice(0, colon).replace(/^\[|\]$/g, '')
  const port = Number(address.slice(colon + 1))
  if (tls === undefined) return connectTcp({ host, port, noDelay: true })
  // Node does not send a server name (SNI) by default, and RFC 6066 forbids an IP address as one.
  const name = isIP(host) === 0 ? { servername: host } : {}
  return connectTls({ host, port, ...name, ...tls }).setNoDelay()
}
