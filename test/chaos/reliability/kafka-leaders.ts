// Measures what Kafka's partition leaders report around a failover, on three real nodes. The `kafka://` loglet is
// designed around the results, so the run fails if they change:
// - A deposed leader reports a stale tail and misses a seal without any error, but it never acks a write.
// - The replicas that stored the successor's records report its epoch, which exposes the deposed leader.
// - A new leader's Fetch can report a high watermark below acked records, but its ListOffsets fails instead.
// Usage: node dist/test/chaos/reliability/kafka-leaders.js [--short] [--json]

import { fetch, listOffsets, produce, zeroUuid } from '../../../wire/kafka/messages/records.ts'
import { createTopics } from '../../../wire/kafka/messages/topics.ts'
import { KafkaServers } from '../../support/backends/kafka-server.ts'
import { batchOf } from '../../support/kafka/batches.ts'
import { until } from '../../support/until.ts'
import { type Suite, suiteMain } from './suite.ts'

const roundsOf = { short: 1, long: 5 } as const
/** The timestamp of a seal record, later than that of any entry. */
const sealTime = 2 ** 47
const latest = -1
const noEpoch = -1
/** Followers learn the high watermark from fetch responses, so a long poll widens the window in which they lag. */
const properties = { 'replica.fetch.wait.max.ms': '3000' }

/** An offset or an epoch, or Kafka's error code. */
type Reply = { readonly value: number } | { readonly error: number }
type Tally = (what: string, reply: Reply, correct: number) => void

/** Requests to one partition, each sent to a given node whether or not that is the leader. */
class Partition {
  readonly servers: KafkaServers
  readonly name: string

  private constructor(servers: KafkaServers, name: string) {
    this.servers = servers
    this.name = name
  }

  static async create(servers: KafkaServers, name: string): Promise<Partition> {
    const configs = [{ name: 'message.timestamp.after.max.ms', value: `${sealTime}` }]
    const topics = [{ name, numPartitions: 1, replicationFactor: 3, assignments: [], configs }]
    const request = { topics, timeoutMs: 30_000, validateOnly: false }
    await until(async () => {
      await servers.request(0, createTopics, 7, request)
      return (await servers.partitions()).has(name)
    })
    return new Partition(servers, name)
  }

  /** Writes a record through the current leader. Returns that node, its epoch and the record's offset. */
  commit(time = Date.now()): Promise<{ leader: number; epoch: number; offset: number }> {
    return until(async () => {
      const leader = await this.servers.leader(this.name)
      const reply = await this.produce(leader, time, 20_000)
      return 'value' in reply && { leader, epoch: await this.epochAt(leader), offset: reply.value }
    })
  }

  async epochAt(node: number): Promise<number> {
    return (await this.servers.partitions(node)).get(this.name)?.[0]?.leaderEpoch ?? noEpoch
  }

  async produce(node: number, time: number, timeoutMs: number): Promise<Reply> {
    const partitions = [{ index: 0, records: batchOf({ time }) }]
    const topics = [{ name: this.name, topicId: zeroUuid, partitions }]
    const request = { transactionalId: null, acks: -1, timeoutMs, topics }
    const response = await this.servers.request(node, produce, 9, request)
    return replyOf(response, ({ baseOffset }) => baseOffset)
  }

  async offsetAt(node: number, timestamp: number, currentLeaderEpoch: number): Promise<Reply> {
    const topics = [{ name: this.name, partitions: [{ index: 0, currentLeaderEpoch, timestamp }] }]
    const request = { replicaId: -1, isolationLevel: 0, topics, timeoutMs: 0 }
    return replyOf(await this.servers.request(node, listOffsets, 7, request), each => each.offset)
  }

  async highWatermark(node: number, currentLeaderEpoch: number): Promise<Reply> {
    const unset = { lastFetchedEpoch: -1, logStartOffset: -1, highWatermark: -1 }
    const partition = { index: 0, currentLeaderEpoch, fetchOffset: 0, maxBytes: 1024 }
    const partitions = [{ ...partition, ...unset, replicaDirectoryId: zeroUuid }]
    const response = await this.servers.request(node, fetch, 12, {
      replicaId: -1,
      maxWaitMs: 0,
      minBytes: 0,
      maxBytes: 1024,
      isolationLevel: 0,
      sessionId: 0,
      sessionEpoch: -1,
      forgottenTopics: [],
      rackId: '',
      clusterId: null,
      replicaState: { replicaId: -1, replicaEpoch: -1 },
      topics: [{ name: this.name, topicId: zeroUuid, partitions }],
    })
    return replyOf(response, each => each.highWatermark)
  }

