// Operations on API keys, SCRAM users, ACLs and quotas (protocol.md 12).

import { apiKeyHashBytes, apiKeyIdPattern } from '../../../wire/api-key.ts'
import { LogloomError } from '../../../wire/errors.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import type { ServiceResponse } from '../../../wire/responses/responses.ts'
import { skewMsMax } from '../../core/engine/time/clock-guard.ts'
import { type AclBinding, bindingKey, matches } from '../../core/security/acl.ts'
import { entityKey } from '../../core/security/client-quota.ts'
import { clusterName } from '../../core/security/grant.ts'
import { checkPrincipal } from '../../core/security/principal-name.ts'
import {
  isScramVerifier,
  passwordVerifier,
  scramVerifierBytes,
  verifierProblem,
} from '../../core/security/scram.ts'
import { aclsPerCommandMax } from '../../core/state/security/commands.ts'
import type { Caller } from '../caller.ts'
import type { HandlerContext, OpHandler } from '../context.ts'
import { noPreparation, proposeOrThrow, runOnLane } from '../propose.ts'
import type { CreateTokenRequest } from '../requests.ts'
import { checkListLimit } from '../validation.ts'
import { resultOf } from '../write/duplicates.ts'

const tokenDescriptionLengthMax = 200
const tokensListedMax = 5000

export const createToken: OpHandler<'createToken'> = async (context, request, caller) => {
  const id = checkTokenId(request.tokenId)
  const principal = checkPrincipal(request.principal)
  const { hash, scram, description = '' } = request
  if (hash.length !== apiKeyHashBytes)
    throw invalid('hash', `must be the SHA-256 of the secret, ${apiKeyHashBytes} bytes`, {
      limit: apiKeyHashBytes,
      actual: hash.length,
    })
  if (scram !== undefined && !isScramVerifier(scram))
    throw invalid(
      'scram',
      `must be a SCRAM verifier of ${scramVerifierBytes} bytes (protocol.md 12.2)`,
      { limit: scramVerifierBytes, actual: scram.length },
    )
  if (description.length > tokenDescriptionLengthMax)
    throw invalid(
      'description',
      `has ${description.length} characters, the limit is ${tokenDescriptionLengthMax} (tokenDescriptionLengthMax)`,
      { limit: tokenDescriptionLengthMax, actual: description.length },
    )
  const expiresAt = expiryOf(context, request)
  return runOnLane(context, request, caller, noPreparation, async producer => {
    const decision = await proposeOrThrow(context, {
      type: 'createToken',
      ...producer,
      id,
      principal,
      // Copy, because the view would retain the whole frame.
      hash: hash.slice(),
      ...(scram === undefined ? {} : { scram: scram.slice() }),
      description,
      ...(expiresAt === undefined ? {} : { expiresAt }),
    })
    return resultOf(decision, {
      matching: { tokenId: id, principal, description },
      required: ['createdAt'],
      optional: ['expiresAt'],
    })
  })
}

export const revokeToken: OpHandler<'revokeToken'> = async (context, request, caller) => {
  const id = checkTokenId(request.tokenId)
  return runOnLane(context, request, caller, noPreparation, async producer => {
    const decision = await proposeOrThrow(context, { type: 'revokeToken', ...producer, id })
    return resultOf(decision, { matching: { tokenId: id }, required: ['principal'] })
  })
}

/** Sorted by id, starting after `after`. Hashes are omitted, because only the broker needs them. */
export const listTokens: OpHandler<'listTokens'> = async (
  { broker },
  { after = '', limit = tokensListedMax },
) => {
  checkListLimit(limit, tokensListedMax, 'tokensListedMax')
  await broker.fresh()
  const keys = [...broker.security.apiKeys()].filter(key => key.id > after)
  keys.sort((a, b) => (a.id < b.id ? -1 : 1))
  const tokens = keys
    .slice(0, limit)
    .map(({ id, principal, description, createdAt, expiresAt }) => ({
      tokenId: id,
      principal,
      description,
      createdAt,
      expiresAt: expiresAt ?? null,
    }))
  return { tokens, more: keys.length > tokens.length }
}

