// `grantLease`, `renewLease` and `endLease` (protocol.md 14.5).
//
// Any principal may hold leases. Only the owner may renew or end one, because its id is no secret: records name it.
// Ending a lease deletes its rows, so a scoped token may end only those that were granted with the same scope.

import { createHash } from 'node:crypto'
import { LogloomError } from '../../../wire/errors.ts'
import { str, uint } from '../../../wire/frames/fields.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import { tableLimits } from '../../../wire/tables.ts'
import type { Principal } from '../../core/security/principal.ts'
import type { AnyOperation, ApplicationOperation } from '../../gateway/application.ts'
import { invalid } from '../../gateway/parse/fields.ts'
import type { ApplicationBroker } from '../../service/application-context.ts'
import type { Caller } from '../../service/caller.ts'
import { anyPrincipal } from '../../service/permissions.ts'
import { ownerName } from '../../service/write/producer-owner.ts'
import { LeaseHolders } from './lease-holders.ts'
import { proposeLeaseCommand } from './propose.ts'
import { Renewals } from './renewals.ts'
import { leaseExpired, leaseState } from './state/lease-machine.ts'

const idBytes = 16
const idLengthMax = 64

export function leaseOperations(broker: ApplicationBroker): Readonly<Record<string, AnyOperation>> {
  const machine = broker.machineOf(leaseState)
  const holders = LeaseHolders.of(broker)
  const renewals = new Renewals(command => proposeLeaseCommand(broker, command))

  /** @throws AUTHORIZATION_FAILED */
  const authorize = async (id: string, principal: Principal, isEnd: boolean): Promise<void> => {
    // Another broker may just have granted it.
    if (!machine.isLive(id)) await broker.fresh()
    const { owner = null, token = null } = machine.get(id) ?? {}
    if (owner === null || principal.mechanism === 'none') return
    const isOwner = owner === ownerName(principal)
    const scope = isEnd ? scopeDigest(principal) : undefined
    if (isOwner && (scope === undefined || token?.startsWith(scope) === true)) return
    throw new LogloomError(
      'AUTHORIZATION_FAILED',
      `lease ${id} belongs to ${isOwner ? 'a token with other grants' : 'another principal'}`,
      { principal: principal.name },
      { hint: 'use the credential that the lease was granted to, or let the lease expire' },
    )
  }

  return {
    grantLease: operation(parseTtl, async (ttlMs, caller) => {
      const { principal } = caller
      const id = broker.random.hex(idBytes)
      const owner = ownerName(principal) ?? null
      const scope = scopeDigest(principal)
      // Scoped tokens have no id. Those with the same principal, grants and expiry time count as one.
      const token = scope === undefined ? null : `${scope}/${principal.expiresAt}`
      await proposeLeaseCommand(broker, { type: 'grantLease', id, ttlMs, owner, token })
      holders.attach(id, caller)
      return { lease: id, ttlMs }
    }),
    renewLease: operation(parseId, async (id, caller) => {
      await authorize(id, caller.principal, false)
      if (machine.isLive(id)) await renewals.add(id)
      holders.attach(id, caller)
      // A lease never comes back, so one that is live now was live when the renewal was applied.
      const lease = machine.get(id)
      if (lease !== undefined) return { ttlMs: lease.ttlMs }
      const { code, message, details } = leaseExpired(id)
      throw new LogloomError(code, message, details)
    }),
    endLease: operation(parseId, async (id, { principal }) => {
      await authorize(id, principal, true)
      if (machine.isLive(id)) await proposeLeaseCommand(broker, { type: 'endLease', id })
      return {}
    }),
  }
}

/** Like the operations of group members, these are never shed under overload, and need not wait behind data. */
function operation<R>(
  parse: (frame: Frame) => R,
  handle: (request: R, caller: Caller) => Promise<Frame>,
): ApplicationOperation<R> {
  return {
    api: 'group',
    rule: anyPrincipal,
    isControl: () => true,
    parse,
    handle: (_, request, caller) => handle(request, caller),
  }
}

function parseTtl(frame: Frame): number {
  const ttlMs = uint(frame, 'ttlMs')
  const { leaseTtlMsMin: min, leaseTtlMsMax: max } = tableLimits
  if (ttlMs >= min && ttlMs <= max) return ttlMs
  const range = `from ${min} (leaseTtlMsMin) to ${max} (leaseTtlMsMax)`
  throw invalid(frame, `ttlMs must be ${range}, not ${ttlMs}`, 'ttlMs')
}

function parseId(frame: Frame): string {
  const id = str(frame, 'lease')
  if (id.length <= idLengthMax) return id
  throw invalid(
    frame,
    `a lease id has at most ${idLengthMax} characters, not ${id.length}`,
    'lease',
  )
}

/** The same for a refreshed token, unless its grants have changed. */
function scopeDigest({ name, scope }: Principal): string | undefined {
  if (scope === undefined) return undefined
  const claims = JSON.stringify([name, scope])
  return createHash('sha256').update(claims).digest('base64url').slice(0, 16)
}
