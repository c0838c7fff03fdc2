// Creates, opens and removes loglets on Kafka. Each is one topic, `PREFIX.ID`:
//
//   partitions 0 … N-1   one `PartitionLoglet` each, combined by `StripedLoglet`
//   partition N          the `ControlLog`
//
// Kafka gives the first partitions of a new topic different leaders, so the stripes are spread over its nodes.

import { CachePool } from '../cache/cache-pool.ts'
import {
  type Loglet,
  LogletClosedError,
  LogletExistsError,
  LogletLostError,
  type LogletParams,
  type LogletProvider,
} from '../contract.ts'
import type { Clock, Random } from '../ports/ports.ts'
import { StripedLoglet } from '../striped/striped-loglet.ts'
import { parseKafkaAddress } from './address.ts'
import { createTopic, deleteTopic } from './admin.ts'
import { KafkaCluster } from './cluster.ts'
import { ControlLog } from './control-log.ts'
import { hasErrorName } from './errors.ts'
import { FetchCache } from './fetch-cache.ts'
import { Partition } from './partition.ts'
import { PartitionLoglet } from './partition-loglet.ts'
import type { Connect } from './port.ts'
import { probe } from './probe.ts'
import { SettingsAudit } from './settings-audit.ts'
import { Topic } from './topic.ts'

export interface KafkaProviderOptions {
  readonly connect: Connect
  readonly clock: Clock
  readonly random: Random
  /** Default: a pool of its own. */
  readonly caches?: CachePool
  /** Called when an unsafe topic setting is found. */
  readonly onProblem?: (problem: string) => void
}

/** The client for one address. */
export interface KafkaClient {
  readonly cluster: KafkaCluster
  readonly audit: SettingsAudit
}

/** Limits the default of one stripe per Kafka node: an append waits for every stripe. */
const defaultStripesMax = 8
/** The leaves of `striped:N:kafka://…` have a suffix, and get one stripe by default. */
const segmentId = /^\d+-[0-9a-f]+$/
const leafId = /^\d+-[0-9a-f]+(\.\d+)*$/
/** Checkpoints and ownership markers always get one stripe. */
const metadataId = /^(checkpoint-\d+-[0-9a-f]+|owner-[^.]+-\d+)$/

export class KafkaLogletProvider implements LogletProvider {
  readonly kind = 'kafka'
  readonly scope = 'cluster'
  readonly volatile = false
  readonly addressed = true
  private readonly options: KafkaProviderOptions
  private readonly clientsByAddress = new Map<string, KafkaClient>()
  private readonly cache: FetchCache
  private isClosed = false

  constructor(options: KafkaProviderOptions) {
    this.options = options
    this.cache = new FetchCache(options.caches ?? new CachePool())
  }

  get clients(): readonly KafkaClient[] {
    return [...this.clientsByAddress.values()]
  }

  validate({ address = '' }: LogletParams): void {
    parseKafkaAddress(address)
  }

  /** Uses new connections, so that it tests the current credentials. */
  async prove(params: LogletParams): Promise<void> {
    const { address = '' } = params
    const { connect, clock, random } = this.options
    const cluster = new KafkaCluster(parseKafkaAddress(address), connect, clock)
    try {
      await probe(cluster, topicOf(cluster, `probe-${random.hex(4)}`))
      this.clientOf(params).cluster.id = cluster.id
    } finally {
      cluster.close()
    }
  }

  /** The placement is Kafka's cluster id, if it is known. It only serves to explain a missing topic. */
  place({ address = '' }: LogletParams): string {
    return this.clientsByAddress.get(address)?.cluster.id ?? ''
  }

  async list(params: LogletParams): Promise<readonly string[]> {
    const { cluster } = this.clientOf(params)
    return listIds(cluster)
  }

