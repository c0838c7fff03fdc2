// DescribeConfigs, AlterConfigs, IncrementalAlterConfigs, ListConfigResources. Broker configs are read-only.

import { allSliced } from '../../../wire/async/time-slice.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import {
  alterConfigs as alterApi,
  configSources,
  describeConfigs as describeApi,
  incrementalAlterConfigs as incrementalApi,
  listConfigResources as listApi,
  resourceTypes,
} from '../../../wire/kafka/messages/configs.ts'
import { hooksOf } from '../../service/topic-hooks.ts'
import { defineHandler, errorFields, type RequestContext } from '../api-handler.ts'
import type { BrokerNode, ReplicationDefaults } from '../cluster-metadata.ts'
import {
  brokerNames,
  type DescribedConfig,
  describeBrokerConfigs,
  describeTopicConfigs,
} from '../config-defs.ts'
import { parseConfigEntries, requireValue } from '../config-entries.ts'
import { splitList } from '../config-values.ts'
import { ApiError, invalidRequest, kafkaError } from '../errors.ts'
import { findDuplicates } from '../find-duplicates.ts'
import {
  alterGroupConfigs,
  type ComputeChanges,
  describeGroupConfigs,
  listGroupResources,
} from './group-configs.ts'

interface Resource {
  readonly resourceType: number
  readonly resourceName: string
}

/** The values of Kafka's AlterConfigOp.OpType. */
const opType = { set: 0, delete: 1, append: 2, subtract: 3 } as const

/** Error messages for the resource types that cannot be altered. */
const readOnlyReasons: Readonly<Record<number, string>> = {
  [resourceTypes.brokerLogger]: 'the log level can only be changed at startup, with --log-level',
  [resourceTypes.clientMetrics]: 'client metrics (KIP-714) are not supported',
}

/** `kafka-reassign-partitions` sets these. A reassignment moves nothing here, so there is nothing to throttle. */
const reassignmentThrottles: ReadonlySet<string> = new Set([
  'leader.replication.throttled.rate',
  'follower.replication.throttled.rate',
  'replica.alter.log.dirs.io.max.bytes.per.second',
])

export const describeConfigs = defineHandler({
  api: describeApi,
  versions: [1, 4],
  async handle(ctx, { includeDocumentation, includeSynonyms, resources }) {
    const replication = ctx.metadata.replication(ctx.localEndpoint)
    const format = (all: readonly DescribedConfig[]) =>
      all.map(each => ({
        ...each,
        documentation: includeDocumentation ? each.documentation : null,
        synonyms: includeSynonyms ? synonymsOf(each) : [],
      }))
    // Most topics have the same settings, and tools describe thousands of them at once.
    const shared = new Map<string, ReturnType<typeof format>>()
    const configsOfTopic = async (name: string) => {
      ctx.caller.access?.require('topic', name, 'describeConfigs')
      await ctx.topics.fresh()
      const { config } = await ctx.topics.find(name)
      return shared.getOrInsertComputed(JSON.stringify(config), () =>
        format(describeTopicConfigs(ctx.context, config, replication)),
      )
    }
    const describe = async ({ configNames, ...resource }: (typeof resources)[number]) => {
      try {
        const all =
          resource.resourceType === resourceTypes.topic
            ? await configsOfTopic(resource.resourceName)
            : format(await configsOf(ctx, resource, replication))
        const configs = configNames?.length
          ? all.filter(({ name }) => configNames.includes(name))
          : all
        return { ...resource, errorCode: 0, configs }
      } catch (error) {
        return { ...resource, ...errorFields(ctx, error) }
      }
    }
    return { resources: await allSliced(resources, describe) }
  },
  errorResponse: ({ resources }, errorCode) => ({
    resources: resources.map(({ resourceName, resourceType }) => ({
      resourceName,
      resourceType,
      errorCode,
    })),
  }),
})

/** As in Kafka, a topic's default goes by the name of the broker setting. */
function synonymsOf({ fallback, name, source, value }: DescribedConfig) {
  const brokerName = brokerNames.get(name) ?? name
  if (fallback !== undefined) {
    const inherited = { name: brokerName, value: fallback, source: configSources.default }
    return [{ name, value, source }, inherited]
  }
  return [{ name: brokerName, value, source }]
}

const withoutConfigs: ReadonlySet<number> = new Set([
  resourceTypes.brokerLogger,
  resourceTypes.clientMetrics,
])

/** For a resource that is not a topic. */
async function configsOf(
  ctx: RequestContext,
  { resourceName: name, resourceType }: Resource,
  replication: ReplicationDefaults,
): Promise<readonly DescribedConfig[]> {
  const { caller, context } = ctx
  if (resourceType === resourceTypes.group) return describeGroupConfigs(ctx, name)
  if (withoutConfigs.has(resourceType)) return []
  if (resourceType !== resourceTypes.broker) invalidRequest(`unknown resource type ${resourceType}`)
  caller.access?.requireCluster('describeConfigs')
  // An empty name selects the cluster-wide dynamic defaults, of which there are none.
  if (name === '') return []
  return describeBrokerConfigs(context.settings, replication, findBroker(ctx, name))
}

/** @throws ApiError */
function findBroker({ localEndpoint, metadata }: RequestContext, name: string): BrokerNode {
  const node = metadata.brokers(localEndpoint).find(({ nodeId }) => String(nodeId) === name)
  return node ?? invalidRequest(`unknown broker ${name.slice(0, 100)}`)
}

