// What the tree of a verifiable topic holds: records of both protocols, transactions, and deleted records.

import kafkajs from 'kafkajs'
import { describe, expect, it, onTestFinished } from 'vitest'
import '../../../../broker/kafka/adapter.ts'
import { createSnapshot } from '../../../../broker/cli/snapshot/snapshot-create.ts'
import { restoreSnapshot } from '../../../../broker/cli/snapshot/snapshot-restore.ts'
import {
  appendUndecodable,
  config,
  expectError,
  expectTree,
  type Ledger,
  ledgerWith,
  numbered,
  startLedger,
  timestamp,
} from '../../../support/broker/applications/verifiable/ledger.ts'
import { metric } from '../../../support/metrics-page.ts'
import { temporaryDirectory } from '../../../support/test-directory.ts'
import { until } from '../../../support/until.ts'

const { CompressionTypes, Kafka, logLevel, Partitioners } = kafkajs

const kafkaOf = ({ running }: Ledger) =>
  new Kafka({ brokers: [`127.0.0.1:${running.port}`], logLevel: logLevel.NOTHING })

async function kafkaProducer(ledger: Ledger, options: kafkajs.ProducerConfig = {}) {
  const producer = kafkaOf(ledger).producer({
    createPartitioner: Partitioners.DefaultPartitioner,
    ...options,
  })
  await producer.connect()
  onTestFinished(() => producer.disconnect())
  return producer
}

describe('a tree', () => {
  it('grows across tile boundaries and restarts, and reports its lag', async () => {
    let ledger = await ledgerWith(0)
    let last = await ledger.signed()
    expectTree(last, [])
    for (const size of [1, 255, 256, 257, 1000]) {
      const added = size - last.size
      await ledger.write(numbered(last.size, size))
      const lag = 'logloom_verifiable_lag_records{topic="audit"}'
      expect(await metric(ledger.running, lag)).toBe(added)
      if (size === 257) {
        await ledger.close()
        ledger = await startLedger({ data: ledger.data })
      }
      await ledger.hash()
      expect(await metric(ledger.running, lag)).toBe(0)
      expect(await ledger.audit(last)).toEqual({ compared: size, aborted: 0, deleted: 0 })
      const { origin } = last
      last = await ledger.signed()
      expect(last.origin).toBe(origin)
      expectTree(last, numbered(0, size))
    }
    expect(await metric(ledger.running, 'logloom_verifiable_hashed_records_total')).toBe(744)
  })

  it('is extended once when two tasks run at the same time', async () => {
    const ledger = await ledgerWith(3)
    await ledger.write(numbered(3, 300))
    await Promise.all([ledger.hash(), ledger.hash()])
    expectTree(await ledger.signed(), numbered(0, 300))
  })

  it('covers repeated headers, null and empty fields, and compressed Kafka batches', async () => {
    const ledger = await ledgerWith(0)
    const headers = [
      ['a', '1'],
      ['a', '2'],
      ['é', ''],
    ] as const
    const record = { timestamp, key: '', value: null, headers }
    await ledger.write([record])
    const message = { ...record, timestamp: String(timestamp), headers: { a: ['1', '2'], é: '' } }
    const producer = await kafkaProducer(ledger)
    await producer.send({ topic: 'audit', compression: CompressionTypes.GZIP, messages: [message] })
    await ledger.hash()
    expectTree(await ledger.signed(), [record, record])
    expect(await ledger.audit()).toMatchObject({ compared: 2 })
  })

  it('has the timestamp that readers of both protocols get with LogAppendTime', async () => {
    const ledger = await ledgerWith(0, { groupInitialRebalanceDelayMs: 0 })
    await ledger.admin.alterTopic('audit', { 'message.timestamp.type': 'LogAppendTime' })
    const producer = await kafkaProducer(ledger)
    await producer.send({
      topic: 'audit',
      messages: [{ value: 'v', timestamp: String(timestamp) }],
    })
    await ledger.write([{ timestamp: Date.now(), value: 'v' }])
    const [native, kafka]: [number[], number[]] = [[], []]
    for await (const record of ledger.client.read('audit', { from: 'beginning', until: 'end' }))
      native.push(record.timestamp)
    const consumer = kafkaOf(ledger).consumer({ groupId: 'g', maxWaitTimeInMs: 20 })
    onTestFinished(() => consumer.disconnect())
    await consumer.subscribe({ topic: 'audit', fromBeginning: true })
    await consumer.run({
      eachMessage: async ({ message }) => void kafka.push(Number(message.timestamp)),
    })
    await expect.poll(() => kafka).toEqual(native)
    expect(native[0]).toBeGreaterThan(timestamp)
    await ledger.hash()
    expectTree(
      await ledger.signed(),
      native.map(time => ({ timestamp: time, value: 'v' })),
    )
  })

  it('waits for an open transaction, and has the same entry for an aborted and a removed batch', async () => {
    const ledger = await ledgerWith(1)
    const producer = await kafkaProducer(ledger, { transactionalId: 't' })
    const messages = [{ value: 'v', timestamp: String(timestamp) }]
    for (const end of ['abort', 'commit'] as const) {
      const { size } = await ledger.signed()
      const transaction = await producer.transaction()
      await transaction.send({ topic: 'audit', messages })
      await ledger.write(numbered(0, 1))
      await ledger.hash()
      expect(await ledger.signed()).toMatchObject({ size })
      await transaction[end]()
      await ledger.hash()
    }
    const [plain] = numbered(0, 1)
    const expected = [plain, undefined, plain, { timestamp, value: 'v' }, plain]
    const before = await ledger.signed()
    expectTree(before, expected)
    // A restore drops aborted batches, as cleaning does. The reset then hashes the records again.
    const { path } = await createSnapshot(ledger.connection, temporaryDirectory())
    await restoreSnapshot(ledger.connection, path, { prefix: 'restored-' })
    const topic = 'restored-audit'
    expect(await (await ledger.tree(topic)).read(1)).toContainEqual({
      gap: 'aborted',
      offset: 1,
      next: 2,
    })
    await ledger.connection.call('resetOrigin', { topic, partition: 0, discard: true })
    expectTree(await ledger.signed(topic), [])
    await ledger.hash()
    expectTree(await ledger.signed(topic), expected)
    expect(await ledger.audit(before, topic)).toEqual({ compared: 4, aborted: 1, deleted: 0 })
  })

  it('exists for each added partition, and is deleted with its topic', async () => {
    const ledger = await ledgerWith(3)
    const { broker } = ledger.running
    const before = await ledger.signed()
    await ledger.admin.createPartitions('audit', 2)
    await ledger.write(numbered(0, 2), 'audit', 1)
    await ledger.hash()
    expect(await ledger.signed()).toEqual(before)
    expectTree(await ledger.signed('audit', 1), numbered(0, 2))
    await ledger.admin.deleteTopic('audit')
    expect([broker.logBytes.live, broker.internalTopic('audit/1.0')]).toEqual([0, undefined])
    await ledger.admin.createTopic('audit', { config })
    expect((await ledger.signed()).origin).not.toBe(before.origin)
    await expectError(ledger.audit(before), 'PROOF_INVALID', 'shrunk from 3 to 0')
  })
})

