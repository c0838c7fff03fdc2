// `logloom import` from real Kafka 4.4 and 2.8: kcat prints the same on both sides.

import { setTimeout as sleep } from 'node:timers/promises'
import { beforeAll, describe, expect, it } from 'vitest'
import { backendProgram } from '../../../../harness/installed.ts'
import { type OldKafka, startOldKafka } from '../../../../support/backends/kafka-2-8.ts'
import { KafkaServers } from '../../../../support/backends/kafka-server.ts'
import { start, startBroker } from '../../../../support/broker/cli/cli-process.ts'
import { until } from '../../../../support/until.ts'
import { dump, expectFailure, expectSame, hostOf, Source, sourceProperties } from './source.ts'

const codecs = ['none', 'gzip', 'snappy', 'lz4', 'zstd']
const lines = (count: number, text: string, keys = count): readonly string[] =>
  Array.from({ length: count }, (_, i) => `key ${i % keys}:${`${text} ${i} `.repeat(4)}`)

const versions = [
  ['4.4', 'kafka', () => KafkaServers.start({ properties: sourceProperties })],
  ['2.8', 'kafka-2.8', () => startOldKafka(sourceProperties)],
] as const

for (const [version, program, startKafka] of versions)
  describe.skipIf('skip' in backendProgram(program))(`from Kafka ${version}`, () => {
    let kafka: OldKafka
    beforeAll(async () => {
      kafka = await startKafka()
      return () => kafka.close()
    })

    const open = () => Promise.all([Source.open(kafka.hosts), startBroker()])

    it('copies compressed, trimmed, compacted and transactional topics, settings and groups', async () => {
      const [source, broker] = await open()
      const filled = [fillCompressed, fillTrimmed, fillCompacted, fillTransactional].map(fill =>
        fill(source),
      )
      const topics = [
        ...(await Promise.all(filled)),
        ...(version === '2.8' ? await fillLegacy(source) : []),
      ]
      await source.admin.setOffsets({
        groupId: 'billing',
        topic: 'trimmed',
        partitions: [{ partition: 0, offset: '130' }],
      })

      const plan = await broker.run(['import', source.url, '--dry-run'])
      expect(plan).toMatchObject({ code: 0, stderr: '' })
      expect(plan.stdout).toMatch(/^trimmed +delete +unlimited +1 +77 +77 +[\d.]+ KiB$/m)
      expect(plan.stdout).toMatch(/^billing +1 +no$/m)
      expect(plan.stdout).toContain('the records of transactional from its open transaction on')
      expect(plan.stdout).toContain('flush.ms=5000 of trimmed, which has no effect here')
      expect((await broker.run(['snapshot', 'unfinished'])).stdout).not.toContain('kafka-')

      const result = await broker.run(['import', source.url])
      expect(result, result.stderr).toMatchObject({
        code: 0,
        stdout: expect.stringContaining('imported'),
      })
      expect(result.stderr).toContain('the topic transactional has an open transaction')
      const copy = await Source.open([hostOf(broker)])
      for (const topic of topics) {
        expect(await expectSame(source, broker, topic)).toBeGreaterThan(5)
        expect(await copy.rangesOf(topic)).toEqual(await source.rangesOf(topic))
      }
      const group = { groupId: 'billing', topics: ['trimmed'] }
      expect(await copy.admin.fetchOffsets(group)).toMatchObject([
        { partitions: [{ offset: '130' }] },
      ])
      const described = await broker.run(['topic', 'describe', 'compressed', '--format', 'json'])
      expect(JSON.parse(described.stdout).config).toMatchObject({ 'retention.ms': '-1' })
      const read = await broker.run(['consume', 'transactional', 'compacted', '-e'])
      expect(read).toMatchObject({ code: 0, stdout: expect.not.stringMatching(/aborted|open/) })

      expect(await broker.run(['import', source.url])).toMatchObject({
        code: 0,
        stdout: expect.stringContaining('already imported'),
      })
      await copy.produceLines('trimmed', ['k:new'])
      expect((await dump(hostOf(broker), 'trimmed')).at(-1)).toContain('"offset":200,')
      await source.produceLines('trimmed', ['k:late'])
      expectFailure(
        await broker.run(['import', source.url]),
        /SOURCE_ACTIVE.*trimmed\[0] from offset 200 to 201/,
      )
    })

    it('refuses a cutover while Kafka is in use, and follows added partitions and deletions', async () => {
      const [source, broker] = await open()
      const command = ['import', source.url, '--topic', 'busy']
      const cutOver = () => broker.run([...command, '--cutover', '--timeout', '1s'])
      await source.createTopic('busy', 1)
      await source.produceLines('busy', lines(100, 'first'))
      const follower = start([...command, '--follow', '--url', broker.url])
      await follower.until(out => out.includes('behind, lag 0 offsets'))

      const consumer = await source.consume('readers', 'busy')
      expectFailure(await cutOver(), /SOURCE_ACTIVE.*the group readers has members/)
      await consumer.disconnect()
      const transaction = await (await source.producer({ transactionalId: 'busy' })).transaction()
      await transaction.send({ topic: 'busy', messages: [{ value: 'committed late' }] })
      expectFailure(await cutOver(), /SOURCE_ACTIVE.*the topic busy has an open transaction/)
      await transaction.commit()
      const [producer, refused] = [await source.producer(), cutOver()]
      while ((await Promise.race([refused, sleep(100)])) === undefined)
        await producer.send({ topic: 'busy', messages: [{ value: 'more' }] })
      expectFailure(await refused, /SOURCE_ACTIVE.*the topic busy has writes/)
      expectFailure(await broker.run(['topic', 'describe', 'busy']), /UNKNOWN_TOPIC/)

      await source.admin.createPartitions({ topicPartitions: [{ topic: 'busy', count: 3 }] })
      await source.produceLines('busy', lines(50, 'second'))
      await source.deleteRecords('busy', 42)
      expect(await cutOver()).toMatchObject({ code: 0, stdout: expect.stringMatching(/busy +3 /) })
      expect(await follower.exited).toMatchObject({ code: 0 })
      await expectSame(source, broker, 'busy')
    })

    it('refuses a topic that was recreated, until its copy is dropped', async () => {
      const [source, broker] = await open()
      const command = ['import', source.url, '--topic', 'recreated']
      await source.createTopic('recreated', 1)
      await source.produceLines('recreated', lines(10, 'old'))
      const follower = start([...command, '--follow', '--url', broker.url])
      await follower.until(out => out.includes('behind, lag 0 offsets'))
      follower.child.kill('SIGKILL')
      await source.admin.deleteTopics({ topics: ['recreated'] })
      await source.createTopic('recreated', 1)
      await source.produceLines('recreated', lines(20, 'new'))
      expectFailure(
        await broker.run([...command, '--cutover']),
        /SOURCE_CHANGED.*recreated in Kafka\n.*--drop/,
      )
      expect((await broker.run([...command, '--drop'])).stdout).toContain('dropped 1 topic')
      expect(await broker.run(command)).toMatchObject({ code: 0 })
      expect(await expectSame(source, broker, 'recreated')).toBe(20)
    })
  })

