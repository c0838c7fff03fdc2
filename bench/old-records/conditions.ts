// The conditions of the scenario old-records: which clients read which topic, and how the brokers are deployed.

import { ArgumentError, checkNames } from '../arguments.ts'
import type { ClientName, OldRecordsParams } from './result.ts'

export interface Topic {
  readonly name: string
  readonly partitions: number
  readonly records: number
  /** The records in each produce request, which has a batch for each partition that they hit. */
  readonly step: number
  /** A topic of one partition that gets one record in each of these requests. */
  readonly companion?: string
}

/** Brokers and their log. Its conditions share the running brokers. */
export interface Deployment {
  /** Deployments with the same name have the same topics, and share their kept data. */
  readonly log: string
  readonly topics: (p: OldRecordsParams) => readonly Topic[]
  readonly nodes?: number
  /** Flags for Logloom. */
  readonly args?: readonly string[]
  readonly hasKafka?: boolean
  readonly hasTls?: boolean
  readonly isOnS3?: boolean
}

export interface Condition {
  readonly label: string
  readonly deployment: Deployment
  /** By default, the deployment's keyed topics. */
  readonly topics?: (p: OldRecordsParams) => readonly Topic[]
  readonly clients: readonly ClientName[]
  /** What is read instead of the whole topic. */
  readonly part?: 'partition' | 'companion'
  /** The brokers' files are evicted from the page cache before each read. */
  readonly isCold?: boolean
  /** A producer's acks are timed during the reads. */
  readonly hasAcks?: boolean
}

/** One condition with one topic. Its clients and sides take turns. */
export interface Case extends Condition {
  readonly name: ConditionName
  readonly topic: Topic
}

export const valueBytes = 200
export const stepRecords = 100
/** About 64 KB. */
const largeBatchRecords = 300
/** An event stream reads no more. */
const streamPartitionsMax = 64

function keyed(partitions: number, records: number): Topic {
  const [name, companion] = [`keyed-${partitions}`, `small-${partitions}`]
  return { name, partitions, records: Math.ceil(records), step: stepRecords, companion }
}

/** A keyed topic for each partition count, or for the first. `scale` multiplies the parameter `records`. */
const each = (scale: number) => (p: OldRecordsParams) =>
  p.partitions.map(partitions => keyed(partitions, scale * p.records))
const first = (scale: number) => (p: OldRecordsParams) => each(scale)(p).slice(0, 1)

const forHttp = (p: OldRecordsParams): readonly Topic[] => [
  {
    name: 'http',
    partitions: streamPartitionsMax,
    records: Math.ceil(p.records / 4),
    step: stepRecords,
  },
]
const largeBatches = ({ records }: OldRecordsParams): readonly Topic[] => [
  { name: 'large-batches', partitions: 1, records, step: largeBatchRecords },
]

const half = first(1 / 2)
const standalone: Deployment = { log: 'standalone', topics: each(1), hasKafka: true }
const mixed: Deployment = {
  log: 'mixed',
  topics: p => [...half(p), ...forHttp(p), ...largeBatches(p)],
}
const single = ['java', 'sdk'] as const
const groups = ['java-group', 'sdk-group'] as const
const both = [...single, ...groups] as const

const table = {
  warm: { label: 'all partitions', deployment: standalone, clients: [...both, 'platformatic'] },
  acks: { label: 'with a producer', deployment: standalone, clients: groups, hasAcks: true },
  'cold-partition': {
    label: 'one cold partition',
    deployment: standalone,
    clients: single,
    part: 'partition',
    isCold: true,
  },
  'cold-topic': {
    label: 'a small cold topic',
    deployment: standalone,
    clients: single,
    part: 'companion',
    isCold: true,
  },
  cold: { label: 'all partitions, cold', deployment: standalone, clients: both, isCold: true },
  subscriptions: {
    label: 'single subscriptions',
    deployment: mixed,
    topics: half,
    clients: ['subscribe'],
  },
  browser: { label: 'in a browser', deployment: mixed, topics: half, clients: ['browser'] },
  http: { label: 'over HTTP', deployment: mixed, topics: forHttp, clients: ['sse', 'pages'] },
  'large-batches': {
    label: 'large cold batches',
    deployment: mixed,
    topics: largeBatches,
    clients: [...single, 'subscribe'],
    isCold: true,
  },
  sql: {
    label: 'an SQL scan',
    deployment: { ...mixed, args: ['--sql'] },
    topics: half,
    clients: ['sql'],
  },
  tls: { label: 'with TLS', deployment: { ...mixed, hasTls: true }, topics: half, clients: both },
  unsorted: {
    label: 'unsorted files',
    deployment: { log: 'unsorted', topics: each(1 / 4), args: ['--sort-files=false'] },
    clients: both,
  },
  s3: {
    label: 'on S3',
    // By default, this is twice the broker's cache of blocks.
    deployment: { log: 's3', topics: half, isOnS3: true },
    clients: both,
  },
  'three-nodes': {
    label: 'three nodes',
    deployment: { log: 'three-nodes', topics: half, nodes: 3, hasKafka: true },
    clients: both,
  },
  tenfold: {
    label: 'ten times the size',
    deployment: { log: 'tenfold', topics: first(10), hasKafka: true },
    clients: single,
  },
} as const satisfies Record<string, Condition>

export type ConditionName = keyof typeof table
/** In the order in which they run. Within a deployment, the cold ones come last. */
export const conditions: Readonly<Record<ConditionName, Condition>> = table
export const conditionNames = Object.keys(table) as readonly ConditionName[]

/**
 * The cases that `p.conditions` selects, each with the clients that `p.clients` allows. An item is `NAME`, or
 * `NAME:PARTITIONS` for one of its topics.
 * @throws ArgumentError if an item selects nothing
 */
export function selectCases(p: OldRecordsParams): readonly Case[] {
  const all = conditionNames.flatMap(name => {
    const condition = conditions[name]
    const clients = condition.clients.filter(client => p.clients.includes(client))
    const topics = condition.topics?.(p) ?? condition.deployment.topics(p)
    return topics.map(topic => ({ ...condition, name, topic, clients }))
  })
  const itemsOf = ({ name, topic }: Case) => [name, `${name}:${topic.partitions}`]
  checkNames('conditions', p.conditions, [...new Set(all.flatMap(itemsOf))])
  const chosen = all.filter(
    one => one.clients.length > 0 && itemsOf(one).some(item => p.conditions.includes(item)),
  )
  if (chosen.length === 0) throw new ArgumentError('none of these conditions has these clients')
  return chosen
}
