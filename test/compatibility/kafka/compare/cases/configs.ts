// DescribeConfigs, AlterConfigs, IncrementalAlterConfigs, ListConfigResources.

import {
  alterConfigs,
  describeConfigs,
  incrementalAlterConfigs,
  listConfigResources,
  resourceTypes,
} from '../../../../../wire/kafka/messages/configs.ts'
import type { Side } from '../../../../support/kafka/side.ts'
import { makeTopic } from '../../../../support/kafka/steps.ts'
import { type Case, suite } from '../suite.ts'

interface DescribeOptions {
  readonly type?: number
  /** Default: the shared topic. */
  readonly name?: string
  readonly names?: readonly string[] | null
  readonly synonyms?: boolean
}

function show(side: Side, options: DescribeOptions) {
  const resource = {
    resourceType: options.type ?? resourceTypes.topic,
    resourceName: options.name ?? side.found.full.name,
    configNames: options.names ?? null,
  }
  const includeSynonyms = options.synonyms ?? false
  return side.request(describeConfigs, { resources: [resource], includeSynonyms })
}

const shown =
  (options: DescribeOptions): Case =>
  side =>
    show(side, options)

const { broker, brokerLogger, clientMetrics, group, topic } = resourceTypes

export const describeConfigsSuite = suite(describeConfigs, {
  'all settings of a topic': shown({}),
  'settings with their synonyms': shown({ names: ['retention.ms'], synonyms: true }),
  'one setting': shown({ names: ['cleanup.policy'] }),
  'an unknown setting': shown({ names: ['no.such.setting'] }),
  'no settings': shown({ names: [] }),
  'an unknown topic': shown({ name: 'none-at-all' }),
  'a name that is not allowed': shown({ name: 'not/allowed' }),
  'a topic override': async side => {
    const { name } = await makeTopic(side, 'set', 1, { 'retention.ms': '3600000' })
    await show(side, { name, names: ['retention.ms'], synonyms: true })
  },
  'a broker setting': shown({ type: broker, name: '1', names: ['num.partitions'] }),
  'an unknown broker': shown({ type: broker, name: '77' }),
  'a non-numeric broker id': shown({ type: broker, name: 'first' }),
  'the defaults of all brokers': shown({ type: broker, name: '' }),
  'the loggers of a broker': async side => {
    const names = ['no.such.logger']
    await show(side, { type: brokerLogger, name: '1', names })
  },
  'settings of client metrics': shown({ type: clientMetrics, name: 'none' }),
  'settings of a group': shown({ type: group, name: 'none', names: [] }),
  'a type that does not exist': shown({ type: 99, name: 'x' }),
  'no resources': side => side.request(describeConfigs, { resources: [], includeSynonyms: false }),
  'a topic twice': side => {
    const resource = { resourceType: topic, resourceName: side.found.full.name, configNames: [] }
    const request = { resources: [resource, resource], includeSynonyms: false }
    return side.request(describeConfigs, request)
  },
})

type Pair = readonly [name: string, value: string | null]

interface AlterOptions {
  readonly type?: number
  /** Default: a new topic. */
  readonly name?: string
  readonly configs?: readonly Pair[]
  readonly validateOnly?: boolean
  readonly times?: number
}

/**
 * Describes the settings once Kafka has propagated the change. Changes propagate in order, so it waits for a later one.
 */
async function showChanged(side: Side, name: string): Promise<void> {
  const configs = [{ name: lastChanged, operation: 0, value: '7' }]
  const resource = { resourceType: topic, resourceName: name }
  const resources = [{ ...resource, configs }]
  await side.prepare(incrementalAlterConfigs, { resources, validateOnly: false }, 1)
  const query = { resources: [{ ...resource, configNames: names }], includeSynonyms: false }
  await side.requestUntil(describeConfigs, query, 4, response =>
    response.resources.every(({ configs }) =>
      configs.some(config => config.name === lastChanged && config.value === '7'),
    ),
  )
}

const before = { 'retention.ms': '3600000', 'cleanup.policy': 'compact' }
const lastChanged = 'segment.jitter.ms'
const names = ['retention.ms', 'cleanup.policy', 'segment.ms', lastChanged]

function alterCase({ configs = [], times = 1, type = topic, ...options }: AlterOptions): Case {
  return async side => {
    const resourceName = options.name ?? (await makeTopic(side, 'set', 1, before)).name
    const resource = {
      resourceType: type,
      resourceName,
      configs: configs.map(([name, value]) => ({ name, value })),
    }
    const { validateOnly = false } = options
    const resources = Array.from({ length: times }, () => resource)
    await side.request(alterConfigs, { resources, validateOnly })
    if (options.name === undefined) await showChanged(side, resourceName)
  }
}

