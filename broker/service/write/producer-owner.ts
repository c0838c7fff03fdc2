// Producer ids and transactional ids belong to the principal that requested them. With another principal's id, a client
// could fence that producer and see the outcomes of its requests.
//
// Ids are sequential and easy to guess, so to other principals an id looks as if it had never been issued. Scoped
// tokens, which browser apps use, count as an owner separate from their principal, and so does each subject. An id's
// owner never changes, so it can be cached.
//
// Once an ACL allows some principal to write a transactional id, the id works as in Kafka: its owner is `User:*`, and
// all principals that are allowed share it. A producer that was initialized earlier continues until it is replaced.

import { LogloomError } from '../../../wire/errors.ts'
import type { BrokerCore } from '../../core/api.ts'
import { everyone } from '../../core/security/acl.ts'
import type { Authorizer } from '../../core/security/authorizer.ts'
import type { Principal } from '../../core/security/principal.ts'
import { hashOf } from '../../core/security/secrets.ts'
import type { Producer } from '../../core/state/producers/producers.ts'
import { subjectOwner } from '../../core/state/producers/subject-owner.ts'
import type { Caller } from '../caller.ts'

interface OwnerContext {
  readonly authorizer: Authorizer
  readonly broker: BrokerCore
}

/** Saves a hash for each batch. */
const subjectOwners = new WeakMap<Principal, string>()

/** The owner name stored in the state; no principal name can start with `Page:`. Undefined if authentication is off. */
export function ownerName(principal: Principal): string | undefined {
  const { mechanism, name, subject } = principal
  if (mechanism !== 'scoped-token') return mechanism === 'none' ? undefined : name
  const page = name.replace(/^User:/, 'Page:')
  if (subject === undefined) return page
  const owner =
    subjectOwners.get(principal) ?? subjectOwner(page, hashOf(subject).toString('base64url'))
  subjectOwners.set(principal, owner)
  return owner
}

/**
 * Qualifies a transactional id with its owner. Ids contain no spaces, so the result cannot collide between owners, or
 * with ids created while authentication was off.
 */
export function qualifyTransactionalId(principal: Principal, id: string): string {
  const owner = ownerName(principal)
  return owner === undefined ? id : `${owner} ${id}`
}

/** Qualifies a Kafka transactional id, which may contain any characters, after percent-encoding it. */
export function kafkaTransactionalId(principal: Principal, id: string): string {
  return qualifyTransactionalId(principal, encode(id))
}

function encode(id: string): string {
  return id.replace(/[^\x21-\x7e]+|%(?=[0-9A-F]{2})/gu, encodeURIComponent)
}

/** The qualified id if the principal shares it with others, otherwise undefined. */
export function sharedTransactionalId(
  { authorizer }: OwnerContext,
  { mechanism }: Principal,
  id: string,
): string | undefined {
  const isShared = mechanism !== 'none' && mechanism !== 'scoped-token' && authorizer.governs(id)
  return isShared ? `${everyone} ${encode(id)}` : undefined
}

/**
 * Authorizes the initialization of a transactional id, whose name is `own` if it is not shared.
 * @returns the qualified ids to initialize, in order. The last one is to be used, and an earlier one fenced.
 * @throws AUTHORIZATION_FAILED
 */
export async function idsToInitialize(
  context: OwnerContext,
  { access, principal }: Caller,
  id: string,
  own: string,
  producerId: number | undefined,
): Promise<readonly string[]> {
  const { broker } = context
  if (principal.mechanism === 'none') return [own]
  // The ACLs decide which producer is fenced, so they must be current.
  await broker.fresh()
  access?.require('transactionalId', id, 'write')
  const shared = sharedTransactionalId(context, principal, id)
  const earlier = broker.producerNamed(own)
  if (shared === undefined || (earlier !== undefined && earlier.id === producerId)) return [own]
  return earlier === undefined || producerId !== undefined ? [shared] : [own, shared]
}

/** The owner of a qualified id; undefined if it was created while authentication was off. */
export function ownerIn(name: string): string | undefined {
  const end = name.lastIndexOf(' ')
  return end < 0 ? undefined : name.slice(0, end)
}

/** Converts a qualified id back to the client's id. */
export function clientTransactionalId(name: string): string {
  const encoded = name.slice(name.lastIndexOf(' ') + 1)
  try {
    return decodeURIComponent(encoded)
  } catch {
    // Native ids are not encoded and may contain a percent sign anywhere.
    return encoded
  }
}

type Client = Pick<Caller, 'access' | 'principal'>

/**
 * Checks the owner of a producer id. Returns a promise if this broker has to catch up first, because another broker may
 * just have issued the id.
 * @throws UNKNOWN_PRODUCER if the id belongs to another principal or does not exist; AUTHORIZATION_FAILED if the
 * caller may not write its transactional id
 */
export function checkProducerOwner(
  broker: BrokerCore,
  caller: Client,
  producerId: number,
): Promise<void> | undefined {
  if (caller.principal.mechanism === 'none') return undefined
  const producer = broker.producer(producerId)
  if (producer === undefined) return checkAfterCatchUp(broker, caller, producerId)
  check(caller, producerId, producer)
  return undefined
}

async function checkAfterCatchUp(broker: BrokerCore, caller: Client, id: number): Promise<void> {
  await broker.fresh()
  check(caller, id, broker.producer(id))
}

/** Any principal may use an id without an owner, which predates ownership or authentication. */
function check(
  { access, principal }: Client,
  producerId: number,
  producer: Producer | undefined,
): void {
  const owner = producer === undefined ? '' : ownerOf(producer)
  const name = producer?.transactionalId
  const isOwner = owner === undefined || owner === ownerName(principal)
  if (isOwner && (name === undefined || access === undefined)) return
  const id = clientTransactionalId(name ?? '')
  if (!isOwner && !(owner === everyone && mayShare({ access, principal }, id)))
    throw new LogloomError('UNKNOWN_PRODUCER', `producer ${producerId} is not known`, {
      producerId,
    })
  access?.require('transactionalId', id, 'write')
}

/** Without the ACL that made it shared, the id's producer is nobody's. */
function mayShare({ access, principal }: Client, id: string): boolean {
  return principal.mechanism !== 'scoped-token' && access?.isGoverned(id) !== false
}

/** For a producer restored from a snapshot, the transactional id names the owner. */
function ownerOf({ owner, transactionalId = '' }: Producer): string | undefined {
  return owner ?? ownerIn(transactionalId)
}
