// The browser's implementation of `#socket`, on the global WebSocket.

import { invalidRequest, LogloomError } from '../errors.ts'
import {
  closeReason,
  createWebSocket,
  type FrameSocket,
  type OpenSocketOptions,
  type ProbeHealth,
} from './socket.ts'

interface BrowserSocket {
  binaryType: string
  readonly bufferedAmount: number
  readonly readyState: number
  addEventListener(type: 'open' | 'error', listener: () => void): void
  addEventListener(type: 'message', listener: (event: { data: unknown }) => void): void
  addEventListener(type: 'close', listener: (event: { code: number; reason: string }) => void): void
  send(bytes: Uint8Array): void
  close(code?: number, reason?: string): void
}
const platform = globalThis as unknown as { WebSocket: new (url: string) => BrowserSocket }

/** Opens a connection. @throws CONNECTION_CLOSED, INVALID_REQUEST for a bad URL, or the signal's reason */
export function openSocket(url: string, options: OpenSocketOptions = {}): Promise<FrameSocket> {
  const { signal, timeoutMs = 10_000, ca } = options
  return new Promise((resolve, reject) => {
    signal?.throwIfAborted()
    if (ca !== undefined)
      throw invalidRequest(
        'a browser app cannot choose which certificates to trust: remove tls.ca',
        { field: 'tls.ca' },
      )
    const ws = createWebSocket(url, () => new platform.WebSocket(url))
    ws.binaryType = 'arraybuffer'
    const socket = new BrowserFrameSocket(ws)
    let isOpen = false
    const abort = (): void => ws.close()
    const timer = setTimeout(abort, timeoutMs)
    const settled = (): void => {
      clearTimeout(timer)
      signal?.removeEventListener('abort', abort)
    }
    signal?.addEventListener('abort', abort, { once: true })
    ws.addEventListener('open', () => {
      isOpen = true
      settled()
      resolve(socket)
    })
    ws.addEventListener('message', ({ data }) => {
      if (data instanceof ArrayBuffer) socket.deliver(() => socket.onMessage(new Uint8Array(data)))
    })
    const failUnlessOpen = (): void => {
      settled()
      if (!isOpen) reject(signal?.aborted ? (signal.reason as Error) : unreachable(url))
    }
    // Chromium fires no `close` event for a socket that the Content Security Policy blocks.
    ws.addEventListener('error', failUnlessOpen)
    ws.addEventListener('close', ({ code, reason }) => {
      failUnlessOpen()
      if (isOpen) socket.deliver(() => socket.onClose(code, reason))
    })
  })
}

/** Time to wait for a Content Security Policy violation event after a request fails. */
const violationMs = 30

/**
 * Requests `/health` from the broker at a WebSocket URL. With `readBody`, it inspects the response if the browser
 * allows that; otherwise it reports only whether the server is reachable.
 */
export const probeHealth: ProbeHealth | undefined = async (
  url,
  { signal, timeoutMs, readBody },
) => {
  const { fetch, location, document } = globalThis as unknown as BrowserGlobals
  const health = new URL(
    `${url
      .replace(/^ws/, 'http')
      .replace(/[?#].*$/, '')
      .replace(/\/$/, '')}/health`,
  )
  const isSameOrigin = health.origin === location?.origin
  const stop = new AbortController()
  const abort = (): void => stop.abort()
  const timer = setTimeout(abort, timeoutMs)
  signal.addEventListener('abort', abort)
  let isBlocked = false
  const onViolation = (): void => {
    isBlocked = true
  }
  document?.addEventListener('securitypolicyviolation', onViolation)
  try {
    const mode = readBody || isSameOrigin ? 'cors' : 'no-cors'
    // Browsers omit the Origin header from same-origin GETs. Behind a proxy that rewrites the host, the broker may
    // reject even the app's own origin.
    const method = readBody && isSameOrigin ? 'POST' : 'GET'
    const init = { method, mode, cache: 'no-store', credentials: 'omit', signal: stop.signal }
    const response = await fetch(health.href, init)
    // A proxy in front of a broker that is down.
    if (response.status === 502 || response.status === 504) return { isReachable: false }
    const rejection =
      readBody && response.status >= 400 ? parseRejection(await response.text()) : undefined
    return { isReachable: true, ...(rejection && { rejection }) }
  } catch {
    await new Promise(resolve => setTimeout(resolve, violationMs))
    return { isReachable: isBlocked || readBody ? undefined : false }
  } finally {
    clearTimeout(timer)
    signal.removeEventListener('abort', abort)
    document?.removeEventListener('securitypolicyviolation', onViolation)
  }
}

interface BrowserGlobals {
  readonly fetch: (
    url: string,
    init: object,
  ) => Promise<{ readonly status: number; text(): Promise<string> }>
  readonly location?: { readonly origin: string }
  readonly document?: {
    addEventListener(type: string, listener: () => void): void
    removeEventListener(type: string, listener: () => void): void
  }
}

function parseRejection(body: string): LogloomError | undefined {
  try {
    const { error } = JSON.parse(body) as { error?: { code?: unknown; message?: unknown } }
    if (error?.code !== 'FORBIDDEN_ORIGIN' && error?.code !== 'FORBIDDEN_HOST') return undefined
    return new LogloomError(error.code, String(error.message))
  } catch {
    return undefined
  }
}

/** Browsers do not expose why a connection failed. */
function unreachable(url: string): LogloomError {
  return new LogloomError(
    'CONNECTION_CLOSED',
    `cannot connect to ${url}`,
    {},
    { hint: 'start the broker, check the URL, or add this origin to allowedOrigins' },
  )
}

/** Queues events until the owner is ready, because some WebSocket implementations deliver several in one task. */
class BrowserFrameSocket implements FrameSocket {
  onClose: (code: number, reason: string) => void = () => {}
  readonly #ws: BrowserSocket
  #handler: (bytes: Uint8Array) => void = () => {}
  #queuedEvents: (() => void)[] | undefined = []

  constructor(ws: BrowserSocket) {
    this.#ws = ws
  }

  get onMessage(): (bytes: Uint8Array) => void {
    return this.#handler
  }

  set onMessage(handler: (bytes: Uint8Array) => void) {
    this.#handler = handler
    const queuedEvents = this.#queuedEvents ?? []
    this.#queuedEvents = undefined
    for (const event of queuedEvents) event()
  }

  deliver(event: () => void): void {
    if (this.#queuedEvents === undefined) event()
    else this.#queuedEvents.push(event)
  }

  get bufferedAmount(): number {
    return this.#ws.bufferedAmount
  }

  send(bytes: Uint8Array): void {
    if (this.#ws.readyState === 1) this.#ws.send(bytes)
  }

  close(code = 1000, reason = ''): void {
    // Browsers allow only 1000 and 3000 to 4999.
    this.#ws.close(code < 3000 ? 1000 : code, closeReason(reason))
  }
}
