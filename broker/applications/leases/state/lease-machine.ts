// The replicated state of leases. A lease is live from its grant until a command ends it. It has no deadline here,
// because log time is too coarse for that: lease-timer.ts measures the time, and apply only counts renewals.
//
//   0, id      → the lease
//   1, holder  → the number of leases of a principal or scoped token, or of all ('')

import { packFrame } from '../../../../wire/frames/frame.ts'
import { keyAfter, tableLimits } from '../../../../wire/tables.ts'
import type { ApplicationMachine, Rows, StateApplication } from '../../../core/state/application.ts'
import {
  done,
  limitReached,
  type Outcome,
  type Rejection,
  rejected,
} from '../../../core/state/decisions.ts'
import { heapWeights } from '../../../core/state/heap-size.ts'
import { minterOwnerIn } from '../../../core/state/producers/subject-owner.ts'
import { unpackTrusted } from '../../../core/state/trusted-frame.ts'

export type Lease = {
  readonly ttlMs: number
  /** See `ownerName`. Null if authentication was off. */
  readonly owner: string | null
  /** Identifies the scoped token that requested it. */
  readonly token: string | null
  readonly renewals: number
}

/** Commands ignore the leases that have ended. */
export type LeaseCommand =
  | ({ readonly type: 'grantLease'; readonly id: string } & Omit<Lease, 'renewals'>)
  | { readonly type: 'renewLeases'; readonly ids: readonly string[] }
  | { readonly type: 'endLease'; readonly id: string }
  /** Ends each lease whose count of renewals is still the given one. */
  | { readonly type: 'expireLeases'; readonly leases: readonly (readonly [string, number])[] }

export const leaseIdPattern = /^[!-~]{1,64}$/
/** Bounds the time that apply takes for one command. */
export const leasesPerCommandMax = 500

export const leaseState: StateApplication<LeaseMachine> = {
  name: 'leases',
  prefix: 32,
  commands: {
    grantLease: { code: 128 },
    renewLeases: { code: 129 },
    endLease: { code: 130 },
    expireLeases: { code: 131 },
  },
  open: ({ rows }) => new LeaseMachine(rows),
}

export function leaseExpired(lease: string): Rejection {
  return rejected('LEASE_EXPIRED', `lease ${lease} has ended`, { lease })
}

const leaseKey = (id: string): Uint8Array => Buffer.from(`\x00${id}`)
const countKey = (holder: string): Uint8Array => Buffer.from(`\x01${holder}`)

export class LeaseMachine implements ApplicationMachine {
  heapBytes: number
  private readonly rows: Rows
  private readonly renewListeners: ((id: string, lease: Lease) => void)[] = []
  private readonly endListeners: ((id: string) => void)[] = []

  constructor(rows: Rows) {
    this.rows = rows
    this.heapBytes = this.size * heapWeights.lease
  }

  get size(): number {
    return this.count('')
  }

  get(id: string): Lease | undefined {
    const row = this.rows.get(leaseKey(id))
    return row && (unpackTrusted(row) as Lease)
  }

  isLive(id: string): boolean {
    return this.rows.get(leaseKey(id)) !== undefined
  }

  /** One page of leases, in the order of their ids. */
  list(after = ''): readonly (readonly [id: string, lease: Lease])[] {
    return this.rows
      .range({ from: keyAfter(leaseKey(after)), to: countKey(''), limit: leasesPerCommandMax })
      .map(([key, row]) => [Buffer.from(key).toString('utf8', 1), unpackTrusted(row) as Lease])
  }

  /** Calls `listener` inside apply for each grant and renewal. */
  onRenew(listener: (id: string, lease: Lease) => void): void {
    this.renewListeners.push(listener)
  }

  /** Calls `listener` inside apply once a lease has ended, so that other machines can change their rows with it. */
  onEnd(listener: (id: string) => void): void {
    this.endListeners.push(listener)
  }

  apply(command: LeaseCommand): Outcome {
    switch (command.type) {
      case 'grantLease': {
        const { id, ttlMs, owner, token } = command
        return this.grant(id, { ttlMs, owner, token, renewals: 0 })
      }
      case 'renewLeases':
        for (const id of command.ids) this.renew(id)
        break
      case 'endLease':
        this.end(command.id)
        break
      case 'expireLeases':
        for (const [id, renewals] of command.leases) this.end(id, renewals)
    }
    return done
  }

  private grant(id: string, lease: Lease): Outcome {
    if (this.isLive(id)) return done
    for (const [holder, name, items] of quotasOf(lease)) {
      if (this.count(holder) >= tableLimits[name])
        return limitReached(items, tableLimits[name], name)
      this.addCount(holder, 1)
    }
    this.put(id, lease)
    return done
  }

  private renew(id: string): void {
    const lease = this.get(id)
    if (lease !== undefined) this.put(id, { ...lease, renewals: lease.renewals + 1 })
  }

  private end(id: string, ifRenewals?: number): void {
    const lease = this.get(id)
    if (lease === undefined || lease.renewals !== (ifRenewals ?? lease.renewals)) return
    this.rows.delete(leaseKey(id))
    for (const [holder] of quotasOf(lease)) this.addCount(holder, -1)
    for (const listener of this.endListeners) listener(id)
  }

  private put(id: string, lease: Lease): void {
    this.rows.put(leaseKey(id), packFrame(lease))
    for (const listener of this.renewListeners) listener(id, lease)
  }

  private count(holder: string): number {
    const row = this.rows.get(countKey(holder))
    return row === undefined ? 0 : (unpackTrusted(row).count as number)
  }

  private addCount(holder: string, change: number): void {
    const count = this.count(holder) + change
    if (holder === '') this.heapBytes = count * heapWeights.lease
    if (count === 0) this.rows.delete(countKey(holder))
    else this.rows.put(countKey(holder), packFrame({ count }))
  }
}

type Quota = readonly [holder: string, limit: keyof typeof tableLimits, items: string]

function* quotasOf({ owner, token }: Lease): Iterable<Quota> {
  const minter = minterOwnerIn(owner ?? '')
  // All tokens of a subject count as one.
  const holder = minter === undefined ? token : owner
  if (holder !== null) yield [holder, 'leasesPerScopedTokenMax', 'leases of one scoped token']
  if (owner !== null) yield [minter ?? owner, 'leasesPerPrincipalMax', 'leases of one principal']
  yield ['', 'leasesMax', 'leases']
}
