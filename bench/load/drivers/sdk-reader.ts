// A replay with the SDK's plain reader. It also runs in a browser.

import type { Client } from '../../../client/index.ts'
import type { Tally } from '../tally.ts'
import type { Replay } from './driver.ts'

export async function readFromStart(
  client: Client,
  { topic, partition, records }: Replay,
  tally: Tally,
): Promise<void> {
  const options = { from: 'beginning', until: 'end', as: 'bytes' } as const
  const reader = client.read(topic, { ...options, ...(partition !== undefined && { partition }) })
  for await (const record of reader) if (tally.add(record) === records) return
}
