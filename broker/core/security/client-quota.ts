// Kafka's client quotas (KIP-13, KIP-546), except for the byte rates of a user, which belong to its `Quota`.

import { invalidField } from '../../../wire/errors.ts'
import type { QuotaEntity } from '../../../wire/responses/security.ts'
import { parseRange } from './ip-range.ts'
import { checkPrincipal } from './principal-name.ts'

export const byteRateKinds = ['producerByteRate', 'consumerByteRate'] as const
export type ByteRateKind = (typeof byteRateKinds)[number]

/** Only the byte rates are enforced. The others are stored, so that an existing list applies as a whole. */
export const clientQuotaKinds = [
  ...byteRateKinds,
  'requestPercentage',
  'controllerMutationRate',
  'connectionCreationRate',
] as const
export type ClientQuotaKind = (typeof clientQuotaKinds)[number]
export type ClientQuota = { readonly [K in ClientQuotaKind]?: number }

export interface ClientQuotaEntry {
  readonly entity: QuotaEntity
  readonly quota: ClientQuota
}

export const quotaClientIdLengthMax = 255

type Fields = Readonly<Record<string, unknown>>

/** A string that uniquely identifies an entity. */
export function entityKey({ principal, clientId, ip }: QuotaEntity): string {
  return JSON.stringify({ principal, clientId, ip })
}

/** @throws INVALID_REQUEST */
export function readEntity({ principal, clientId, ip, ...others }: Fields): QuotaEntity {
  const isUserOrClient = principal !== undefined || clientId !== undefined
  if (Object.keys(others).length > 0 || isUserOrClient === (ip !== undefined))
    throw invalidField('entity', 'use a principal, a clientId, both, or an ip')
  if (ip === null || (typeof ip === 'string' && parseRange(ip)?.hostBits === 0n)) return { ip }
  if (ip !== undefined)
    throw invalidField('entity', 'ip must be an IP address; host names are not resolved')
  if (principal !== undefined && typeof principal !== 'string')
    throw invalidField('entity', 'principal must be a string')
  const user = principal === undefined ? {} : { principal: checkPrincipal(principal, true) }
  if (clientId === undefined) return user
  if (clientId === null || isClientId(clientId)) return { ...user, clientId }
  throw invalidField(
    'entity',
    `clientId must have 1 to ${quotaClientIdLengthMax} characters (quotaClientIdLengthMax), and no control characters`,
  )
}

function isClientId(value: unknown): value is string {
  return (
    typeof value === 'string' &&
    value.length <= quotaClientIdLengthMax &&
    /^[^\p{Cc}\p{Cs}]+$/u.test(value)
  )
}

/** @throws INVALID_REQUEST, also for an unknown limit, so that a typo cannot remove one */
export function readClientQuota({ clientId, ip }: QuotaEntity, fields: Fields): ClientQuota {
  const kinds: readonly string[] =
    ip === undefined
      ? clientQuotaKinds.slice(clientId === undefined ? byteRateKinds.length : 0, -1)
      : ['connectionCreationRate']
  const limits = Object.entries(fields)
  if (limits.length === 0)
    throw invalidField('quota', 'it sets no limit; use nil to remove the quota')
  for (const [kind, value] of limits) {
    if (!kinds.includes(kind))
      throw invalidField(
        'quota',
        `${kind.slice(0, 60)} does not apply to this entity: use ${kinds.join(', ')}`,
      )
    const min = kind.endsWith('ByteRate') ? 1 : Number.MIN_VALUE
    if (typeof value !== 'number' || !(value >= min && value <= Number.MAX_SAFE_INTEGER))
      throw invalidField('quota', `${kind} must be a positive number, and a byte rate at least 1`)
  }
  return Object.fromEntries(limits)
}
