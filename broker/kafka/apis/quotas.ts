// DescribeClientQuotas, AlterClientQuotas (KIP-546). A user's byte rates are those of its principal's quota; all other
// limits are client quotas.

import type { RequestOf } from '../../../wire/kafka/codec/api.ts'
import {
  alterClientQuotas as alterApi,
  describeClientQuotas as describeApi,
} from '../../../wire/kafka/messages/security.ts'
import type { QuotaEntity } from '../../../wire/responses/security.ts'
import { everyone } from '../../core/security/acl.ts'
import {
  type ClientQuota,
  type ClientQuotaEntry,
  type ClientQuotaKind,
  entityKey,
  readClientQuota,
  readEntity,
} from '../../core/security/client-quota.ts'
import type { Quota } from '../../core/security/quota.ts'
import { defineHandler, type RequestContext } from '../api-handler.ts'
import { ApiError, invalidRequest, kafkaError } from '../errors.ts'
import { findDuplicates } from '../find-duplicates.ts'
import { securityErrorFields } from '../security-errors.ts'

const kinds: ReadonlyMap<string, ClientQuotaKind> = new Map([
  ['producer_byte_rate', 'producerByteRate'],
  ['consumer_byte_rate', 'consumerByteRate'],
  ['request_percentage', 'requestPercentage'],
  ['controller_mutation_rate', 'controllerMutationRate'],
  ['connection_creation_rate', 'connectionCreationRate'],
])

const entityFields: ReadonlyMap<string, keyof QuotaEntity> = new Map([
  ['user', 'principal'],
  ['client-id', 'clientId'],
  ['ip', 'ip'],
])

/** Match types of a filter component. */
const matchExact = 0
const matchAny = 2

type Component = RequestOf<typeof describeApi>['components'][number]
type Entry = RequestOf<typeof alterApi>['entries'][number]

export const describeClientQuotas = defineHandler({
  api: describeApi,
  versions: [0, 1],
  async handle(ctx, { components, strict }) {
    try {
      checkComponents(components)
      const matches = ({ entity }: Pick<Entry, 'entity'>): boolean =>
        (!strict || entity.length === components.length) &&
        components.every(({ entityType, match, matchType }) => {
          const part = entity.find(each => each.entityType === entityType)
          return part !== undefined && (matchType === matchAny || part.entityName === match)
        })
      const entries = (await allQuotas(ctx)).map(({ entity, quota }) => ({
        entity: kafkaEntity(entity),
        values: [...kinds].flatMap(([key, kind]) =>
          quota[kind] === undefined ? [] : [{ key, value: quota[kind] }],
        ),
      }))
      return {
        errorCode: 0,
        entries: entries.filter(each => each.values.length > 0 && matches(each)),
      }
    } catch (error) {
      return { ...securityErrorFields(ctx, error), entries: null }
    }
  },
  errorResponse: (_, errorCode) => ({ errorCode, entries: null }),
})

async function allQuotas(ctx: RequestContext): Promise<readonly ClientQuotaEntry[]> {
  const clients = (await ctx.run('listClientQuotas', undefined))['quotas'] as ClientQuotaEntry[]
  const all = new Map(clients.map(each => [entityKey(each.entity), each]))
  for (const [principal, quota] of ctx.context.broker.security.quotas()) {
    const key = entityKey({ principal })
    all.set(key, { entity: { principal }, quota: { ...quota, ...all.get(key)?.quota } })
  }
  return [...all.values()]
}

/** @throws ApiError */
function checkComponents(components: readonly Component[]): void {
  const types = components.map(({ entityType }) => entityType)
  for (const { entityType, match, matchType } of components) {
    if (entityType === '') invalidRequest('the entity type is empty')
    if (!entityFields.has(entityType))
      throw new ApiError(
        kafkaError.unsupportedVersion,
        `unsupported entity type ${entityType.slice(0, 100)}`,
      )
    if (matchType < matchExact || matchType > matchAny)
      invalidRequest(`invalid match type ${matchType}: use 0, 1 or 2`)
    if ((matchType === matchExact) !== (match !== null))
      invalidRequest('match type 0 requires a name, and the others must not have one')
  }
  if (findDuplicates(types).size > 0 || (types.includes('ip') && types.length > 1))
    invalidRequest('filter by user, client-id, both, or ip')
}

