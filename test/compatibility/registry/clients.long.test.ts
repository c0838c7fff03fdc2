// Three clients use the built-in registry with only its URL, in each format, with a reference and two versions. They
// get the same ids and read each other's records, and the broker decodes them.
//
// Areas: broker/core/schemas, broker/applications/registry

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Kafka, logLevel, Partitioners } from 'kafkajs'
import { expect, it, onTestFinished } from 'vitest'
import { startBrokerProcess } from '../../support/broker-process.ts'
import { temporaryDirectory } from '../../support/test-directory.ts'
import { type Family, families, values } from './order-schemas.ts'
import { folder, hasTools, outputOf, protoc, python, tools } from './tools.ts'

/** The result is the base64 of the serialized value, or `{ status }` if the registry rejects a request. */
interface WriteJob extends Pick<Family, 'type' | 'reference'> {
  readonly topic: string
  readonly schema: string
  /** For Protobuf, a base64 `FileDescriptorSet`, which stands in for generated code. */
  readonly descriptors: string
  readonly value: object | undefined
}

/** The result is the value in the base64 `bytes`. */
interface ReadJob extends WriteJob {
  readonly bytes: string
}

const clients = {
  python: [python, join(folder, 'serde.py')],
  confluent: [process.execPath, join(folder, 'serde.mjs'), tools, 'confluent'],
  kafkajs: [process.execPath, join(folder, 'serde.mjs'), tools, 'kafkajs'],
}

async function compile({ type, reference }: Family, schema: string): Promise<string> {
  if (type !== 'PROTOBUF') return ''
  const cwd = temporaryDirectory()
  writeFileSync(join(cwd, reference.name), reference.schema)
  writeFileSync(join(cwd, 'order.proto'), schema)
  await outputOf([...protoc, '-I.', '--include_imports', '-oall.bin', 'order.proto'], { cwd })
  return readFileSync(join(cwd, 'all.bin'), 'base64')
}

it.skipIf(!hasTools).each(families)('serves the clients of $type', async family => {
  const { type, reference, versions } = family
  const broker = await startBrokerProcess({ data: temporaryDirectory() })
  onTestFinished(async () => void (await broker.stop()))
  const { host } = new URL(broker.url)
  const runJobs = async (
    command: readonly string[],
    jobs: readonly WriteJob[],
  ): Promise<unknown[]> =>
    JSON.parse(
      await outputOf([...command, `http://${host}`], { input: JSON.stringify(jobs) }),
    ) as unknown[]
  const compiled = await Promise.all(versions.map(schema => compile(family, schema)))

  const written: ReadJob[] = []
  for (const [topic, command] of Object.entries(clients)) {
    const jobs = versions.map((schema, i) => ({
      type,
      reference,
      topic,
      schema,
      descriptors: compiled[i] as string,
      value: values[i],
    }))
    const results = await runJobs(command, jobs)
    expect(results, topic).toEqual([expect.any(String), expect.any(String), { status: 409 }])
    written.push(...jobs.slice(0, 2).map((job, i) => ({ ...job, bytes: results[i] as string })))
  }
  const ids = written.map(({ bytes }) => Buffer.from(bytes, 'base64').readInt32BE(1))
  expect(ids).toEqual([2, 3, 2, 3, 2, 3])

  for (const [name, command] of Object.entries(clients)) {
    // Confluent's deserializers need the message indexes, which the kafkajs client does not write.
    const jobs = written.filter(
      ({ topic }) => type !== 'PROTOBUF' || topic !== 'kafkajs' || name === topic,
    )
    expect(await runJobs(command, jobs), name).toEqual(jobs.map(({ value }) => value))
  }

  const kafka = new Kafka({ brokers: [host], logLevel: logLevel.NOTHING })
  const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner })
  await producer.connect()
  onTestFinished(() => producer.disconnect())
  for (const [topic, jobs] of Map.groupBy(written, job => job.topic)) {
    const messages = jobs.map(({ bytes }) => ({
      partition: 0,
      value: Buffer.from(bytes, 'base64'),
    }))
    await producer.send({ topic, messages })
    const page = await fetch(`http://${host}/topics/${topic}/records?as=json&partition=0`)
    const records = jobs.map(({ value }) => ({ value, valueSchema: { type } }))
    expect(await page.json(), topic).toMatchObject({ records })
  }
})