async function fillCompressed(source: Source): Promise<string> {
  const topic = 'compressed'
  await source.createTopic(topic, 3)
  for (const codec of codecs)
    await source.produceLines(
      topic,
      lines(300, codec),
      '-z',
      codec,
      '-H',
      'a=1',
      '-H',
      'null',
      '-X',
      'enable.idempotence=true',
    )
  const messages = [3000, 1000, 2000].map(ms => ({
    value: null,
    timestamp: String(1e12 + ms),
    partition: 0,
  }))
  await (await source.producer()).send({ topic, messages })
  return topic
}

/** It starts inside a batch. */
async function fillTrimmed(source: Source): Promise<string> {
  const topic = 'trimmed'
  await source.createTopic(topic, 1, {
    'message.timestamp.type': 'LogAppendTime',
    'flush.ms': '5000',
  })
  await source.produceLines(topic, lines(200, topic), '-X', 'batch.num.messages=50')
  await source.deleteRecords(topic, 123)
  return topic
}

/** Kafka's cleaner has left sparse batches and tombstones, and is then stopped by the dirty ratio. */
async function fillCompacted(source: Source): Promise<string> {
  const topic = 'compacted'
  const config = {
    'cleanup.policy': 'compact',
    'segment.ms': '100',
    'min.cleanable.dirty.ratio': '0',
  }
  await source.createTopic(topic, 1, config)
  await source.produceLines(topic, lines(200, 'first', 40), '-z', 'lz4')
  await source.produceLines(
    topic,
    ['key 1:', 'key 2:second', 'key 3:', 'key 2:third'],
    '-Z',
    '-z',
    'zstd',
  )
  await sleep(200)
  await source.produceLines(topic, ['last:in the active segment'])
  await until(async () => (await dump(source.host, topic)).length === 41)
  return topic
}

/** The open transaction hides the committed record that follows it. */
async function fillTransactional(source: Source): Promise<string> {
  const topic = 'transactional'
  await source.createTopic(topic, 2)
  const begin = async (transactionalId: string) =>
    (await source.producer({ transactionalId, transactionTimeout: 600_000 })).transaction()
  const batch = (value: string) => ({
    topic,
    messages: [0, 0, 1].map(partition => ({ value, partition })),
  })
  for (let round = 0; round < 2; round++) {
    const [kept, dropped] = [await begin('a'), await begin('b')]
    for (let i = 0; i < 2; i++) {
      await dropped.send(batch('aborted'))
      await kept.send(batch('committed'))
    }
    await dropped.abort()
    await kept.commit()
  }
  await (await begin('a')).send({ topic, messages: [{ value: 'open', partition: 0 }] })
  await (await source.producer()).send(batch('plain'))
  return topic
}

/** The message formats 0 and 1. */
async function fillLegacy(source: Source): Promise<readonly string[]> {
  const formats = { 'format-0': '0.9.0', 'format-1': '0.10.2' }
  for (const [topic, version] of Object.entries(formats)) {
    await source.createTopic(topic, 1, { 'message.format.version': version })
    for (const codec of codecs.slice(0, 4))
      await source.produceLines(topic, lines(20, codec), '-z', codec)
  }
  return Object.keys(formats)
}
