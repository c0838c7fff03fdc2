// A message-oriented binary socket. Node and browsers implement it in `#socket`, the broker in server.ts.
//
// Guarantees: messages arrive whole and in order, and `onClose` is called once, after the last message.

import { LogloomError } from '../errors.ts'

export interface FrameSocket {
  /** Queues a message; ignored once the socket is closing. Do not change the bytes until they have been sent. */
  send(bytes: Uint8Array): void
  /** Like `send`, for a message given as chunks that need not be concatenated. Not available in browsers. */
  readonly sendChunks?: ((chunks: readonly Uint8Array[]) => void) | undefined
  /** Bytes that `send` has accepted but not sent yet. */
  readonly bufferedAmount: number
  /** Bytes received so far, including those of an incomplete message. Not available in browsers. */
  readonly bytesRead?: number | undefined
  /** The reason is shortened to fit a close frame. Browsers send 1000 instead of codes below 3000. */
  close(code?: number, reason?: string): void
  /** Set `onClose` first, then `onMessage`. Messages are delivered from then on; earlier ones are not lost. */
  onMessage: (bytes: Uint8Array) => void
  onClose: (code: number, reason: string) => void
}

export interface OpenSocketOptions {
  readonly signal?: AbortSignal
  /** Connect timeout; default 10,000. */
  readonly timeoutMs?: number
  /** Largest message accepted from the broker; default 64 MiB. */
  readonly frameBytesMax?: number
  /** PEM certificates of the CA to trust instead of the system's CAs. Not available in browsers. */
  readonly ca?: string | readonly string[] | undefined
}

/** The result of requesting `/health`, which a browser client uses to find out why it could not connect. */
export interface HealthProbeResult {
  /** Undefined if the browser blocked the request. */
  readonly isReachable: boolean | undefined
  /** Why the broker rejects this origin or host. */
  readonly rejection?: LogloomError
}

export type ProbeHealth = (
  url: string,
  options: { readonly signal: AbortSignal; readonly timeoutMs: number; readonly readBody: boolean },
) => Promise<HealthProbeResult>

const reasonBytesMax = 123

/** Shortens `reason` to what a close frame can hold: 123 bytes of UTF-8, without splitting a character. */
export function closeReason(reason: string): string {
  const { read } = new TextEncoder().encodeInto(reason, new Uint8Array(reasonBytesMax))
  return reason.slice(0, read)
}

/** Calls a WebSocket constructor. @throws INVALID_REQUEST if it rejects the URL */
export function createWebSocket<T>(url: string, create: () => T): T {
  try {
    return create()
  } catch (cause) {
    const message = `not a WebSocket URL: ${url}: ${(cause as Error).message}`
    const hint = 'use ws://HOST:PORT'
    throw new LogloomError('INVALID_REQUEST', message, { field: 'url' }, { cause, hint })
  }
}