  /** Looks up the tail and the seal in each way. `seal` is the offset of the last record, which is the only seal. */
  async query(node: number, epoch: number, seal: number, tally: Tally): Promise<void> {
    const replies = await Promise.all([
      this.offsetAt(node, latest, epoch),
      this.offsetAt(node, sealTime, epoch),
      this.highWatermark(node, epoch),
    ])
    tally('ListOffsets latest', replies[0], seal + 1)
    tally('ListOffsets by timestamp', replies[1], seal)
    tally('Fetch high watermark', replies[2], seal + 1)
  }
}

function replyOf<P extends { readonly errorCode: number }>(
  response: { readonly topics: readonly { readonly partitions: readonly P[] }[] },
  pick: (partition: P) => number,
): Reply {
  const partition = response.topics[0]?.partitions[0] as P
  return partition.errorCode === 0 ? { value: pick(partition) } : { error: partition.errorCode }
}

/** Deposes the leader, seals through its successor, and then queries and writes to the old one. */
async function deposedLeader(
  partition: Partition,
  how: 'isolated' | 'paused',
  tally: Tally,
): Promise<void> {
  const { servers } = partition
  const old = await partition.commit()
  if (how === 'isolated') servers.isolate(old.leader)
  else servers.pause(old.leader)
  const seal = await partition.commit(sealTime)
  for (const node of servers.hosts.keys())
    if (node !== old.leader)
      tally('other replica, Metadata epoch', { value: await partition.epochAt(node) }, seal.epoch)
  if (how === 'isolated')
    tally(
      'isolated leader, Metadata epoch',
      { value: await partition.epochAt(old.leader) },
      seal.epoch,
    )
  const epochs = { 'no epoch': noEpoch, 'old epoch': old.epoch, 'new epoch': seal.epoch }
  const queries = Object.entries(epochs).map(([name, epoch]) =>
    partition.query(old.leader, epoch, seal.offset, (what, ...rest) =>
      tally(`${how} leader, ${what}, ${name}`, ...rest),
    ),
  )
  const written = partition.produce(old.leader, Date.now(), 2000)
  // The requests wait in the paused node's sockets and race with the news of the election.
  await servers.partitions()
  servers.resume(old.leader)
  await Promise.all(queries)
  tally(`${how} leader, Produce`, await written, Number.NaN)
  servers.heal()
}

/** Kills the leader right after it acked a seal, and queries its successor before any follower has fetched from it. */
async function newLeader(partition: Partition, tally: Tally): Promise<void> {
  const { servers } = partition
  const { leader: old } = await partition.commit()
  servers.cut(({ listener, to }) => listener === 'replication' && to !== old)
  const seal = await partition.commit(sealTime)
  await servers.kill(old)
  const leader = await servers.leader(partition.name)
  await until(async () => 'value' in (await partition.highWatermark(leader, noEpoch)))
  await partition.query(leader, noEpoch, seal.offset, (what, ...rest) =>
    tally(`new leader, ${what}`, ...rest),
  )
  servers.heal()
  await servers.restart(old)
}

export const run: Suite = async ({ form }) => {
  const started = performance.now()
  const counts: Record<string, number> = {}
  const tally: Tally = (what, reply, correct) => {
    const key = `${what}: ${verdictOf(reply, correct)}`
    counts[key] = (counts[key] ?? 0) + 1
  }
  const experiments = [
    (partition: Partition) => deposedLeader(partition, 'isolated', tally),
    (partition: Partition) => deposedLeader(partition, 'paused', tally),
    (partition: Partition) => newLeader(partition, tally),
  ]
  const servers = await KafkaServers.start({ nodes: 3, properties })
  try {
    for (let round = 0; round < roundsOf[form]; round++)
      for (const [index, experiment] of experiments.entries()) {
        const partition = await Partition.create(servers, `leaders-${round}-${index}`)
        await servers.inSync()
        await experiment(partition)
        await servers.inSync()
      }
  } finally {
    await servers.close()
  }
  const results = Object.keys(counts).sort()
  const unsafe = results.filter(key =>
    /(Produce|new epoch|other replica|new leader, ListOffsets).*: stale/.test(key),
  )
  const isReproduced = 'isolated leader, ListOffsets latest, old epoch: stale' in counts
  const problems = [...unsafe, ...(isReproduced ? [] : ['an isolated leader was never stale'])]
  return {
    name: 'kafka-leaders',
    command: 'node dist/test/chaos/reliability/kafka-leaders.js',
    seconds: Math.round((performance.now() - started) / 1000),
    counts: Object.fromEntries(results.map(key => [key, counts[key] as number])),
    figures: {},
    passed: problems.length === 0,
    ...(problems.length === 0 ? {} : { notes: problems.join('; ') }),
  }
}

function verdictOf(reply: Reply, correct: number): string {
  if ('value' in reply) return reply.value === correct ? 'correct' : 'stale'
  return `error ${reply.error}`
}

await suiteMain(import.meta.url, run)
