// Resume tokens identify their topics by ID.

import { expect, it } from 'vitest'
import { type Client, formatResumeToken, parseResumeToken } from '../../../client/index.ts'
import { useMemoryBroker } from '../memory-broker.ts'

const { client: connect } = useMemoryBroker()

async function create(client: Client, partitions: number, count: number): Promise<void> {
  await client.admin().createTopic('t', { partitions })
  await client
    .producer()
    .sendBatch(Array.from({ length: count }, (_, i) => ({ topic: 't', value: i, partition: 0 })))
}

async function read(client: Client, from: string) {
  const records = []
  for await (const record of client.read('t', { from, until: 'end' })) records.push(record)
  return records
}

it.each([1, 3])('fails on a recreated topic with %i partitions', async partitions => {
  const client = await connect()
  await create(client, partitions, 3)
  const token = (await read(client, 'beginning'))[1]?.resumeToken as string
  const reader = client.read('t')
  const fromOpened = formatResumeToken(await reader.opened())
  await reader.close()
  expect(await read(client, token)).toHaveLength(1)

  await client.admin().deleteTopic('t')
  await create(client, partitions, 5)
  const error = { code: 'UNKNOWN_TOPIC', message: 'topic t was deleted and recreated' }
  await expect(read(client, token)).rejects.toMatchObject(error)
  await expect(read(client, fromOpened)).rejects.toMatchObject(error)
  await expect(client.read('t', { from: token }).batches().next()).rejects.toMatchObject(error)
})

it('accepts a token of 0.9.1', async () => {
  const client = await connect()
  await create(client, 1, 3)
  expect(await read(client, 'lr1~t:0=1')).toHaveLength(2)
})

it('encodes the ID of each topic that has one', () => {
  const positions = [
    { topic: 'a', partition: 0, next: 1, topicId: 36 },
    { topic: 'a', partition: 1, next: 2, topicId: 36 },
    { topic: 'b', partition: 0, next: 3 },
  ]
  expect(formatResumeToken(positions)).toBe('lr1~a:0=1,1=2;b:0=3;~id:0=10')
  expect(parseResumeToken('lr1~a:0=1,1=2:10;b:0=3')).toEqual(positions)
  expect(parseResumeToken(formatResumeToken(positions.toReversed()))).toEqual(
    positions.toReversed(),
  )
  expect(parseResumeToken(formatResumeToken(positions))).toEqual(positions)
  for (const bad of [
    'lr1~a:0=1:',
    'lr1~a:0=1:-1',
    'lr1~a:0=1:2:3',
    'lr1~a:0=1;~id:',
    'lr1~;~id:0=1',
  ]) {
    expect(() => parseResumeToken(bad)).toThrow('not a resume token')
  }
})
