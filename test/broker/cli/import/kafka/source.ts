// A real Kafka as the source of an import, with kafkajs to fill it and kcat to compare it.

import {
  type Admin,
  type Consumer,
  Kafka,
  logLevel,
  Partitioners,
  type Producer,
  type ProducerConfig,
} from 'kafkajs'
import { expect, onTestFinished } from 'vitest'
import { run } from '../../../../compatibility/kafka/process.ts'
import type { BrokerUnderTest, CommandResult } from '../../../../support/broker/cli/cli-process.ts'
import { until } from '../../../../support/until.ts'

/** Few internal partitions, which are quick to create, and a cleaner that runs all the time. */
export const sourceProperties = {
  'offsets.topic.num.partitions': '3',
  'transaction.state.log.num.partitions': '1',
  'log.cleaner.backoff.ms': '100',
  // Kafka's default. If it deletes a cleaned segment while it sends from it, it closes the consumer's connection.
  'log.segment.delete.delay.ms': '60000',
  'auto.create.topics.enable': 'false',
  'log.retention.ms': '-1',
}

export const kafkaOf = (hosts: readonly string[]): Kafka =>
  new Kafka({
    brokers: [...hosts],
    logLevel: logLevel.NOTHING,
    retry: { retries: 20, maxRetryTime: 1000 },
  })

export const hostOf = ({ port }: Pick<BrokerUnderTest, 'port'>): string => `127.0.0.1:${port}`

/** Its clients are closed when the test ends. */
export class Source {
  readonly host: string
  readonly url: string
  readonly admin: Admin
  private readonly kafka: Kafka

  private constructor(hosts: readonly string[]) {
    this.host = hosts.join()
    this.url = `kafka://${this.host}`
    this.kafka = kafkaOf(hosts)
    this.admin = this.kafka.admin()
  }

  static async open(hosts: readonly string[]): Promise<Source> {
    const source = new Source(hosts)
    await connected(source.admin)
    return source
  }

  async createTopic(
    topic: string,
    numPartitions: number,
    config: Readonly<Record<string, string>> = {},
  ): Promise<void> {
    const configEntries = Object.entries(config).map(([name, value]) => ({ name, value }))
    await until(() =>
      this.admin.createTopics({
        topics: [{ topic, numPartitions, configEntries }],
        waitForLeaders: false,
      }),
    )
    await until(async () => {
      const { out } = await run(['kcat', '-b', this.host, '-L', '-t', topic])
      return out.match(/leader \d/g)?.length === numPartitions
    })
  }

  /** The start and the last stable offset of each partition. */
  async rangesOf(topic: string): Promise<readonly string[]> {
    const partitions = await this.admin.fetchTopicOffsets(topic)
    return partitions.map(({ partition, low, high }) => `${partition}: ${low} to ${high}`).sort()
  }

  /** In partition 0. */
  async deleteRecords(topic: string, before: number): Promise<void> {
    // This loads the topic's metadata, which the next call assumes.
    await this.admin.fetchTopicOffsets(topic)
    await this.admin.deleteTopicRecords({
      topic,
      partitions: [{ partition: 0, offset: String(before) }],
    })
  }

  producer(config: ProducerConfig = {}): Promise<Producer> {
    return connected(
      this.kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner, ...config }),
    )
  }

  /** A member that commits what it reads. Resolves once it has its partitions. */
  async consume(
    groupId: string,
    topic: string,
    onRecord: (value: string) => void = () => {},
  ): Promise<Consumer> {
    const consumer = await connected(this.kafka.consumer({ groupId, maxWaitTimeInMs: 100 }))
    await consumer.subscribe({ topic, fromBeginning: true })
    await consumer.run({ eachMessage: async ({ message }) => onRecord(String(message.value)) })
    return consumer
  }

  /** Lines of `KEY:VALUE`, written by librdkafka. */
  async produceLines(
    topic: string,
    lines: readonly string[],
    ...flags: readonly string[]
  ): Promise<void> {
    const command = ['kcat', '-b', this.host, '-P', '-t', topic, '-K:', ...flags]
    expect(await run(command, { input: `${lines.join('\n')}\n` })).toMatchObject({ code: 0 })
  }
}

async function connected<T extends Pick<Admin, 'connect' | 'disconnect'>>(client: T): Promise<T> {
  await client.connect()
  onTestFinished(() => client.disconnect())
  return client
}

/** The committed records with all their fields, as kcat prints them, by partition and offset. */
export async function dump(host: string, topic: string): Promise<readonly string[]> {
  const quick = ['-X', 'fetch.wait.max.ms=10', '-X', 'check.crcs=true']
  const { code, out, err } = await run([
    'kcat',
    '-b',
    host,
    '-C',
    '-t',
    topic,
    '-e',
    '-q',
    '-J',
    ...quick,
  ])
  expect({ code, err }).toEqual({ code: 0, err: '' })
  const records = out.split('\n').filter(line => line !== '')
  const partitionOf = (line: string): number => Number(/"partition":(\d+)/.exec(line)?.[1])
  // The message format 0 has no field for a missing timestamp.
  return records
    .map(line => line.replace(/("tstype":"create","ts":-1,)?"broker":-?\d+,/, ''))
    .sort((a, b) => partitionOf(a) - partitionOf(b))
}

/** @returns the number of records */
export async function expectSame(
  source: Source,
  broker: BrokerUnderTest,
  topic: string,
): Promise<number> {
  const [original, copy] = await Promise.all([
    dump(source.host, topic),
    dump(hostOf(broker), topic),
  ])
  expect(copy.length, topic).toBe(original.length)
  expect(copy, topic).toEqual(original)
  return copy.length
}

export function expectFailure({ code, stderr }: CommandResult, pattern: RegExp): void {
  expect(stderr).toMatch(pattern)
  expect(code).toBe(1)
}