export const createAcls: OpHandler<'createAcls'> = async (context, request, caller) => {
  const { bindings } = request
  if (bindings.length === 0 || bindings.length > aclsPerCommandMax)
    throw invalid(
      'bindings',
      `has ${bindings.length} entries: use 1 to ${aclsPerCommandMax} (aclsPerCommandMax)`,
      { limit: aclsPerCommandMax, actual: bindings.length },
    )
  const host = bindings.find(each => each.host !== undefined)?.host
  if (host !== undefined && context.authorizer.isBehindProxy)
    throw invalid(
      'bindings',
      `host ${host} cannot be enforced behind a proxy (tlsTerminatedUpstream): use *, and filter in the proxy`,
    )
  return runOnLane(context, request, caller, noPreparation, async producer => {
    const decision = await proposeOrThrow(context, { type: 'createAcls', ...producer, bindings })
    return resultOf(decision, { required: ['created'] })
  })
}

export const deleteAcls: OpHandler<'deleteAcls'> = async (context, request, caller) => {
  const { filter, dryRun = false } = request
  if (dryRun) {
    await context.broker.fresh()
    const found = [...context.broker.security.acls()].filter(each => matches(filter, each))
    const deleted = found.slice(0, aclsPerCommandMax)
    return { deleted: forClients(deleted), more: found.length > deleted.length }
  }
  return runOnLane(context, request, caller, noPreparation, async producer => {
    const decision = await proposeOrThrow(context, { type: 'deleteAcls', ...producer, filter })
    const result = resultOf<ServiceResponse<'deleteAcls'>>(decision, {
      required: ['deleted', 'more'],
    })
    return { ...result, deleted: forClients(result.deleted) }
  })
}

export const listAcls: OpHandler<'listAcls'> = async (
  { broker },
  { filter = {}, asStored = false },
) => {
  await broker.fresh()
  const bindings = [...broker.security.acls()].filter(each => matches(filter, each))
  return { bindings: asStored ? bindings : forClients(bindings) }
}

/** Omits `separate`, which concerns only Kafka's tools, and the duplicates that this leaves. */
function forClients(bindings: readonly AclBinding[]): readonly AclBinding[] {
  const plain = bindings.map(({ separate: _separate, ...binding }) => binding)
  return [...new Map(plain.map(binding => [bindingKey(binding), binding])).values()]
}

export const setQuota: OpHandler<'setQuota'> = async (context, request, caller) => {
  const principal = checkPrincipal(request.principal, true)
  const { quota } = request
  return runOnLane(context, request, caller, noPreparation, async producer => {
    const decision = await proposeOrThrow(context, {
      type: 'setQuota',
      ...producer,
      principal,
      ...(quota === null ? {} : { quota }),
    })
    return resultOf(decision, { matching: { principal }, required: ['quota'] })
  })
}

export const listQuotas: OpHandler<'listQuotas'> = async ({ broker }) => {
  await broker.fresh()
  const quotas = [...broker.security.quotas()].map(([principal, quota]) => ({ principal, quota }))
  return { quotas: quotas.sort((a, b) => (a.principal < b.principal ? -1 : 1)) }
}

export const setClientQuota: OpHandler<'setClientQuota'> = async (context, request, caller) => {
  const { entity, quota } = request
  return runOnLane(context, request, caller, noPreparation, async producer => {
    const command = { entity, ...producer, ...(quota === null ? {} : { quota }) }
    const decision = await proposeOrThrow(context, { type: 'setClientQuota', ...command })
    return resultOf(decision, { required: ['entity', 'quota'] })
  })
}

export const listClientQuotas: OpHandler<'listClientQuotas'> = async ({ broker }) => {
  await broker.fresh()
  return { quotas: sortedBy(broker.security.clientQuotas(), ({ entity }) => entityKey(entity)) }
}

