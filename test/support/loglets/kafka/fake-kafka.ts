// Three Kafka nodes in memory, behind the loglet's port and in simulated time. Replication is instantaneous. An
// isolated node keeps answering from its last state, as `test/chaos/reliability/kafka-leaders.ts` shows for real ones.

import {
  codeOf,
  type ErrorName,
  KafkaError,
  permanentError,
} from '../../../../loglets/kafka/errors.ts'
import type { ClientApi, Connect, Connection } from '../../../../loglets/kafka/port.ts'
import type { Clock, Random } from '../../../../loglets/ports/ports.ts'
import type { RequestOf } from '../../../../wire/kafka/codec/api.ts'
import type { metadata } from '../../../../wire/kafka/messages/cluster.ts'
import type { describeConfigs } from '../../../../wire/kafka/messages/configs.ts'
import type { fetch, listOffsets } from '../../../../wire/kafka/messages/records.ts'
import type {
  createTopics,
  deleteRecords,
  deleteTopics,
} from '../../../../wire/kafka/messages/topics.ts'
import { FakePartition } from './fake-partition.ts'

export interface FakeTopic {
  readonly id: string
  readonly configs: Map<string, string | null>
  readonly partitions: FakePartition[]
}

type Topics = Map<string, FakeTopic>

/** A fault for one Produce request. Without `error`, the connection closes instead of a response. */
export interface ProduceFault {
  readonly isStored: boolean
  readonly error?: ErrorName
}

interface ProduceRequest {
  readonly topics: readonly {
    readonly name: string
    readonly partitions: readonly { readonly index: number; readonly records: Uint8Array[] }[]
  }[]
}

const nodeIds = [0, 1, 2]
const unknownTopic = codeOf('UNKNOWN_TOPIC_OR_PARTITION')

export class FakeKafka {
  readonly topics: Topics = new Map()
  /** The names of all requests so far. */
  readonly requests: string[] = []
  fetchedBytes = 0
  openConnections = 0
  /** Values that replace those of a new topic. */
  readonly forcedConfigs = new Map<string, string>()
  /** Requests that fail without being sent, as on a new connection after a password was changed. */
  readonly refused = new Set<string>()
  canDeleteTopics = true
  clusterId = 'first'
  /** In ZooKeeper mode: the only node that creates and deletes topics. */
  controllerId: number | undefined
  onProduce: () => ProduceFault | undefined = () => undefined
  private readonly clock: Clock
  private readonly random: Random
  private readonly states = new Map<number, 'killed' | 'paused' | Topics>()
  private lastId = 0
  private pollers: (() => void)[] = []

  constructor(clock: Clock, random: Random) {
    this.clock = clock
    this.random = random
  }

  /** Host `kN` is node N. */
  readonly connect: Connect = host => this.connectionTo(Number(host[1]))

  partition(topic: string, index = 0): FakePartition {
    return this.topics.get(topic)?.partitions[index] as FakePartition
  }

  /** Other replicas take over the node's partitions after `electionMs`. */
  fail(node: number, how: 'killed' | 'paused' | 'isolated', electionMs = 0): void {
    const copies = [...this.topics].map(([name, topic]): [string, FakeTopic] => [
      name,
      { ...topic, partitions: topic.partitions.map(each => each.clone()) },
    ])
    this.states.set(node, how === 'isolated' ? new Map(copies) : how)
    void this.clock.sleep(electionMs).then(() => {
      for (const partition of [...this.topics.values()].flatMap(each => each.partitions))
        if (partition.leaderId === node) {
          partition.leaderId = partition.replicaNodes.find(id => !this.states.has(id)) ?? node
          partition.leaderEpoch++
        }
    })
  }

  heal(): void {
    this.states.clear()
  }

