import type { Client } from '../../../../client/index.ts'

/** Writes rows to the table `t` that expired long ago. */
export async function putExpired(client: Client, keys: readonly string[]): Promise<void> {
  const producer = client.producer()
  const headers = { 'logloom.expires': '1' }
  for (let at = 0; at < keys.length; at += 5000)
    await producer.sendBatch(
      keys.slice(at, at + 5000).map(key => ({ topic: 't', key, value: 'expired', headers })),
    )
  await producer.close()
}