export const setScramCredential: OpHandler<'setScramCredential'> = async (
  context,
  request,
  caller,
) => {
  const { mechanism, password } = request
  const principal = checkPrincipal(request.principal)
  const verifier = password === null ? undefined : passwordVerifier(mechanism, password)
  if (verifier !== undefined) {
    checkScramUser(context, principal, caller)
    const problem = verifierProblem(mechanism, verifier)
    if (problem !== undefined) throw invalid('password', problem)
  }
  return runOnLane(context, request, caller, noPreparation, async producer => {
    const command = { principal, mechanism, ...producer, ...(verifier && { verifier }) }
    const decision = await proposeOrThrow(context, { type: 'setScramCredential', ...command })
    return resultOf(decision, { matching: { principal, mechanism } })
  })
}

/** A password must not give the caller more than it has. @throws AUTHORIZATION_FAILED, INVALID_REQUEST */
function checkScramUser(
  { authorizer, broker }: HandlerContext,
  name: string,
  { access }: Caller,
): void {
  const isScoped = access?.principal.scope !== undefined
  if (access !== undefined && (isScoped || authorizer.isSuper({ name, superUser: false })))
    throw new LogloomError(
      'AUTHORIZATION_FAILED',
      isScoped
        ? 'a scoped token may not set passwords'
        : `only a super user may set the password of ${name}`,
      {
        principal: access.principal.name,
        operation: 'alter',
        resource: 'cluster',
        name: clusterName,
      },
    )
  if (broker.security.apiKey(name.slice('User:'.length)) !== undefined)
    throw invalid('principal', `${name} is named after an API key: choose another name`)
}

/** Salts and keys are omitted, because only the broker needs them. */
export const listScramCredentials: OpHandler<'listScramCredentials'> = async ({ broker }) => {
  await broker.fresh()
  const all = sortedBy(
    broker.security.scramCredentials(),
    each => `${each.principal} ${each.mechanism}`,
  )
  return {
    credentials: all.map(({ principal, mechanism, iterations, createdAt }) => ({
      principal,
      mechanism,
      iterations,
      createdAt,
    })),
  }
}

function sortedBy<T>(values: Iterable<T>, keyOf: (value: T) => string): readonly T[] {
  const keyed = [...values].map(value => [keyOf(value), value] as const)
  return keyed.sort(([a], [b]) => (a < b ? -1 : 1)).map(([, value]) => value)
}

function checkTokenId(id: string): string {
  if (apiKeyIdPattern.test(id)) return id
  throw invalid('tokenId', 'must be 16 characters from a-z and 0-9')
}

function expiryOf(
  { broker }: HandlerContext,
  { ttlMs, expiresAt }: CreateTokenRequest,
): number | undefined {
  if (ttlMs === undefined && expiresAt === undefined) return undefined
  if (ttlMs !== undefined && expiresAt !== undefined)
    throw invalid('ttlMs', 'set either this or expiresAt, not both')
  const { clientTime, isDoubted, time } = broker.clockGuard
  if (ttlMs !== undefined && isDoubted && clientTime > time + skewMsMax) {
    throw invalid(
      'ttlMs',
      "the broker's clock may be ahead: follow `logloom health`, or set expiresAt",
    )
  }
  // Keys are checked against the system clock, not against log time.
  const now = Math.floor(Math.max(time, clientTime))
  // Clamp to a safe integer, which in effect means "never expires".
  const at = Math.min(expiresAt ?? now + (ttlMs ?? 0), Number.MAX_SAFE_INTEGER)
  if (at > now) return at
  throw invalid(ttlMs === undefined ? 'expiresAt' : 'ttlMs', 'the key would already have expired')
}

function invalid(field: string, reason: string, details: Frame = {}): LogloomError {
  return new LogloomError('INVALID_REQUEST', `field ${field}: ${reason}`, { field, ...details })
}
