// Brokers that have lost records in different ways, and helpers that read across the loss.

import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { onTestFinished } from 'vitest'
import { createSnapshot } from '../../../broker/cli/snapshot/snapshot-create.ts'
import { restoreSnapshot } from '../../../broker/cli/snapshot/snapshot-restore.ts'
import type { Client, ReadOptions } from '../../../client/index.ts'
import { connectToAnyRelease } from '../../compatibility/upgrade/connect-any-release.ts'
import type { Release } from '../../compatibility/upgrade/release.ts'
import { withClient } from '../../support/broker/cluster/storage-brokers.ts'
import { connected } from '../../support/broker/core/snapshot/dump.ts'
import { cutPower, type StoredBroker, storedBroker } from '../../support/broker/data-copies.ts'
import { temporaryDirectory } from '../../support/test-directory.ts'

type Options = Pick<ReadOptions, 'onLost' | 'onGap'>
type Values = AsyncIterable<{ readonly value: string | null; ack?: () => Promise<void> }>

let groups = 0
const start = { topics: 't', autoOffsetReset: 'earliest' } as const
export const kinds = {
  reader: (client: Client, o: Options): Values => client.read('t', { from: 'beginning', ...o }),
  consumer: (client: Client, o: Options): Values =>
    client.consumer({ groupId: `g${groups++}`, ...start, ...o }),
  queue: (client: Client, o: Options): Values =>
    client.queue({ group: `g${groups++}`, ...start, ...o }),
}

export async function clientOf({ url }: StoredBroker): Promise<Client> {
  const client = await connectToAnyRelease(url)
  onTestFinished(() => client.close())
  return client
}

async function write(broker: StoredBroker, value: string): Promise<void> {
  const client = await connectToAnyRelease(broker.url)
  await client.producer().send('t', { value })
  await client.close()
}

/** The values up to `after`, and the code of the error that came first. */
export async function outcome(values: Values): Promise<unknown[]> {
  const seen: unknown[] = []
  try {
    for await (const record of values) {
      seen.push(record.value)
      await record.ack?.()
      if (record.value === 'after') break
    }
  } catch (error) {
    seen.push((error as { code: string }).code)
  }
  return seen
}

export const read = async (broker: StoredBroker): Promise<unknown[]> =>
  outcome(kinds.reader(await clientOf(broker), {}))

export async function afterPowerCut(release?: Release): Promise<StoredBroker> {
  const first = await storedBroker({ release })
  await write(first, 'before')
  const second = await storedBroker({ data: await cutPower(first), release })
  await write(second, 'after')
  return second
}

export async function afterMemoryLoss(release?: Release): Promise<StoredBroker> {
  const first = await storedBroker({ loglet: 'file', release })
  await write(first, 'before')
  await withClient(first, client => client.admin().switchLog('memory'))
  await write(first, 'gone')
  await first.close()
  const second = await storedBroker({ data: first.data, loglet: 'file', release })
  await write(second, 'after')
  return second
}

export async function afterCorruption(): Promise<StoredBroker> {
  const first = await storedBroker({ loglet: 'file' })
  for (const value of ['before', 'to be damaged', 'after']) await write(first, value)
  await first.close()
  for (const name of readdirSync(first.data, { recursive: true, encoding: 'utf8' })) {
    if (!name.endsWith('.log')) continue
    const bytes = readFileSync(join(first.data, name))
    bytes.write('T', bytes.indexOf('to be damaged'))
    writeFileSync(join(first.data, name), bytes)
  }
  return storedBroker({ data: first.data, loglet: 'file' })
}

export async function restored({ url }: StoredBroker): Promise<StoredBroker> {
  const path = join(temporaryDirectory(), 'archive')
  await connected(url, connection => createSnapshot(connection, path))
  const to = await storedBroker({ loglet: 'memory' })
  await connected(to.url, connection => restoreSnapshot(connection, path))
  return to
}