/** Resets all configs that are not in the request to their defaults, except those of applications. */
export const alterConfigs = defineHandler({
  api: alterApi,
  versions: [0, 2],
  async handle(ctx, { resources, validateOnly }) {
    const alter = async ({ configs, ...resource }: (typeof resources)[number]) => {
      return alterResource(ctx, resource, validateOnly, before => {
        const config = parseConfigEntries(configs)
        const kept = { ...hooksOf(ctx.context, { config: before })?.defaults.config, ...config }
        // Tools leave out what is shown as read-only.
        const isReset = (name: string): boolean => !(name in kept) && !name.startsWith('logloom.')
        return { config, unset: Object.keys(before).filter(isReset) }
      })
    }
    return { resources: await allSliced(resources, alter) }
  },
  errorResponse: ({ resources }, errorCode) => ({
    resources: resources.map(resource => ({ ...resource, errorCode })),
  }),
})

export const incrementalAlterConfigs = defineHandler({
  api: incrementalApi,
  versions: [0, 1],
  async handle(ctx, { resources, validateOnly }) {
    const duplicates = findDuplicates(resources.map(keyOf))
    const alter = async ({ configs, ...resource }: (typeof resources)[number]) =>
      alterResource(ctx, resource, validateOnly, before => {
        if (
          duplicates.has(keyOf(resource)) ||
          new Set(configs.map(({ name }) => name)).size < configs.length
        )
          invalidRequest('duplicate resource or config name in the request')
        const config: Record<string, string> = {}
        const unset: string[] = []
        for (const each of configs) {
          const { name, operation } = each
          if (operation === opType.delete) unset.push(name)
          else if (operation === opType.set) config[name] = requireValue(each)
          else config[name] = applyListOp(ctx, name, operation, before[name], requireValue(each))
        }
        return { config, unset }
      })
    return { resources: await allSliced(resources, alter) }
  },
  errorResponse: ({ resources }, errorCode) => ({
    resources: resources.map(resource => ({ ...resource, errorCode })),
  }),
})

const keyOf = ({ resourceName, resourceType }: Resource): string =>
  `${resourceType} ${resourceName}`

function applyListOp(
  ctx: RequestContext,
  name: string,
  operation: number,
  before: string | undefined,
  value: string,
): string {
  if (ctx.context.applications.topicSettings[name]?.type !== 'list')
    throw new ApiError(kafkaError.invalidConfig, `${name} is not a list: set or delete it`)
  const items = splitList(value)
  const current = splitList(before ?? (name === 'cleanup.policy' ? 'delete' : ''))
  if (operation === opType.append) return [...new Set([...current, ...items])].join(',')
  return current.filter(item => !items.includes(item)).join(',')
}

async function alterResource(
  ctx: RequestContext,
  resource: Resource,
  dryRun: boolean,
  computeChanges: ComputeChanges,
) {
  const { resourceName: topic, resourceType } = resource
  try {
    if (resourceType === resourceTypes.group) {
      await alterGroupConfigs(ctx, resource.resourceName, dryRun, computeChanges)
      return { ...resource, errorCode: 0 }
    }
    if (resourceType === resourceTypes.broker) {
      ctx.caller.access?.requireCluster('alterConfigs')
      if (resource.resourceName !== '') findBroker(ctx, resource.resourceName)
      // A broker has no dynamic settings, so deleting one changes nothing.
      if (Object.keys(computeChanges({}).config).every(name => reassignmentThrottles.has(name)))
        return { ...resource, errorCode: 0 }
      invalidRequest(
        'broker settings can only be changed at startup: see docs/reference/configuration.md',
      )
    }
    if (resourceType !== resourceTypes.topic)
      invalidRequest(readOnlyReasons[resourceType] ?? `unknown resource type ${resourceType}`)
    ctx.caller.access?.require('topic', topic, 'alterConfigs')
    const { config: before } = await ctx.topics.find(topic)
    const { config, unset } = computeChanges(before)
    if (Object.keys(config).length + unset.length > 0)
      await ctx.run('alterTopic', { topic, config, unset, fromKafka: true, dryRun })
    return { ...resource, errorCode: 0 }
  } catch (error) {
    return { ...resource, ...errorFields(ctx, error) }
  }
}

export const listConfigResources = defineHandler({
  api: listApi,
  versions: [0, 1],
  async handle(ctx, { resourceTypes: requested }) {
    const includes = (type: number): boolean => requested.length === 0 || requested.includes(type)
    const listed = includes(resourceTypes.topic) ? await ctx.run('listTopics', undefined) : {}
    const topics = (listed['topics'] as readonly Frame[] | undefined) ?? []
    const brokers = includes(resourceTypes.broker) ? ctx.metadata.brokers(ctx.localEndpoint) : []
    const groups = includes(resourceTypes.group) ? await listGroupResources(ctx) : []
    return {
      errorCode: 0,
      resources: [
        ...groups.map(resourceName => ({ resourceName, resourceType: resourceTypes.group })),
        ...topics.map(({ topic }) => ({
          resourceName: String(topic),
          resourceType: resourceTypes.topic,
        })),
        ...brokers.map(({ nodeId }) => ({
          resourceName: String(nodeId),
          resourceType: resourceTypes.broker,
        })),
      ],
    }
  },
  errorResponse: (_, errorCode) => ({ errorCode, resources: [] }),
})
