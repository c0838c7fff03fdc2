// The consecutive failed attempts to connect to one node: what they mean, and which of them are logged.

import type { NodeId } from '../../../loglets/ports/net.ts'
import { LogloomError } from '../../../wire/errors.ts'
import type { PeerNetOptions } from './peer-net-options.ts'
import { isCertificateError } from './tls-errors.ts'

type Options = Pick<PeerNetOptions, 'clock' | 'logger' | 'certificate' | 'isRegistered'>

/** An unreachable node is logged after this time; a rejection is logged immediately. */
const quietMs = 2000

export class DialFailures {
  /** Why one of the two nodes rejected the other in the last attempt. */
  rejection: LogloomError | undefined
  private readonly node: NodeId
  private readonly url: string
  private readonly options: Options
  private since: number | undefined
  private lastLogged: string | undefined

  constructor(node: NodeId, url: string, options: Options) {
    this.node = node
    this.url = url
    this.options = options
  }

  /** Whether the attempts have failed for a while, the last one because the node does not know this one. */
  get isUnknown(): boolean {
    return this.rejection?.code === 'PEER_UNKNOWN' && this.isPersistent
  }

  add(error: Error): void {
    const { node, url, options } = this
    this.since ??= options.clock.now()
    this.rejection = rejectionIn(error, node)
    const { code } = this.rejection ?? {}
    // Nodes that start together take a moment to find each other, which is not worth a log line.
    const isRoutine = code === undefined || isDiscoveryLag(code, options)
    if ((isRoutine && !this.isPersistent) || this.lastLogged === error.message) return
    this.lastLogged = error.message
    const fault = options.certificate?.fault()
    const hint = this.rejection?.hint ?? (fault && `replace the certificate: ${fault}`)
    options.logger.warn({ node, url, code, error: error.message, hint }, 'cannot reach a node')
  }

  clear(): void {
    this.rejection = undefined
    this.since = undefined
    this.lastLogged = undefined
  }

  private get isPersistent(): boolean {
    return this.since !== undefined && this.options.clock.now() - this.since >= quietMs
  }
}

/** Whether a rejection only means that one side has not read the latest registrations yet. */
export function isDiscoveryLag(code: string, { isRegistered }: Options): boolean {
  return code === 'PEER_UNKNOWN' && isRegistered !== undefined
}

/** A rejection that an operator can act on; undefined if the node is down or shutting down. */
function rejectionIn(error: Error, node: NodeId): LogloomError | undefined {
  if (!(error instanceof LogloomError) || error.code === 'SHUTTING_DOWN') return undefined
  if (error.code !== 'CONNECTION_CLOSED') return error
  if (!isCertificateError(error.cause)) return undefined
  const hint =
    `replace the certificate of node ${node} (no restart is needed): it must be valid, ` +
    `have the node id as a DNS name, and be signed by the CA in peerTlsCaFile`
  return new LogloomError('PEER_CERTIFICATE', error.message, { node }, { cause: error, hint })
}
