// Areas: broker/service

import { once } from 'node:events'
import { connect } from 'node:net'
import { text } from 'node:stream/consumers'
import { describe, expect, it, vi } from 'vitest'
import { PublishJoiner } from '../../../broker/service/write/publish-joiner.ts'
import { useMemoryBroker } from '../../client/memory-broker.ts'
import { collect, range } from '../../support/client/table/setup.ts'

const { broker, client } = useMemoryBroker()

interface Reply {
  readonly status: number
  readonly records?: readonly { partition: number; offset: number }[]
}

/** Posts each body on its own connection. All reach the joiner in one event loop iteration. */
async function postTogether(topic: string, bodies: readonly unknown[]): Promise<Reply[]> {
  const arrived = Promise.withResolvers<void>()
  const publish = Reflect.get(PublishJoiner.prototype, 'publish')
  let count = 0
  using _ = vi.spyOn(PublishJoiner.prototype, 'publish').mockImplementation(async function (
    this: PublishJoiner,
    ...args
  ) {
    if (++count === bodies.length) arrived.resolve()
    await arrived.promise
    return publish.apply(this, args)
  })
  const { hostname, port } = new URL(broker().url)
  return await Promise.all(
    bodies.map(async body => {
      const socket = connect(Number(port), hostname)
      await once(socket, 'connect')
      const json = JSON.stringify(body)
      socket.write(
        `POST /topics/${topic}/records HTTP/1.1\r\nhost: ${hostname}\r\nconnection: close\r\n` +
          `content-type: application/json\r\ncontent-length: ${json.length}\r\n\r\n${json}`,
      )
      const [head = '', content = ''] = (await text(socket)).split('\r\n\r\n')
      return { ...JSON.parse(content), status: Number(head.split(' ')[1]) } as Reply
    }),
  )
}

async function storedAt(topic: string, replies: readonly Reply[]): Promise<unknown[]> {
  const one = await client()
  const stored = await collect(one.read(topic, { from: 'beginning', until: 'end' }))
  expect(stored).toHaveLength(replies.flatMap(({ records = [] }) => records).length)
  return replies.map(
    ({ records, status }) =>
      records?.map(
        ({ partition, offset }) =>
          stored.find(each => each.partition === partition && each.offset === offset)?.value,
      ) ?? status,
  )
}

describe('concurrent posts', () => {
  it('share one command, and each gets the offsets of its own records', async () => {
    await (await client()).admin().createTopic('t', { partitions: 3 })
    const values = range(20).map(post => range(1 + (post % 3)).map(i => `${post}/${i}`))
    const bodies = values.map((all, post) =>
      all.map(value => (post % 2 === 0 ? { value } : { key: value, value })),
    )
    const propose = vi.spyOn(broker().broker, 'propose')
    const replies = await postTogether('t', bodies)
    const commands = propose.mock.calls.flatMap(([each]) => (each.type === 'publish' ? [each] : []))
    expect(commands.map(({ batches }) => batches.length)).toEqual([3])
    expect(await storedAt('t', replies)).toEqual(values)
  })

  it('are split at 64 KiB', async () => {
    await (await client()).admin().createTopic('t')
    const values = range(9).map(i => String(i).padEnd(20_000, '.'))
    const propose = vi.spyOn(broker().broker, 'propose')
    const replies = await postTogether(
      't',
      values.map(value => ({ value })),
    )
    expect(propose.mock.calls.filter(([{ type }]) => type === 'publish')).toHaveLength(3)
    expect(await storedAt('t', replies)).toEqual(values.map(value => [value]))
  })

  it('fail alone for a record that is too large, or that a table rejects', async () => {
    const admin = (await client()).admin()
    await admin.createTable('t', { config: { 'max.message.bytes': '5000' } })
    const replies = await postTogether('t', [
      { key: 'a', value: 'first' },
      { key: 'b', value: 'x'.repeat(6000) },
      { value: 'no key' },
      { key: 'k'.repeat(2000), value: 'long key' },
      { key: 'c', value: 'last' },
    ])
    expect(await storedAt('t', replies)).toEqual([['first'], 413, 400, 413, ['last']])
  })
})
