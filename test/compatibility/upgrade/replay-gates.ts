// The rolling upgrade gate for replays of dead letters.

import { expect } from 'vitest'
import { type Client, connect } from '../../../client/index.ts'
import { failureHeaders } from '../../broker/applications/dead-letters/helpers.ts'

async function withClient(url: string | undefined, work: (client: Client) => Promise<void>) {
  const client = await connect(url as string, { balance: false })
  try {
    await work(client)
  } finally {
    await client.close()
  }
}

export const replays = {
  expectClosed: ([upgraded]: readonly string[]): Promise<void> =>
    withClient(upgraded, async client => {
      await client.admin().createTopic('orders', { ifNotExists: true })
      await client.admin().resetOffsets('replayed', { topics: ['orders'], to: 'end' })
      const letter = { value: 'v', headers: failureHeaders('replayed', 0) }
      await client.producer().send('orders.dlq', letter)
      await expect(client.admin().replayDeadLetters('orders.dlq')).rejects.toMatchObject({
        code: 'UNSUPPORTED_VERSION',
      })
    }),
  expectOpen: (urls: readonly string[]): Promise<void> =>
    withClient(urls.at(-1), async client => {
      const replay = async () => (await client.admin().replayDeadLetters('orders.dlq')).replayed
      await expect.poll(replay).toBeGreaterThan(0)
    }),
}
