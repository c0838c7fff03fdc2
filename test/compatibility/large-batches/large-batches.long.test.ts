// Each shape of a large batch, in each format, against each reader. The broker has a heap of 256 MB.
//
// Areas: broker/core/batches, wire/batches, broker/service/write

import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import { createSnapshot } from '../../../broker/cli/snapshot/snapshot-create.ts'
import { restoreSnapshot } from '../../../broker/cli/snapshot/snapshot-restore.ts'
import { startBroker } from '../../../broker/index.ts'
import { WritePolicy } from '../../../broker/service/write/write-policy.ts'
import { type Client, connect } from '../../../client/index.ts'
import { connected } from '../../support/broker/core/snapshot/dump.ts'
import { type BrokerProcess, startBrokerProcess } from '../../support/broker-process.ts'
import { suiteDirectory } from '../../support/test-directory.ts'
import { until } from '../../support/until.ts'
import { shapes, writeBatch } from './batches.ts'
import { httpReader, lineOf, type Reader, readers, sdkReader } from './readers.ts'

const directory = suiteDirectory()
const config = { 'max.message.bytes': '15MiB' }
const cases = shapes.flatMap((shape, i) =>
  shape.formats.map((format, j) => ({ shape, format, topic: `t${i}_${j}` })),
)
let broker: BrokerProcess
let client: Client

beforeAll(async () => {
  const data = join(directory, 'data')
  // Releases up to 0.23.0 stored all of these batches without decoding them.
  const mustDecode = vi.spyOn(WritePolicy.prototype, 'mustDecode').mockReturnValue(false)
  const earlier = await startBroker({ data, port: 0 })
  await using writer = await connect(earlier.url)
  for (const { format, shape, topic } of cases) {
    await writer.admin().createTopic(topic, { config })
    await writeBatch(earlier.url, topic, format, shape.records())
  }
  await writer.close()
  await earlier.close()
  mustDecode.mockRestore()
  const env = { NODE_OPTIONS: '--max-old-space-size=256' }
  const args = ['--sql', '--log-cleaner-backoff-ms', '100', '--log-cleaner-tail-bytes', '0']
  broker = await startBrokerProcess({ data, env, args })
  client = await connect(broker.url)
  await connected(broker.url, async to => {
    const { path } = await createSnapshot(to, directory)
    await restoreSnapshot(to, path, { prefix: 'restored_' })
  })
})

afterAll(async () => {
  await client.close()
  expect(await broker.kill('SIGTERM')).toBe(0)
})

describe.each(cases)('$shape.name as $format', ({ format, shape, topic }) => {
  async function expectRecords(reader: Reader, name = topic): Promise<void> {
    const records = shape.records()
    const unreadable = reader.isKafka ? -1 : shape.unreadable
    const expected = records
      .filter(({ offsetDelta }) => offsetDelta !== unreadable)
      .filter(({ key }) => reader.key === undefined || String(key) === reader.key)
      .slice(0, reader.limit)
      .map(each => (reader.hasOnlyOffsets ? `${each.offsetDelta}` : lineOf(each.offsetDelta, each)))
    const lines = await reader.read({ url: broker.url, client, topic: name, end: records.length })
    const actual = lines.slice(0, reader.limit)
    // A diff of all lines would take minutes.
    const first = expected.findIndex((line, i) => line !== actual[i])
    expect([actual.length, actual[first]]).toEqual([expected.length, expected[first]])
  }

  it(shape.isRejected ? 'is rejected' : 'is accepted', async () => {
    await client.admin().createTopic(`${topic}_new`, { config })
    const writing = writeBatch(broker.url, `${topic}_new`, format, shape.records())
    if (shape.isRejected) await expect(writing).rejects.toThrow(/\(batch(Elements|RawBytes)Max\): /)
    else await writing
  })

  it.each(readers)('can be read with $name', reader => expectRecords(reader))

  it('can be read by many clients at once', async () => {
    const firstPage: Reader = {
      ...httpReader,
      limit: 1,
      read: read => httpReader.read({ ...read, end: 1 }),
    }
    const second = `${broker.url.replace('ws', 'http')}/topics/${topic}/records?partition=0&from=1`
    const readBoth = async (): Promise<unknown> =>
      [await expectRecords(firstPage), await (await fetch(second)).text()].length
    await Promise.all(Array.from({ length: 10 }, readBoth))
  })

  it('can be read after a snapshot and a restore', () =>
    expectRecords(sdkReader, `restored_${topic}`))

  it('is superseded by compaction', async () => {
    const end = shape.records().length
    const read = { url: broker.url, client, topic, end }
    // A batch above `batchRawBytesMax` is not rewritten, so it is removed only with its last key.
    const keys = shape.name.includes('MiB') ? ['a', 'b', 'c'] : ['a', 'b']
    await using producer = client.producer()
    await producer.sendBatch(keys.map(key => ({ topic, key, value: 'new' })))
    // The newest batch is not compacted.
    await producer.send(topic, { key: 'end', value: '' })
    const settings = { 'cleanup.policy': 'compact', 'min.cleanable.dirty.ratio': '0' }
    await client.admin().alterTopic(topic, settings)
    await until(async () => (await sdkReader.read(read)).length === 4)
  })
})