  private connectionTo(node: number): Connection {
    const rejects = new Set<(error: Error) => void>()
    let previous = Promise.resolve()
    const connection = {
      isUsable: true,
      send: <Q, R>({ name }: ClientApi<Q, R>, request: Q): Promise<R> =>
        new Promise((resolve, reject) => {
          if (this.states.get(node) === 'killed' || !connection.isUsable)
            throw new KafkaError(`cannot connect to node ${node}`, { outcome: 'refused' })
          if (this.refused.has(name)) throw permanentError('Kafka rejected the credentials')
          this.requests.push(name)
          rejects.add(reject)
          // Like Kafka, it may still execute a request whose connection has closed.
          previous = previous.then(async () => {
            await this.clock.sleep(this.random.next())
            while (this.states.get(node) === 'paused') await this.clock.sleep(500)
            const isUp = this.states.get(node) !== 'killed'
            const response = isUp ? await this.handle(node, name, request as never) : undefined
            if (response === undefined) connection.close()
            else resolve(response as R)
            rejects.delete(reject)
          })
        }),
      close: () => {
        if (connection.isUsable) this.openConnections--
        connection.isUsable = false
        for (const reject of rejects) reject(new KafkaError(`node ${node} closed the connection`))
      },
    }
    this.openConnections++
    return connection
  }

  private async handle(node: number, name: string, request: never): Promise<unknown> {
    // An isolated node cannot forward these to the controller.
    if (this.viewOf(node) !== this.topics && /Topics|InitProducerId/.test(name))
      return this.clock.sleep(60_000)
    if (name.endsWith('Topics') && node !== (this.controllerId ?? node))
      return { topics: [{ errorCode: codeOf('NOT_CONTROLLER') }] }
    const handlers: Record<string, () => unknown> = {
      Metadata: () => this.metadata(node, request),
      Produce: () => this.produce(node, request),
      Fetch: () => this.fetch(node, request),
      ListOffsets: () => this.listOffsets(node, request),
      DeleteRecords: () => this.deleteRecords(node, request),
      CreateTopics: () => this.createTopics(request),
      DeleteTopics: () => this.deleteTopics(request),
      DescribeConfigs: () => this.describeConfigs(request),
      InitProducerId: () => ({ errorCode: 0, producerId: ++this.lastId, producerEpoch: 0 }),
    }
    return (handlers[name] as () => unknown)()
  }

  private viewOf(node: number): Topics {
    const state = this.states.get(node)
    return state instanceof Map ? state : this.topics
  }

  /** The result for one partition, in the shape that all responses share. */
  private onLeader(
    node: number,
    name: string,
    { index, currentLeaderEpoch = -1 }: { index: number; currentLeaderEpoch?: number },
    work: (partition: FakePartition) => object,
  ) {
    const partition = this.viewOf(node).get(name)?.partitions[index]
    const result = ((): object => {
      if (partition === undefined) return { errorCode: unknownTopic }
      if (currentLeaderEpoch >= 0 && currentLeaderEpoch !== partition.leaderEpoch)
        return { errorCode: codeOf('FENCED_LEADER_EPOCH') }
      if (partition.leaderId !== node) return { errorCode: codeOf('NOT_LEADER_OR_FOLLOWER') }
      return { errorCode: 0, ...work(partition) }
    })()
    return { errorCode: 0, topics: [{ partitions: [result] }] }
  }

  private metadata(node: number, { topics }: RequestOf<typeof metadata>) {
    const view = this.viewOf(node)
    const names = topics?.map(({ name }) => name as string) ?? [...view.keys()]
    return {
      clusterId: this.clusterId,
      controllerId: this.controllerId ?? node,
      brokers: nodeIds.map(nodeId => ({ nodeId, host: `k${nodeId}`, port: 9092 })),
      topics: names.map(name => ({
        name,
        errorCode: view.has(name) ? 0 : unknownTopic,
        topicId: view.get(name)?.id,
        topicAuthorizedOperations: -1,
        partitions: (view.get(name)?.partitions ?? []).map(
          ({ leaderId, leaderEpoch, replicaNodes }, index) => {
            return { index, leaderId, leaderEpoch, replicaNodes }
          },
        ),
      })),
    }
  }

