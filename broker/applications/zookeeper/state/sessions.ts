// The replicated part of sessions. Each is a lease, which decides when it expires.

import { packFrame } from '../../../../wire/frames/frame.ts'
import type { Rows } from '../../../core/state/application.ts'
import { unpackTrusted } from '../../../core/state/trusted-frame.ts'
import { sessionName, sessionPrefix } from './keys.ts'

export type Session = {
  /** SHA-256, in hexadecimal. */
  readonly passwordHash: string
  readonly timeoutMs: number
  /** The zxid at which its current connection attached. Writes of earlier connections are ignored. */
  readonly epoch: number
  /** The last zxid of a copied log, until the session attaches. A client that has seen a later one has lost writes. */
  readonly copiedZxid?: number
}

const leasePrefix = 'zookeeper/'
/** Not a possible principal, so that no client can renew or end these leases, and they have a quota of their own. */
export const leaseOwner = 'ZooKeeper sessions'

export const leaseOf = (session: number): string => leasePrefix + sessionName(session)

export function sessionOfLease(lease: string): number | undefined {
  return lease.startsWith(leasePrefix)
    ? Number.parseInt(lease.slice(leasePrefix.length), 16)
    : undefined
}

export class Sessions {
  private readonly rows: Rows
  /** Bounded by the quota of leases. */
  private readonly cache = new Map<number, Session>()

  constructor(rows: Rows) {
    this.rows = rows
  }

  get(id: number): Session | undefined {
    const cached = this.cache.get(id)
    if (cached !== undefined) return cached
    const row = this.rows.get(keyOf(id))
    const session = row && (unpackTrusted(row) as Session)
    if (session !== undefined) this.cache.set(id, session)
    return session
  }

  put(id: number, session: Session): void {
    this.rows.put(keyOf(id), packFrame(session))
    this.cache.set(id, session)
  }

  delete(id: number): void {
    this.rows.delete(keyOf(id))
    this.cache.delete(id)
  }
}

const keyOf = (id: number): string => sessionPrefix + sessionName(id)