  async create(id: string, params: LogletParams): Promise<Loglet> {
    const client = this.clientOf(params)
    const { cluster } = client
    const name = topicOf(cluster, id)
    try {
      await cluster.retry(async () =>
        createTopic(cluster, name, (await stripesFor(cluster, id)) + 1),
      )
    } catch (error) {
      // An earlier attempt may have created it. The header decides.
      if (!hasErrorName(error, 'TOPIC_ALREADY_EXISTS')) throw error
    }
    const topic = await loadTopic(cluster, name)
    const creator = this.options.random.hex(8)
    if (topic.partitions.length > 1) await ControlLog.writeHeader(topic, creator)
    const control = await ControlLog.open(topic)
    if (control?.header.creator !== creator)
      throw new LogletExistsError(`the topic ${name} already exists on ${cluster.name}`, 'refused')
    return this.logletOf(client, topic, control)
  }

  async open(id: string, params: LogletParams): Promise<Loglet> {
    const client = this.clientOf(params)
    const { cluster } = client
    const topic = await loadTopic(cluster, topicOf(cluster, id)).catch((error: unknown) => {
      const { placement = '' } = params
      if (!(error instanceof LogletLostError) || placement === '' || placement === cluster.id)
        throw error
      const message = `${error.message}, which has the cluster id ${cluster.id} instead of ${placement}`
      throw new LogletLostError(message, 'unknown', error)
    })
    const control = await ControlLog.open(topic)
    if (control === undefined)
      throw new LogletLostError(
        `the topic ${topic.name} on ${cluster.name} has no header: it was deleted and created again`,
        'unknown',
      )
    return this.logletOf(client, topic, control)
  }

  async remove(id: string, params: LogletParams): Promise<void> {
    const { cluster, audit } = this.clientOf(params)
    await cluster.retry(() => deleteTopic(cluster, topicOf(cluster, id)))
    audit.forget(topicOf(cluster, id))
  }

  /** Closes all connections. Operations on loglets that are still open then fail. */
  async close(): Promise<void> {
    this.isClosed = true
    for (const { cluster } of this.clients) cluster.close()
  }

  private async logletOf(
    { cluster, audit }: KafkaClient,
    topic: Topic,
    control: ControlLog,
  ): Promise<Loglet> {
    audit.check(topic.name, () => listLogTopics(cluster))
    const stripes = Array.from(
      { length: control.header.stripes },
      (_, index) => new PartitionLoglet(new Partition(topic, index), control, this.cache),
    )
    if (stripes.length === 1) return stripes[0] as PartitionLoglet
    try {
      return await StripedLoglet.over(stripes, this.options)
    } catch (error) {
      await Promise.all(stripes.map(stripe => stripe.close()))
      throw error
    }
  }

  private clientOf({ address = '' }: LogletParams): KafkaClient {
    if (this.isClosed) throw new LogletClosedError('the Kafka provider is closed', 'refused')
    let client = this.clientsByAddress.get(address)
    if (client === undefined) {
      const { connect, clock, onProblem = () => {} } = this.options
      const cluster = new KafkaCluster(parseKafkaAddress(address), connect, clock)
      client = { cluster, audit: new SettingsAudit(cluster, onProblem) }
      this.clientsByAddress.set(address, client)
    }
    return client
  }
}

const topicOf = ({ address }: KafkaCluster, id: string): string => `${address.prefix}.${id}`

async function loadTopic(cluster: KafkaCluster, name: string): Promise<Topic> {
  const topic = new Topic(cluster, name)
  await cluster.retry(() => topic.refresh())
  return topic
}

async function listIds(cluster: KafkaCluster): Promise<readonly string[]> {
  const prefix = topicOf(cluster, '')
  const { topics } = await cluster.retry(() => cluster.metadata(null))
  return topics.flatMap(({ name }) => (name?.startsWith(prefix) ? name.slice(prefix.length) : []))
}

/** Omits the topics of other applications and logs whose names also start with the prefix. */
async function listLogTopics(cluster: KafkaCluster): Promise<readonly string[]> {
  const ids = (await listIds(cluster)).filter(id => leafId.test(id) || metadataId.test(id))
  return ids.map(id => topicOf(cluster, id))
}

async function stripesFor(cluster: KafkaCluster, id: string): Promise<number> {
  const { partitions, replicas } = cluster.address
  if (metadataId.test(id)) return 1
  if (partitions !== undefined) return partitions
  if (!segmentId.test(id)) return 1
  const { brokers } = await cluster.metadata([])
  return Math.min(Math.max(brokers.length, replicas), defaultStripesMax)
}
