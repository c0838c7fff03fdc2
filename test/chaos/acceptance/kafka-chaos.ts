// Runs Kafka clients against three node processes while nodes are killed and the log is switched: idempotent producers,
// transactions that commit or abort, and a read_committed group. Finally it reads everything back and applies
// kafka-checker.ts and kafka-rules.ts.
//
//   kafkajs, kcat ──► chaos (4 partitions) ──► group of two members (read_committed)
//                                          └─► a final read from each node
//
// Usage: node dist/test/chaos/acceptance/kafka-chaos.js [SECONDS=300] [--seed N]

import { spawnSync } from 'node:child_process'
import { setTimeout as sleep } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { type Consumer, Kafka, logLevel } from 'kafkajs'
import { type Client, connect } from '../../../client/index.ts'
import { Rng } from '../../simulation/world.ts'
import { type ClusterOfProcesses, withCluster } from '../../support/cluster.ts'
import { type Findings, KafkaChecker } from './kafka-checker.ts'
import { type KafkaRuleFindings, KafkaRules } from './kafka-rules.ts'
import {
  type Written,
  writeIdempotently,
  writePipelined,
  writeTransactions,
} from './kafka-writers.ts'
import { option } from './options.ts'

export interface KafkaChaosReport extends Findings, KafkaRuleFindings {
  readonly seconds: number
  readonly kills: number
  readonly switches: number
  readonly transactions: Readonly<Record<string, number>>
  /** Records delivered to the group, including redeliveries after a rebalance. */
  readonly delivered: number
  readonly longestGapMs: number
}

const topic = 'chaos'
const groupId = 'readers'
const partitions = 4

export function kafkaChaos(seconds: number, seed: number): Promise<KafkaChaosReport> {
  return withCluster((cluster, client) =>
    new KafkaChaosRun(cluster, client, new Rng(seed)).main(seconds),
  )
}

class KafkaChaosRun {
  private readonly cluster: ClusterOfProcesses
  private readonly client: Client
  private readonly rng: Rng
  private readonly kafka: Kafka
  private readonly brokers: readonly string[]
  private readonly checker = new KafkaChecker()
  private readonly rules = new KafkaRules()
  private readonly stop = new AbortController()
  private readonly counts: Record<string, number> = {}
  private lastAck = performance.now()
  private longestGapMs = 0
  private delivered = 0

  constructor(cluster: ClusterOfProcesses, client: Client, rng: Rng) {
    this.cluster = cluster
    this.client = client
    this.rng = rng
    this.brokers = cluster.urls.map(url => new URL(url).host)
    this.kafka = new Kafka({
      brokers: [...this.brokers],
      logLevel: logLevel.NOTHING,
      retry: { initialRetryTime: 50, maxRetryTime: 1000, retries: 60 },
    })
  }

  async main(seconds: number): Promise<KafkaChaosReport> {
    const started = performance.now()
    await this.client.admin().createTopic({ topic, partitions })
    const { brokers, kafka, rng } = this
    const to: Written = {
      checker: this.checker,
      rules: this.rules,
      partitions,
      topic,
      signal: this.stop.signal,
      onAck: () => this.acked(),
      count: what => {
        this.counts[what] = (this.counts[what] ?? 0) + 1
      },
    }
    const members = await Promise.all([this.join(), this.join()])
    const hasKcat = spawnSync('kcat', ['-V'], { stdio: 'ignore' }).status === 0
    const writers = [
      writeIdempotently(kafka, 0, to),
      writeIdempotently(kafka, 1, to),
      writeTransactions(kafka, 2, new Rng(rng.int(1e9)), to),
      writeTransactions(kafka, 3, new Rng(rng.int(1e9)), to),
      ...(hasKcat ? [writePipelined(brokers, 4, to), writePipelined(brokers, 5, to)] : []),
    ]
    let kills = 0
    let switches = 0
    for (const end = performance.now() + seconds * 1000; performance.now() < end; ) {
      await sleep(1500 * rng.next())
      await this.switchLog()
      switches++
      await sleep(1500 * rng.next())
      await this.killOne()
      kills++
    }
    this.stop.abort()
    await Promise.all(writers)
    await this.readAll()
    await this.caughtUp()
    await Promise.all(members.map(member => member.disconnect()))
    return {
      seconds: Math.round((performance.now() - started) / 1000),
      kills,
      switches,
      transactions: this.counts,
      delivered: this.delivered,
      longestGapMs: Math.round(this.longestGapMs),
      ...this.checker.verdict(),
      ...this.rules.verdict(),
    }
  }