describe('records are deleted only once they are hashed', () => {
  it('by retention', async () => {
    const ledger = await ledgerWith(300)
    await ledger.admin.alterTopic('audit', { 'retention.ms': '0' })
    const { broker } = ledger.running
    const before = await ledger.signed()
    const state = broker.topicByName('audit')?.partitions[0]
    const retainedFrom = (start: number): Promise<boolean> =>
      until(() => (broker.enforceRetention(), state?.start === start))
    await ledger.write(numbered(300, 310))
    await retainedFrom(300)
    // Apply has the same limit as the task that proposes the command.
    const ids = [state?.topicId, broker.internalTopic('audit/0.0')?.id]
    const partitions = ids.map(id => [id as number, 0] as const)
    await broker.propose({ type: 'retain', partitions, ms: 0, bytes: 0 })
    expect(state?.start).toBe(300)
    await ledger.hash()
    await retainedFrom(310)
    expectTree(await ledger.signed(), numbered(0, 310))
    expect(await ledger.audit(before)).toEqual({ compared: 0, aborted: 0, deleted: 310 })
  })

  it('by trims, of which not even a forced one drops hashes', async () => {
    const ledger = await ledgerWith(5)
    const { broker } = ledger.running
    await ledger.write(numbered(5, 8))
    await expectError(
      ledger.admin.deleteRecords('audit', 0, 6),
      'POLICY_VIOLATION',
      'hashed up to offset 5',
    )
    const topicId = broker.topicByName('audit')?.id as number
    const command = { type: 'deleteRecords', topicId, partition: 0, before: 6 } as const
    expect(await broker.propose(command)).toMatchObject({ code: 'POLICY_VIOLATION' })
    await ledger.admin.deleteRecords('audit', 0, 3)
    await ledger.hash()
    await expectError(broker.trimLog(broker.applied, true), 'TRIM_BLOCKED', '1 topic: audit')
    expect(await ledger.audit()).toEqual({ compared: 5, aborted: 0, deleted: 3 })
  })
})

it('writes are not inline, and the task writes nothing without new records', async () => {
  const ledger = await ledgerWith(1)
  const { broker } = ledger.running
  const { applied } = broker
  await ledger.hash()
  expect(broker.applied).toBe(applied)
  // An inline batch would have been decoded, and rejected.
  await appendUndecodable(ledger)
  await ledger.write(numbered(2, 4))
  await ledger.hash()
  expect(ledger.problems()).toMatch(/stopped in audit\[0\], because offset 1 is corrupt/)
})