export const alterClientQuotas = defineHandler({
  api: alterApi,
  versions: [0, 1],
  async handle(ctx, { entries, validateOnly }) {
    const results = []
    for (const { entity, values } of entries)
      try {
        ctx.caller.access?.requireCluster('alterConfigs')
        await alter(ctx, entityOf(entity), values, validateOnly)
        results.push({ entity, errorCode: 0 })
      } catch (error) {
        results.push({ entity, ...securityErrorFields(ctx, error) })
      }
    return { entries: results }
  },
  errorResponse: ({ entries }, errorCode) => ({
    entries: entries.map(({ entity }) => ({ entity, errorCode })),
  }),
})

async function alter(
  ctx: RequestContext,
  entity: QuotaEntity,
  values: Entry['values'],
  validateOnly: boolean,
): Promise<void> {
  const { broker } = ctx.context
  await broker.fresh()
  if (findDuplicates(values.map(({ key }) => key)).size > 0) invalidRequest('duplicate quota key')
  const user = entity.clientId === undefined ? entity.principal : undefined
  const ofUser = values.filter(({ key }) => user !== undefined && key.endsWith('_byte_rate'))
  const ofClient = values.filter(each => !ofUser.includes(each))
  const userQuota = withChanges(user === undefined ? {} : broker.security.ownQuota(user), ofUser)
  const before = broker.security.clientQuota(entity)
  const changed = withChanges(before, ofClient)
  const quota = changed && readClientQuota(entity, changed)
  if (validateOnly) return
  // This comes first, because it fails during a rolling upgrade.
  if (ofClient.length > 0 && (quota !== null || before !== undefined))
    await ctx.run('setClientQuota', { entity, quota })
  if (user !== undefined && ofUser.length > 0)
    await ctx.run('setQuota', { principal: user, quota: userQuota })
}

/** Returns null if no limit remains. @throws ApiError */
function withChanges(
  before: (Quota & ClientQuota) | undefined,
  values: Entry['values'],
): (Quota & ClientQuota) | null {
  const quota = { ...before }
  for (const { key, remove, value } of values) {
    const kind = kinds.get(key)
    if (kind === undefined)
      invalidRequest(
        `${key.slice(0, 100)}: use ${[...kinds.keys()].join(', ')}; for other quotas, see \`logloom quota\``,
      )
    const limit = kind.endsWith('ByteRate') ? Math.max(1, Math.round(value)) : value
    if (remove) delete quota[kind]
    else if (value > 0) quota[kind] = Math.min(Number.MAX_SAFE_INTEGER, limit)
    else invalidRequest(`${key} must be greater than 0, got ${value}`)
  }
  return Object.keys(quota).length === 0 ? null : quota
}

/** @throws ApiError, INVALID_REQUEST */
function entityOf(parts: Entry['entity']): QuotaEntity {
  const fields: Record<string, string | null> = {}
  for (const { entityType, entityName } of parts) {
    const field = entityFields.get(entityType)
    if (field === undefined || field in fields)
      invalidRequest(`unknown or duplicate entity type ${entityType.slice(0, 100)}`)
    fields[field] = field === 'principal' ? `User:${entityName ?? '*'}` : entityName
  }
  return readEntity(fields)
}

function kafkaEntity(entity: QuotaEntity): Entry['entity'] {
  const { principal } = entity
  const user = principal === everyone ? null : principal?.slice('User:'.length)
  return [...entityFields].flatMap(([entityType, field]) => {
    const entityName = field === 'principal' ? user : entity[field]
    return entityName === undefined ? [] : [{ entityType, entityName }]
  })
}
