// The HTTP or HTTPS server of the main port, and its timeouts.

import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import { createServer as createTlsServer } from 'node:https'
import type { Certificate } from '../core/security/certificate.ts'
import { withTls } from './listen-on.ts'
import type { SocketProtocol } from './protocol-detection.ts'

/** Timeout from accept to the last header. It also applies to sockets that never send anything. */
export const headersTimeoutMsMax = 4000
/**
 * Idle timeout of an HTTP connection. A load balancer responds with 502 if the broker closes a connection just as it is
 * reused, and Google's reuses one for 600 s. The connection limiter closes idle connections earlier to admit new ones.
 */
const keepAliveMsMax = 620_000
/** TCP keepalive detects dead clients, and keeps a NAT from dropping an idle connection. */
const tcpKeepAliveMs = 60_000
const httpCheckMs = 500

/** Creates the server. With a certificate it accepts only TLS. */
export function createHttpServer(
  certificate: Certificate | undefined,
  protocols: readonly SocketProtocol[],
  handle: (request: IncomingMessage, response: ServerResponse) => void,
): Server {
  const options = {
    // Other offers, such as the `h2c` of Java's HttpClient, are served over HTTP/1.1 (RFC 9110, 7.8).
    shouldUpgradeCallback: ({ headers }: IncomingMessage) =>
      /\bwebsocket\b/i.test(headers.upgrade ?? ''),
    headersTimeout: headersTimeoutMsMax,
    // http/request.ts applies its own timeout to the bodies that it reads. Other requests never wait for a body.
    requestTimeout: 0,
    keepAliveTimeout: keepAliveMsMax,
    keepAlive: true,
    keepAliveInitialDelay: tcpKeepAliveMs,
    connectionsCheckingInterval: httpCheckMs,
  }
  if (certificate === undefined) return createServer(options, handle)
  // The handshake fails if a client offers only other ids.
  const ALPNProtocols = ['http/1.1', ...protocols.flatMap(({ alpn }) => alpn ?? [])]
  return withTls(certificate, tls => createTlsServer({ ...options, ...tls, ALPNProtocols }, handle))
}