export const alterConfigsSuite = suite(alterConfigs, {
  'another setting': alterCase({ configs: [['segment.ms', '100000']] }),
  'no settings': alterCase({}),
  'a setting, validate only': alterCase({
    configs: [['segment.ms', '100000']],
    validateOnly: true,
  }),
  'an unknown setting': alterCase({ configs: [['no.such.setting', '1']] }),
  'a wrong value': alterCase({ configs: [['segment.ms', 'soon']] }),
  'no value': alterCase({ configs: [['segment.ms', null]] }),
  'an unknown topic': alterCase({ name: 'none-at-all', configs: [['segment.ms', '100000']] }),
  'an unknown broker': alterCase({ type: broker, name: '77' }),
  'a type that does not exist': alterCase({ type: 99, name: 'x' }),
  'a topic twice': alterCase({ configs: [['segment.ms', '100000']], times: 2 }),
  'no resources': side => side.request(alterConfigs, { resources: [], validateOnly: false }),
})

const operations = { set: 0, delete: 1, append: 2, subtract: 3 } as const

type Change = readonly [operation: number, name: string, value: string | null]

interface IncrementalAlterOptions extends Omit<AlterOptions, 'configs'> {
  readonly changes?: readonly Change[]
}

function incrementalAlterCase({
  changes = [],
  times = 1,
  type = topic,
  ...options
}: IncrementalAlterOptions): Case {
  return async side => {
    const resourceName = options.name ?? (await makeTopic(side, 'set', 1, before)).name
    const resource = {
      resourceType: type,
      resourceName,
      configs: changes.map(([operation, name, value]) => ({ operation, name, value })),
    }
    const { validateOnly = false } = options
    const resources = Array.from({ length: times }, () => resource)
    await side.request(incrementalAlterConfigs, { resources, validateOnly })
    if (options.name === undefined) await showChanged(side, resourceName)
  }
}

export const incrementalAlterConfigsSuite = suite(incrementalAlterConfigs, {
  'a setting': incrementalAlterCase({ changes: [[operations.set, 'segment.ms', '100000']] }),
  'deleting a setting': incrementalAlterCase({
    changes: [[operations.delete, 'retention.ms', null]],
  }),
  'deleting a setting that is not set': incrementalAlterCase({
    changes: [[operations.delete, 'segment.ms', null]],
  }),
  'appending to a list': incrementalAlterCase({
    changes: [[operations.append, 'cleanup.policy', 'delete']],
  }),
  'subtracting from a list': incrementalAlterCase({
    changes: [[operations.subtract, 'cleanup.policy', 'compact']],
  }),
  'appending to a non-list setting': incrementalAlterCase({
    changes: [[operations.append, 'segment.ms', '1']],
  }),
  'a setting without a value': incrementalAlterCase({
    changes: [[operations.set, 'segment.ms', null]],
  }),
  'a setting twice': incrementalAlterCase({
    changes: [
      [operations.set, 'segment.ms', '100000'],
      [operations.set, 'segment.ms', '200000'],
    ],
  }),
  'an unknown setting': incrementalAlterCase({
    changes: [[operations.set, 'no.such.setting', '1']],
  }),
  'deleting an unknown setting': incrementalAlterCase({
    changes: [[operations.delete, 'no.such.setting', null]],
  }),
  'a wrong value': incrementalAlterCase({ changes: [[operations.set, 'segment.ms', 'soon']] }),
  'no changes': incrementalAlterCase({}),
  'a setting, validate only': incrementalAlterCase({
    changes: [[operations.set, 'segment.ms', '100000']],
    validateOnly: true,
  }),
  'an unknown topic': incrementalAlterCase({
    name: 'none-at-all',
    changes: [[operations.set, 'segment.ms', '100000']],
  }),
  'a topic twice': incrementalAlterCase({
    changes: [[operations.set, 'segment.ms', '100000']],
    times: 2,
  }),
  'a type that does not exist': incrementalAlterCase({ type: 99, name: 'x' }),
  'no resources': side =>
    side.request(incrementalAlterConfigs, { resources: [], validateOnly: false }),
})

/** Other cases create topics concurrently. */
function listCase(types: readonly number[]): Case {
  return async side => {
    const request = { resourceTypes: types }
    const { resources, ...rest } = await side.prepare(listConfigResources, request, side.version)
    const { name } = side.found.full
    const isShown = (each: (typeof resources)[number]): boolean =>
      each.resourceType !== topic || each.resourceName === name
    side.note('ListConfigResources', { ...rest, resources: resources.filter(isShown) })
  }
}

export const listConfigResourcesSuite = suite(listConfigResources, {
  topics: listCase([topic]),
  brokers: listCase([broker]),
  'client metrics': listCase([clientMetrics]),
  'a type that does not exist': listCase([99]),
})
