// Tries a new TLS connection to each peer after this node's certificate or CA file has changed.
//
// Open connections outlive such a change, so nodes that no longer trust each other would find out only at a restart.
// A failure does not undo the change, because the peer's files may be about to change too.

import { get } from 'node:https'
import type { NodeId } from '../../../loglets/ports/net.ts'
import { tlsOptions } from '../../../wire/transport/peer-socket.ts'
import { type Finding, finding } from '../../core/host/health.ts'
import type { Certificate } from '../../core/security/certificate.ts'
import { handshakeMsMax } from './peer-limits.ts'
import type { PeerStatus } from './peer-net.ts'

const retryMs = 2000
/** TCP, TLS and the request take one round trip each. */
const probeTimeoutMs = 3 * handshakeMsMax

export class TlsProbe {
  private readonly certificate: Certificate
  private readonly peers: () => readonly PeerStatus[]
  private readonly signal: AbortSignal
  private failures: readonly { readonly node: NodeId; readonly reason: string }[] = []
  private timer: NodeJS.Timeout | undefined

  constructor(certificate: Certificate, peers: () => readonly PeerStatus[], signal: AbortSignal) {
    this.certificate = certificate
    this.peers = peers
    this.signal = signal
    certificate.onChange(() => this.schedule(0))
  }

  findings(): readonly Finding[] {
    return this.failures.map(({ node, reason }) =>
      finding(
        'PEER_TLS_FAILING',
        `list the CAs of both nodes in peerTlsCaFile, here and on ${node}, before either restarts: ` +
          `new TLS connections to ${node} fail with ${reason}`,
      ),
    )
  }

  private schedule(ms: number): void {
    clearTimeout(this.timer)
    this.timer = setTimeout(() => void this.probeAll(), ms).unref()
  }

  private async probeAll(): Promise<void> {
    const { timer, signal } = this
    if (signal.aborted) return
    // The links to the other peers are reconnecting, and report their own errors.
    const connected = this.peers().filter(peer => peer.hasOutgoing && peer.url.startsWith('wss:'))
    const results = await Promise.all(
      connected.map(async peer => ({ ...peer, error: await this.probe(peer) })),
    )
    if (timer !== this.timer) return
    this.failures = results.flatMap(({ node, error }) =>
      error === undefined || isUnreachable(error)
        ? []
        : [{ node, reason: error.code ?? error.message }],
    )
    if (results.some(({ error }) => error !== undefined)) this.schedule(retryMs)
  }

  /** In TLS 1.3, only a response shows that the server has accepted the client's certificate. */
  private probe({ node, url }: PeerStatus): Promise<NodeJS.ErrnoException | undefined> {
    const tls = tlsOptions({ context: this.certificate.context, name: node })
    const options = { ...tls, agent: false, signal: AbortSignal.timeout(probeTimeoutMs) }
    return new Promise(resolve => {
      get(url.replace('wss:', 'https:'), options, response => {
        response.destroy()
        resolve(undefined)
      }).on('error', resolve)
    })
  }
}

function isUnreachable(error: NodeJS.ErrnoException): boolean {
  const { code, syscall } = error
  return (
    error instanceof AggregateError ||
    code === 'ABORT_ERR' ||
    syscall === 'connect' ||
    syscall === 'getaddrinfo'
  )
}