  private async killOne(): Promise<void> {
    const node = this.rng.int(this.cluster.names.length)
    await this.cluster.kill(node, this.rng.next() < 0.8 ? 'SIGKILL' : 'SIGTERM')
    await sleep(2000 * this.rng.next())
    await this.cluster.startNode(node)
  }

  /** A switch can fail while a node is down; another attempt follows later. */
  private async switchLog(): Promise<void> {
    const spec = this.rng.pick(['native', 'striped:3,servers=shared:native'])
    const client = await connect(this.cluster.urls, { lazy: true })
    await client
      .admin()
      .switchLog(spec, { timeoutMs: 5000 })
      .catch(() => {})
    await client.close()
  }

  private async join(): Promise<Consumer> {
    const consumer = this.kafka.consumer({
      groupId,
      sessionTimeout: 6000,
      heartbeatInterval: 500,
      maxWaitTimeInMs: 500,
      retry: { retries: 60, maxRetryTime: 1000 },
    })
    await consumer.connect()
    await consumer.subscribe({ topic, fromBeginning: true })
    await consumer.run({
      autoCommitInterval: 500,
      eachMessage: async ({ message, partition }) => {
        this.delivered++
        this.rules.deliver(partition, Number(message.offset), String(message.value))
      },
    })
    return consumer
  }

  /** Reads all committed records from each node. */
  private async readAll(): Promise<void> {
    for (const [i, url] of this.cluster.urls.entries()) {
      const client = await connect(url)
      const records = client.read(topic, { from: 'beginning', until: 'end', as: 'text' })
      for await (const { offset, partition, value } of records) {
        this.checker.poll(`final${i}`, partition, offset, String(value))
        this.rules.found(partition, offset, String(value))
      }
      await client.close()
    }
  }

  /**
   * Waits until the group has committed each record. It does not commit past aborted records that follow the last one.
   */
  private async caughtUp(): Promise<void> {
    const { client, rules } = this
    const admin = client.admin()
    for (const deadline = performance.now() + 120_000; ; await sleep(200)) {
      const { partitions: states } = await admin.describeGroup(groupId)
      if (
        states.length === partitions &&
        states.every(p => (p.offset ?? 0) >= rules.end(p.partition))
      ) {
        for (const { offset, partition } of states) rules.commit(partition, offset ?? 0)
        return
      }
      if (performance.now() > deadline)
        throw new Error(`the group did not catch up: ${JSON.stringify(states)}`)
    }
  }

  private acked(): void {
    const now = performance.now()
    this.longestGapMs = Math.max(this.longestGapMs, now - this.lastAck)
    this.lastAck = now
  }
}

/** The counters that must be zero. */
export function kafkaViolations(report: KafkaChaosReport): Readonly<Record<string, number>> {
  const { lost, unseen, duplicate, inconsistentOffsets, phantom, reordered, pollSkip } = report
  const { pollNonmonotonic, torn, skipped, uncommitted } = report
  const broken = { lost, unseen, duplicate, inconsistentOffsets, phantom, reordered, pollSkip }
  return { ...broken, pollNonmonotonic, torn, skipped, uncommitted }
}

if (import.meta.url === pathToFileURL(process.argv[1] ?? '').href) {
  const report = await kafkaChaos(Number(process.argv[2] ?? 300), option('seed', 1))
  process.stdout.write(`${JSON.stringify(report, undefined, 1)}\n`)
  process.exitCode = Object.values(kafkaViolations(report)).every(count => count === 0) ? 0 : 1
}
