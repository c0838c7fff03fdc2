// DescribeClientQuotas, AlterClientQuotas: the principal quotas that have a Kafka equivalent.

import type { RequestOf } from '../../../wire/kafka/codec/api.ts'
import {
  alterClientQuotas as alterApi,
  describeClientQuotas as describeApi,
} from '../../../wire/kafka/messages/security.ts'
import { everyone } from '../../security/acl.ts'
import type { Quota } from '../../security/quota.ts'
import { defineHandler, errorFields, type RequestContext } from '../api-handler.ts'
import { ApiError, invalidRequest, kafkaError } from '../errors.ts'

type QuotaKey = 'producerByteRate' | 'consumerByteRate'

/** Maps Kafka's quota keys to Logloom's. `request_percentage` has no equivalent. */
const keys: Readonly<Record<string, QuotaKey>> = {
  producer_byte_rate: 'producerByteRate',
  consumer_byte_rate: 'consumerByteRate',
}

interface PrincipalQuota {
  readonly principal: string
  readonly quota: Quota
}

/** Match types of a filter component. */
const matchExact = 0
const matchDefault = 1
const matchAny = 2

type Component = RequestOf<typeof describeApi>['components'][number]

const entityTypes: ReadonlySet<string> = new Set(['user', 'client-id', 'ip'])

async function allQuotas(ctx: RequestContext): Promise<readonly PrincipalQuota[]> {
  return (await ctx.run('listQuotas', undefined))['quotas'] as readonly PrincipalQuota[]
}

export const describeClientQuotas = defineHandler({
  api: describeApi,
  versions: [0, 1],
  async handle(ctx, { components }) {
    try {
      for (const component of components) checkComponent(component)
      const others = components.filter(({ entityType }) => entityType !== 'user')
      // There are no quotas for client ids or addresses.
      const matchesNothing = others.length > 0
      const user = components.find(({ entityType }) => entityType === 'user')
      const matches = ({ principal }: PrincipalQuota): boolean => {
        if (user?.matchType === matchExact) return principal === `User:${user.match ?? ''}`
        return user?.matchType !== matchDefault || principal === everyone
      }
      const found = matchesNothing ? [] : (await allQuotas(ctx)).filter(matches)
      const entries = found.map(({ principal, quota }) => ({
        entity: [{ entityType: 'user', entityName: nameOf(principal) }],
        values: Object.entries(keys).flatMap(([key, field]) =>
          quota[field] === undefined ? [] : [{ key, value: quota[field] }],
        ),
      }))
      return { errorCode: 0, entries: entries.filter(({ values }) => values.length > 0) }
    } catch (error) {
      return { ...errorFields(ctx, error), entries: null }
    }
  },
  errorResponse: (_, errorCode) => ({ errorCode, entries: null }),
})

/** @throws ApiError */
function checkComponent({ entityType, match, matchType }: Component): void {
  if (!entityTypes.has(entityType))
    throw new ApiError(
      kafkaError.unsupportedVersion,
      `unsupported entity type ${entityType.slice(0, 100)}`,
    )
  if (matchType < matchExact || matchType > matchAny)
    invalidRequest(`invalid match type ${matchType}: use 0, 1 or 2`)
  if ((matchType === matchExact) !== (match !== null))
    invalidRequest('match type 0 requires a name, and the others must not have one')
}

export const alterClientQuotas = defineHandler({
  api: alterApi,
  versions: [0, 1],
  async handle(ctx, { entries, validateOnly }) {
    const results = []
    for (const { entity, values } of entries)
      try {
        const [user, ...others] = entity
        if (user?.entityType !== 'user' || others.length > 0)
          invalidRequest('quotas apply to users, not to client ids or addresses')
        const principal = user.entityName === null ? everyone : `User:${user.entityName}`
        const before = (await allQuotas(ctx)).find(each => each.principal === principal)
        const quota: { -readonly [K in keyof Quota]: Quota[K] } = { ...before?.quota }
        for (const { key, remove, value } of values) {
          const field = Object.hasOwn(keys, key) ? keys[key] : undefined
          if (field === undefined)
            invalidRequest(
              `${key.slice(0, 100)}: use ${Object.keys(keys).join(' or ')}; for other quotas, see \`logloom quota\``,
            )
          if (remove) delete quota[field]
          else if (value > 0)
            quota[field] = Math.min(Number.MAX_SAFE_INTEGER, Math.max(1, Math.round(value)))
          else invalidRequest(`${key} must be greater than 0, got ${value}`)
        }
        const isEmpty = Object.keys(quota).length === 0
        if (!validateOnly) await ctx.run('setQuota', { principal, quota: isEmpty ? null : quota })
        results.push({ entity, errorCode: 0 })
      } catch (error) {
        results.push({ entity, ...errorFields(ctx, error) })
      }
    return { entries: results }
  },
  errorResponse: ({ entries }, errorCode) => ({
    entries: entries.map(({ entity }) => ({ entity, errorCode })),
  }),
})

function nameOf(principal: string): string | null {
  return principal === everyone ? null : principal.replace(/^User:/, '')
}
