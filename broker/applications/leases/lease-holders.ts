// What this broker has observed of each lease's holder. It is used for warnings only, and never ends a lease.
//
// Each broker applies all renewals, but only the one that has received the last renewal knows the holder's connection.

import type { Clock } from '../../../loglets/ports/ports.ts'
import type { Principal } from '../../core/security/principal.ts'
import type { ApplicationBroker } from '../../service/application-context.ts'
import type { Caller } from '../../service/caller.ts'
import { ownerName } from '../../service/write/producer-owner.ts'
import { type LeaseMachine, leaseState } from './state/lease-machine.ts'

export interface UnresponsiveHolder {
  /** Its client id and address, if they are known and may be disclosed. */
  readonly client: string | undefined
  readonly isDisconnected: boolean
  readonly ttlMs: number
  /** The time until the lease expires, unless a stall of the log restarts its timer. */
  readonly leftMs: number
}

/** Times are monotonic. */
interface Holder {
  readonly renewedAt: number
  client?: string
  disconnectedAt?: number
  stopListening?: () => void
}

/** Longer than the SDK's default backoff, so that a holder that only reconnects is not reported. */
const reconnectMs = 3000
const clientIdLengthMax = 256
const instances = new WeakMap<LeaseMachine, LeaseHolders>()

export class LeaseHolders {
  private readonly machine: LeaseMachine
  private readonly clock: Clock
  private readonly holders = new Map<string, Holder>()
  /** Stands for the holders that have not renewed since this broker started. */
  private readonly unseen: Holder

  /** The broker's only instance, which applications share. */
  static of(broker: ApplicationBroker): LeaseHolders {
    const machine = broker.machineOf(leaseState)
    const holders = instances.get(machine) ?? new LeaseHolders(machine, broker.clock)
    instances.set(machine, holders)
    return holders
  }

  private constructor(machine: LeaseMachine, clock: Clock) {
    this.machine = machine
    this.clock = clock
    this.unseen = { renewedAt: clock.now() }
    machine.onEnd(id => this.forget(id))
    machine.onRenew(id => {
      this.forget(id)
      this.holders.set(id, { renewedAt: clock.now() })
    })
  }

  /** Call after the caller's grant or renewal has been applied. */
  attach(id: string, caller: Caller): void {
    const holder = this.holders.get(id)
    if (holder === undefined || caller.isClosing) return
    holder.client = `client ${JSON.stringify(caller.name.slice(0, clientIdLengthMax))} at ${caller.address}`
    holder.stopListening?.()
    if (caller.isControl === true) return
    holder.stopListening = caller.onClosing(() => {
      holder.disconnectedAt = this.clock.now()
      // It would retain the closed connection.
      delete holder.stopListening
    })
  }

  /** The lease's holder, if it has disconnected or missed a renewal. The SDK renews after a third of the TTL. */
  findUnresponsive(id: string, viewer: Principal): UnresponsiveHolder | undefined {
    const lease = this.machine.get(id)
    if (lease === undefined) return undefined
    const { owner, ttlMs } = lease
    const now = this.clock.now()
    const { client, renewedAt, disconnectedAt = now } = this.holders.get(id) ?? this.unseen
    const isDisconnected = now - disconnectedAt >= reconnectMs
    if (!isDisconnected && now - renewedAt < ttlMs / 3 + reconnectMs) return undefined
    // The users of scoped tokens share a principal, and must not learn each other's addresses.
    const isOwn = viewer.scope === undefined && owner === (ownerName(viewer) ?? null)
    return {
      client: isOwn ? client : undefined,
      isDisconnected,
      ttlMs,
      leftMs: renewedAt + ttlMs - now,
    }
  }

  private forget(id: string): void {
    this.holders.get(id)?.stopListening?.()
    this.holders.delete(id)
  }
}
