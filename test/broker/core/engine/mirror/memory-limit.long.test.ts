// A broker under load stays within a container's memory limit. The limit is imitated, so that the test needs no root:
// the broker sees it, and the test compares the peak resident size with it, including pages that the kernel could drop.
//
// Areas: loglets/mirror, broker/start

import { randomBytes } from 'node:crypto'
import { expect, it, onTestFinished } from 'vitest'
import { nodeEnv } from '../../../../../broker/cli/start/node-flags.ts'
import { toKafka } from '../../../../../broker/core/batches/convert.ts'
import { kafkaError } from '../../../../../broker/kafka/errors.ts'
import { connect } from '../../../../../client/index.ts'
import { encodeBatch } from '../../../../../wire/batches/batch.ts'
import { launchBroker } from '../../../../harness/broker.ts'
import { residentBytesOf } from '../../../../harness/process-usage.ts'
import { cliPath } from '../../../../support/broker-process.ts'
import { KafkaClient } from '../../../../support/kafka/batch-client.ts'
import { bucket, fakeS3Env, startFakeS3 } from '../../../../support/loglets/s3/fake-s3.ts'
import { temporaryDirectory } from '../../../../support/test-directory.ts'

const limitBytes = 512e6
const partitions = 8
const kafkaProducers = 8
/** Each producer writes this many records to each partition: 720 MB in total. */
const recordsPerProducer = 200
const batchRecords = 10
const record = { key: 'common', value: randomBytes(50_000) }
const timeoutMs = 300_000

it.runIf(process.platform === 'linux')(
  'stays below 512 MB with producers, consumers and a lagging mirror',
  async () => {
    const s3 = await startFakeS3()
    onTestFinished(() => s3.close())
    const data = temporaryDirectory()
    const broker = await launchBroker({
      cli: cliPath,
      data,
      // V8 derives this heap limit from the container's.
      env: { ...nodeEnv, ...fakeS3Env, NODE_OPTIONS: '--max-old-space-size=256' },
      preload: [`data:text/javascript,process.constrainedMemory=()=>${limitBytes}`],
    })
    onTestFinished(() => broker.stop('SIGKILL'))
    const client = await connect(broker.url)
    onTestFinished(() => client.close())
    await client.admin().createTopic('t', { partitions })
    await client.admin().mirrorLog(`s3://${bucket}/mirror?endpoint=${s3.endpoint}`)
    s3.latencyMs = 2000

    const openKafka = (): KafkaClient => {
      const kafka = new KafkaClient(broker.url)
      onTestFinished(() => kafka.close())
      return kafka
    }
    const batch = await toKafka(
      encodeBatch(
        Array.from({ length: batchRecords }, () => record),
        { now: Date.now() },
      ),
    )
    const produceWithKafka = async (): Promise<void> => {
      const kafka = openKafka()
      // An overloaded broker may respond with a timeout. Duplicates do not matter here.
      const send = (): Promise<void> =>
        kafka.produce('t', Array(partitions).fill(batch)).catch((error: Error) => {
          if (error.cause !== kafkaError.requestTimedOut) throw error
          return send()
        })
      for (let i = 0; i < recordsPerProducer; i += batchRecords) await send()
    }
    const produceWithSdk = async (): Promise<void> => {
      const producer = client.producer()
      for (let i = 0; i < partitions * recordsPerProducer; i++) {
        await producer.ready()
        producer.enqueue('t', record, { partition: i % partitions })
      }
      await producer.flush()
    }
    const to = (kafkaProducers + 1) * recordsPerProducer
    const readWithKafka = (): Promise<void> => openKafka().read('t', { partitions, from: 0, to })
    const readFiltered = async (): Promise<void> => {
      let left = partitions * to
      for await (const _ of client.read('t', { from: 'beginning', as: 'bytes', key: record.key }))
        if (--left === 0) break
      expect(left).toBe(0)
    }
    const producers = Array.from({ length: kafkaProducers }, produceWithKafka)
    await Promise.all([...producers, produceWithSdk(), readWithKafka(), readFiltered()])
    // A replay from the log, while the mirror catches up.
    s3.latencyMs = 0
    await readWithKafka()
    await expect
      .poll(async () => (await client.admin().describeLog()).mirror?.lagMs, { timeout: timeoutMs })
      .toBe(0)
    expect(residentBytesOf(broker.pid).peak).toBeLessThan(limitBytes)
  },
  timeoutMs,
)
