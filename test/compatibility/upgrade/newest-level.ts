// What the newest feature level adds, for rolling-upgrade.long.test.ts. While it is closed, only the last of the nodes
// runs the previous release. Groups and queues lose nothing meanwhile, whichever broker they use.

import { expect } from 'vitest'
import { type Client, connect } from '../../../client/index.ts'
import { deadLettersConfigKey } from '../../../wire/dead-letters.ts'
import { until } from '../../support/until.ts'

async function withClient<T>(url: string, work: (client: Client) => Promise<T>): Promise<T> {
  await using client = await connect(url, { balance: false })
  return await work(client)
}

/** Starts a group that never commits, and a queue whose only record fails. @returns the queue's outcome */
async function run(client: Client, topic: string): Promise<string> {
  await client.producer().send(topic, { value: 'failing' })
  const consumer = client.consumer({ groupId: `${topic}-group`, topics: topic, autoCommit: false })
  await consumer.join()
  await until(async () => (await client.admin().fetchOffsets(consumer.groupId)).offsets.length > 0)
  const { promise, resolve } = Promise.withResolvers<string>()
  const queue = client.queue({
    group: `${topic}-queue`,
    topics: topic,
    autoOffsetReset: 'earliest',
    deliveryCountLimit: 1,
    onError: (_, { outcome }) => resolve(outcome),
  })
  return Promise.race([promise, queue.run(() => Promise.reject(new Error('down'))).then(() => '')])
}

export const newestLevel = {
  async expectClosed([upgraded = '', , old = '']: readonly string[]): Promise<void> {
    await withClient(upgraded, async client => {
      expect(await run(client, 'upgraded')).toBe('deadLetter')
      await expect(mark(client)).rejects.toMatchObject({ code: 'UNSUPPORTED_VERSION' })
    })
    await withClient(old, async client => {
      expect(await run(client, 'old')).toBe('retry')
      const { partitions } = await client.admin().describeShareGroup('old-queue')
      expect(partitions).toMatchObject([{ lag: 1 }])
    })
  },

  expectOpen: (urls: readonly string[]): Promise<void> =>
    withClient(urls.at(-1) as string, async client => {
      await expect.poll(() => mark(client)).toBeDefined()
      expect(await run(client, 'open')).toBe('deadLetter')
    }),
}

const mark = (client: Client) =>
  client.admin().alterTopic('upgraded', { [deadLettersConfigKey]: 'true' })