  private async produce(node: number, { topics }: ProduceRequest) {
    const { name, partitions } = only(topics)
    const request = only(partitions)
    if (this.viewOf(node) !== this.topics) {
      await this.clock.sleep(20_000)
      return this.onLeader(node, name, request, () => ({ errorCode: codeOf('REQUEST_TIMED_OUT') }))
    }
    const fault = this.onProduce()
    const isAppendTime =
      this.topics.get(name)?.configs.get('message.timestamp.type') !== 'CreateTime'
    const response = this.onLeader(node, name, request, partition => ({
      ...(fault?.isStored !== false &&
        partition.append(
          Buffer.concat(request.records),
          isAppendTime ? this.clock.wall() : undefined,
        )),
      ...(fault?.error !== undefined && { errorCode: codeOf(fault.error) }),
    }))
    for (const wake of this.pollers.splice(0)) wake()
    return fault !== undefined && fault.error === undefined ? undefined : response
  }

  private async fetch(node: number, { topics, maxWaitMs }: RequestOf<typeof fetch>) {
    const { topicId, partitions } = only(topics)
    const request = only(partitions)
    const [name = '', topic] = [...this.viewOf(node)].find(([, { id }]) => id === topicId) ?? []
    if (maxWaitMs > 0 && topic?.partitions[request.index]?.end === request.fetchOffset)
      await Promise.race([
        this.clock.sleep(maxWaitMs),
        new Promise<void>(wake => this.pollers.push(wake)),
      ])
    return this.onLeader(node, name, request, partition => {
      if (request.fetchOffset < partition.start || request.fetchOffset > partition.end)
        return { errorCode: codeOf('OFFSET_OUT_OF_RANGE') }
      const records = partition.read(request.fetchOffset, request.maxBytes)
      this.fetchedBytes += records.length
      return { records }
    })
  }

  private listOffsets(node: number, { topics }: RequestOf<typeof listOffsets>) {
    const request = only(only(topics).partitions)
    return this.onLeader(node, only(topics).name, request, partition => ({
      offset: partition.offsetAt(request.timestamp),
    }))
  }

  private deleteRecords(node: number, { topics }: RequestOf<typeof deleteRecords>) {
    const request = only(only(topics).partitions)
    return this.onLeader(node, only(topics).name, request, partition => {
      partition.start = Math.max(partition.start, request.offset)
      return {}
    })
  }

  private createTopics({ topics, validateOnly }: RequestOf<typeof createTopics>) {
    const { name, numPartitions, replicationFactor, configs: requested } = only(topics)
    if (this.topics.has(name)) return { topics: [{ errorCode: codeOf('TOPIC_ALREADY_EXISTS') }] }
    const pairs = requested.map(each => [each.name, each.value] as const)
    const configs = new Map([...pairs, ...this.forcedConfigs])
    // Like Kafka, it prefers nodes that are up.
    const replicasOf = (index: number) =>
      nodeIds
        .map(id => (id + index) % nodeIds.length)
        .sort((a, b) => Number(this.states.has(a)) - Number(this.states.has(b)))
        .slice(0, replicationFactor)
    const partitions = Array.from(
      { length: numPartitions },
      (_, i) => new FakePartition(replicasOf(i)),
    )
    if (!validateOnly) this.topics.set(name, { id: `id${++this.lastId}`, configs, partitions })
    return { topics: [{ errorCode: 0, configErrorCode: 0, configs: listOf(configs) }] }
  }

  private deleteTopics({ names }: RequestOf<typeof deleteTopics>) {
    if (!this.canDeleteTopics) return { topics: [{ errorCode: codeOf('TOPIC_DELETION_DISABLED') }] }
    return { topics: [{ errorCode: this.topics.delete(only(names)) ? 0 : unknownTopic }] }
  }

  private describeConfigs({ resources }: RequestOf<typeof describeConfigs>) {
    return {
      resources: resources.map(({ resourceName }) => ({
        resourceName,
        errorCode: this.topics.has(resourceName) ? 0 : unknownTopic,
        configs: listOf(this.topics.get(resourceName)?.configs),
      })),
    }
  }
}

const only = <T>(items: readonly T[]): T => items[0] as T

const listOf = (configs: FakeTopic['configs'] | undefined) =>
  [...(configs ?? [])].map(([name, value]) => ({ name, value }))
